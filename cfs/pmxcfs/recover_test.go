package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcpve/fixtures/memory"
)

// TestASmallerTreeIsNotShown kills a single node and harms what it has left.
func TestASmallerTreeIsNotShown(t *testing.T) {
	const files = 330
	for _, m := range []struct {
		name string
		harm func(db string) error
		kept int // of the files, at least
	}{
		{"log deleted", func(db string) error { return os.Remove(db + "-wal") }, 0},
		{"log cut", func(db string) error { return os.Truncate(db+"-wal", 30_000) }, 5},
		{"file deleted", os.Remove, files},
		{"file empty", func(db string) error { return os.Truncate(db, 0) }, files},
	} {
		t.Run(m.name, func(t *testing.T) {
			n := newNode(t)
			n.db = filepath.Join(memory.Dir(t), "config.db") // while a disk stalls, a checkpoint would empty the log
			n.start()
			for i := range files {
				if err := os.WriteFile(n.path(fmt.Sprint(i)), []byte("text"), 0o640); err != nil {
					t.Fatal(err)
				}
			}
			n.cmd.Process.Kill()
			n.end()
			if err := m.harm(n.db); err != nil {
				t.Fatal(err)
			}
			start := n.command("-f")
			late := time.AfterFunc(patience, func() { start.Process.Kill() }) // it has started after all
			out, err := start.CombinedOutput()
			late.Stop()
			if text := string(out); err == nil || !strings.Contains(text, "nothing was changed") || !strings.Contains(text, "pmxcfs --recover") {
				t.Errorf("%v: %s", err, out)
			}
			t.Logf("%s", out)
			if out, err = n.command("--recover").CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			n.start()
			list, err := filepath.Glob(n.path("[0-9]*"))
			if err != nil || len(list) < m.kept || len(list) < files && !strings.Contains(string(out), "lost: ") {
				t.Errorf("%d files, %v; it said %s", len(list), err, out)
			}
			t.Logf("%d files: %.100s", len(list), out)
		})
	}
}
