package job

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/agents/guest/conf"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

func TestAStartWaitsUntilAnArrivedGuestIsUnlocked(t *testing.T) {
	const file, tunnel = "nodes/n1/qemu-server/100.conf", "nodes/n1/tasks/UPID:n1:00000001:00000001:00000001:qmtunnel:100:root@pam:"
	synctest.Test(t, func(t *testing.T) {
		j := Job{Files: conf.Files{Tree: pvefs.At(t.TempDir()), Node: "n1", Kind: layout.QEMU}, VMID: 100}
		write := func(name, text string) {
			path := j.Tree.Path(name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		waits := func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			j.AwaitArrival(ctx)
			return ctx.Err() != nil
		}
		if write(file, "lock: migrate\n"); waits() {
			t.Error("a start waits for a lock that no task will remove")
		}
		if write(tunnel, "type: qmtunnel\n"); !waits() {
			t.Error("a start does not wait for the task that receives the guest")
		}
		if write(file, "memory: 16\n"); waits() {
			t.Error("a start waits although the guest is unlocked")
		}
	})
}
