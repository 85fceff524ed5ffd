package conf

import (
	"os"
	"testing"
)

func TestAPlannedStartYieldsToTasks(t *testing.T) {
	const planned = "cores: 2\n"
	f := newFiles(t, planned)
	f.Locks = t.TempDir()
	check := func(when string, want bool) {
		t.Helper()
		if got := f.MayStart(100, []byte(planned)); got != want {
			t.Errorf("%s: may start: %t", when, got)
		}
	}
	check("without a task", true)
	for _, c := range []struct {
		when, kind, lines string
		mayStart          bool
	}{
		{"during a disk move", "qmmove", "", false},
		{"while its repair fails", "qmmove", "repair-failed: no storage\n", false},
		{"after an operator has given it up", "qmmove", "repair-failed: no storage\nguest-lock: 100=revoked\n", true},
		{"while it waits for its lock", "qmmove", "guest-lock: 100=waiting\n", true},
		{"after its end", "qmmove", "status: OK\n", true},
		{"during a clone", "qmclone", "", false},
		{"during the clone of a snapshot", "qmclone", "snapname: before\n", true},
		{"during the import of a disk", "imgcopy", "", true},
		{"during its own task", "qmstart", "", true},
	} {
		path := "nodes/n1/tasks/UPID:n1:00000001:00000001:00000001:" + c.kind + ":100:root@pam:"
		must(t, os.MkdirAll(f.Tree.Path("nodes/n1/tasks"), 0o755))
		f.write(t, path, "type: "+c.kind+"\nid: 100\n"+c.lines)
		check(c.when, c.mayStart)
		must(t, os.Remove(f.Tree.Path(path)))
	}
	f.write(t, f.Path(100), planned+"lock: backup\n")
	check("locked since the plan", false)
}
