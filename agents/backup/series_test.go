package backup

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"etcpve/agents/backup/trial"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/jobs"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/agents/storage/prune"
	"etcpve/agents/storage/series"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/layout"
)

// archives returns the paths of the archives in a directory, oldest first.
func (s *scene) archives(dir string) []string {
	found, err := filepath.Glob(s.at(dir + "/vzdump-*.tar"))
	s.must(err)
	return found
}

func TestAGuestPrunesNoBackupOfAnEarlierGuestWithItsVMID(t *testing.T) {
	t.Parallel()
	for dir, target := range map[string]string{"local/dump": "storage", "usb": "dumpdir"} {
		s := newScene(t).start()
		place := map[string]string{"storage": "local", "dumpdir": s.at(dir)}[target]
		backUp := func() []string {
			s.must(s.backUp("vmid", "100", target, place, "prune-backups", "keep-last=1"))
			return s.archives(dir)
		}
		s.put(dir+"/vzdump-lxc-100-2020_01_01-00_00_00.tar", "without a series")
		former := backUp()
		s.must(inventory.Forget(t.Context(), s.Tree, 100))
		first, second := backUp(), backUp()
		if len(former) != 1 || len(first) != 2 || len(second) != 2 || second[0] != former[0] || second[1] == first[1] {
			t.Errorf("%s: got %q, %q and %q, want the last backup of each guest", target, former, first, second)
		}
		s.awaitFile("log/lxc-100.log", "retention leaves 1 backup(s) alone")
		if labels, _ := filepath.Glob(s.at(dir + "/.*.series")); len(labels) != 2 {
			t.Errorf("%s: got the labels %q, want two", target, labels)
		}
	}
}

func TestTheRepairKeepsALabelOnlyWithItsArchive(t *testing.T) {
	t.Parallel()
	const archive = "usb/vzdump-lxc-100-2020_01_01-00_00_00.tar"
	for found, want := range map[string]int{archive + unfinished: 0, archive: 2} {
		s := newScene(t)
		s.put(found, "content")
		s.put(series.LabelPath(archive), "label")
		notes := map[string]string{tasks.BackupGuestKey: "none 100", archiveKey: s.at(archive + unfinished), notifiedKey: "1"}
		s.must(s.repair(t.Context(), task.Request{Params: notes}, nil))
		if left, err := os.ReadDir(s.at("usb")); err != nil || len(left) != want {
			t.Errorf("after a crash that left %s: got the files %v and error %v, want %d files", found, left, err, want)
		}
	}
}

func TestABackupFromTheFutureDisplacesNoOther(t *testing.T) {
	t.Parallel()
	s := newScene(t).start()
	s.put("local/dump/vzdump-lxc-100-2236_01_01-00_00_00.tar", "")
	s.must(s.backUp("vmid", "100", "storage", "local", "prune-backups", "keep-last=1"))
	if got := s.archives("local/dump"); len(got) != 2 {
		t.Errorf("got %q, want the new backup too", got)
	}
	s.awaitFile("log/lxc-100.log", "is dated in the future")
}

func TestABackupThatDidNotBootDisplacesNoOther(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	const newer = "vzdump-lxc-100-2020_01_02-00_00_00.tar"
	s.put("local/dump/vzdump-lxc-100-2020_01_01-00_00_00.tar", "")
	s.put("local/dump/"+newer, "")
	for _, want := range []storage.Mark{storage.Keep, storage.Remove} {
		var result error
		if want == storage.Keep {
			result = trial.BootError{Cause: os.ErrDeadlineExceeded}
		}
		s.must(s.recordBootTest(t.Context(), "local:backup/"+newer, 100, result))
		got, err := prune.Decide(t.Context(), s.Catalog, "local", storage.Retention{"keep-last": 1}, "", 0)
		if err != nil || len(got) != 2 || got[0].Mark != want {
			t.Errorf("got %+v and %v, want the mark %q for the older backup", got, err, want)
		}
	}
}

func TestAJobWithAMisspeltKeyPrunesNothing(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.put("tree/storage.cfg", "dir: local\n\tpath "+s.at("local")+"\n\tcontent backup\n\tprune-backups keep-last=1\n")
	s.put("tree/user.cfg", "pool:all::100::\n")
	s.put("tree/jobs.cfg", "vzdump: typo\n\tschedule 2050-01-01\n\tpool all\n\texclude 100\n\tprune-backup keep-daily=30\n")
	s.put("local/dump/vzdump-lxc-100-2020_01_01-00_00_00.tar", "")
	s.start().awaitFile("tree/.status/jobs.cfg", "next typo: 2050", "warning: job typo makes backups, but prunes none: ", "exclude has no effect together with pool")
	r, err := s.Jobs().Request(jobs.Job{Type: Task, ID: "typo", Values: map[string][]string{"vmid": {"100"}}, BadKey: "prune-backup"})
	s.must(err)
	s.must(task.Ask(t.Context(), s.Tree, "n1", *r))
	if got := s.archives("local/dump"); len(got) != 2 {
		t.Errorf("got %q, want the old and the new backup", got)
	}
}

func TestAGuestThatIsRemovedDuringItsBackupIsNotLockedInTheTrash(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	g := layout.Guest{VMID: 100, Node: "n1", Kind: layout.LXC}
	e, err := trash.Dir(t.Context(), s.Tree).Keep(g, []byte("hostname: web\nlock: backup\n"), trash.Author{Name: "root@pam", Time: time.Now()})
	s.must(err)
	s.must(os.Remove(s.Tree.Path(g.Path())))
	s.must(unlock(t.Context(), s.Kinds[layout.LXC].Job(100, nil, &task.Log{})))
	if got := strings.Fields(s.read("tree/" + e.ConfigPath())); !slices.Equal(got, []string{"hostname:", "web"}) {
		t.Errorf("the trash has %q, want the configuration without its lock", got)
	}
}

func TestTheNodesRulePrunesNoStorageWithAMisspeltKey(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]int{"\tprune-backup keep-daily=30\n": 2, "": 1} {
		s := newScene(t)
		s.put("tree/storage.cfg", "dir: local\n\tpath "+s.at("local")+"\n\tcontent backup\n"+line)
		s.put("vzdump.conf", "prune-backups: keep-last=1\n")
		s.put("local/dump/vzdump-lxc-100-2020_01_01-00_00_00.tar", "")
		s.must(s.start().backUp("vmid", "100"))
		if got := s.archives("local/dump"); len(got) != want {
			t.Errorf("%q: got %q, want %d backups", line, got, want)
		}
	}
}

func TestNoLabelStaysOfAnArchiveThatAHookHasMoved(t *testing.T) {
	t.Parallel()
	s := newScene(t).start()
	s.put("hook", "#!/bin/sh\n[ $1 != backup-end ] || mv \"$TARGET\" \"$0.moved\"\n")
	s.must(s.backUp("vmid", "100", "script", s.at("hook")))
	if labels, _ := filepath.Glob(s.at("local/dump/.*.series")); len(labels) != 0 {
		t.Errorf("got the labels %q, want none", labels)
	}
}

func TestASeriesIsNotContinuedWhileItHasAnotherGuest(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	name, err := series.ForNewBackup(t.Context(), s.Tree, 101)
	s.must(err)
	check := func(want string) {
		t.Helper()
		owner, err := series.Continue(t.Context(), s.Tree, 100, name)
		if g, _ := series.Present(s.Tree, 100); err != nil || owner != want || g.Owns(name, 0) != (want == "") {
			t.Errorf("got the owner %q, the series %s and %v, want %q for %s", owner, g.Series, err, want, name)
		}
	}
	check("guest 101")
	bin, g := trash.Dir(t.Context(), s.Tree), layout.Guest{VMID: 101, Node: "n1", Kind: layout.LXC}
	e, err := bin.Keep(g, []byte("hostname: web\n"), trash.Author{Name: "root@pam", Time: time.Now()})
	s.must(err)
	s.must(os.Remove(s.Tree.Path(g.Path())))
	s.must(bin.Store(e))
	check("guest 101 in the trash")
	s.must(bin.Forget(e))
	check("")
}

func TestABackupThatDidNotBootDisplacesNoOtherAfterARenumbering(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	name := strings.Repeat("a", 32)
	backups := []storage.Candidate{
		{ID: "vzdump-lxc-300-2020_01_01-00_00_00.tar", VMID: 300, Created: 1577836800, Series: name},
		{ID: "vzdump-lxc-300-2020_01_02-00_00_00.tar", VMID: 300, Created: 1577923200, Series: name},
	}
	s.must(inventory.Update(t.Context(), s.Tree, 100, func(r *inventory.Record) { r.Backups.Continues = name }))
	s.must(series.Failure{VMID: 300, Created: backups[1].Created}.Record(t.Context(), s.Tree))
	got, err := prune.MarksIn(s.Tree, backups, storage.Retention{"keep-last": 1}, "", 300)
	if err != nil || len(got) != 2 || got[0].Mark != storage.Keep {
		t.Errorf("got %+v and %v, want the older backup kept", got, err)
	}
}

func TestAFailedBackupDisplacesNoOtherAfterItsGuestIsDestroyed(t *testing.T) {
	t.Parallel()
	s, ctx := newScene(t), t.Context()
	name, err := series.ForNewBackup(ctx, s.Tree, 100)
	s.must(err)
	backups := []storage.Candidate{
		{ID: "vzdump-lxc-100-2020_01_01-00_00_00.tar", VMID: 100, Created: 1577836800, Series: name},
		{ID: "vzdump-lxc-100-2020_01_02-00_00_00.tar", VMID: 100, Created: 1577923200, Series: name},
	}
	expectRemoved := func(when string, want int) {
		t.Helper()
		marked, err := prune.MarksIn(s.Tree, backups, storage.Retention{"keep-last": 1}, "", 0)
		s.must(err)
		if removed := slices.DeleteFunc(marked, func(b storage.Candidate) bool { return b.Mark == storage.Keep }); len(removed) != want {
			t.Errorf("%s: got %+v to remove, want %d", when, removed, want)
		}
	}
	failure := series.Failure{VMID: 100, Created: backups[1].Created, Reason: series.NotBooted}
	s.must(failure.Record(ctx, s.Tree))
	s.must(inventory.Forget(ctx, s.Tree, 100))
	expectRemoved("after the destroy", 0)
	_, err = series.Continue(ctx, s.Tree, 100, name)
	s.must(err)
	expectRemoved("after a restore", 0)
	s.must(failure.Withdraw(ctx, s.Tree))
	expectRemoved("after the backup has booted", 1)
	s.must(series.Failure{VMID: 100, Created: failure.Created, Reason: series.LacksData}.Record(ctx, s.Tree))
	s.must(failure.Withdraw(ctx, s.Tree))
	expectRemoved("after a backup that lacks data has booted", 0)
}

func TestADamagedListOfFailedBackupsStopsPruningButNotNaming(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.must(os.MkdirAll(s.Tree.Path("priv"), 0o700))
	s.must(os.WriteFile(s.Tree.Path("priv/failed-backups"), []byte("{"), 0o600))
	name, err := series.ForNewBackup(t.Context(), s.Tree, 100)
	s.must(err)
	backups := []storage.Candidate{{ID: "vzdump-lxc-100-2020_01_01-00_00_00.tar", VMID: 100, Created: 1577836800, Series: name}}
	if _, err := prune.MarksIn(s.Tree, backups, storage.Retention{"keep-last": 1}, "", 0); err == nil || !strings.Contains(err.Error(), "priv/failed-backups") {
		t.Errorf("got %v, want an error that names the file", err)
	}
}
