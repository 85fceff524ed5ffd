package node

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/agents/guest/conf"
	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/live/record"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/draft"
)

func TestAStartWaitsWhileTheStatusOfARunningVMSaysStopped(t *testing.T) {
	alive, err := host.Proc.Find(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		process           host.Process
		reportAfter, want time.Duration
	}{
		"a slow agent":        {alive, time.Second, time.Second},
		"a silent agent":      {alive, time.Hour, reportTimeout},
		"a VM that has ended": {host.Process{}, time.Hour, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := Node{Files: conf.Files{Tree: t.TempDir(), Node: "n1", Kind: layout.QEMU}, RunDir: t.TempDir()}
			status := filepath.Join(n.Tree, ".status", n.Path(100))
			report := func(word string) error { return draft.Save(status, []byte("state: applied\nguest: "+word+"\n"), 0o600) }
			if err := errors.Join(os.MkdirAll(filepath.Dir(status), 0o700), report("stopped"), record.Dir(n.RunDir).Save(100, record.Record{Process: c.process})); err != nil {
				t.Fatal(err)
			}
			defer time.AfterFunc(c.reportAfter, func() { _ = report("running") }).Stop() // a failure shows as a longer wait
			began := time.Now()
			n.awaitReportOfStart(t.Context(), 100)
			if got := time.Since(began); got < c.want || got > c.want+powerPoll {
				t.Errorf("%s: waited for %s, want %s", name, got, c.want)
			}
		})
	}
}
