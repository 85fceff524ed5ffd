package tasklist

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"etcpve/agents/guest/power"
	"etcpve/agents/kit/guests/history"
	"etcpve/agents/kit/task"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

func TestEachSaveWithinOneSecondIsListedOnce(t *testing.T) {
	r := &Recorder{Tree: pvefs.At(t.TempDir()), Node: "n1", Kind: layout.QEMU, LogDir: t.TempDir(), Log: slog.Default()}
	tasks, versions := r.Tree.Path(task.Dir(r.Node)), r.Tree.Path(history.Dir, layout.PowerPath(100))
	for _, dir := range []string{tasks, versions} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		name        string
		index, want int
	}{
		{"the first save", 1, 1},
		{"a restart without a save", 1, 1},
		{"another save", 3, 2},
	} {
		line := fmt.Sprintf("%d 2027-01-04T10:54:49Z n1 ann@pve 8\n", c.index)
		if err := os.WriteFile(filepath.Join(versions, "log"), []byte(line), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := r.Run(100, power.DoStart, power.Request{Power: power.Running, Mark: fmt.Sprint("config/", c.index)}, func() error { return nil }); err != nil {
			t.Fatal(err)
		}
		if listed, _ := filepath.Glob(filepath.Join(tasks, "*:qmstart:100:ann@pve:")); len(listed) != c.want {
			t.Errorf("after %s, the tasks are %q, want %d", c.name, listed, c.want)
		}
	}
}
