package treefile

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// awaitedDir returns a tree with the file nodes/n1, for which the process waits, and a function
// that takes it away for some time.
func awaitedDir(t *testing.T) (tree string, takeAway func(time.Duration)) {
	tree = filepath.Join(t.TempDir(), "pve")
	if err := errors.Join(os.MkdirAll(tree+"/nodes", 0o755), os.WriteFile(tree+"/nodes/n1", []byte("text"), 0o600)); err != nil {
		t.Fatal(err)
	}
	OutlastRestarts(context.Background(), tree)
	t.Cleanup(func() { awaited.Store(nil) })
	return tree, func(d time.Duration) {
		if err := errors.Join(os.Rename(tree, tree+".away"), os.Mkdir(tree, 0o755)); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(d, func() {
			if err := syscall.Rename(tree+".away", tree); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestEveryCallWaitsForTheTree(t *testing.T) {
	calls := map[string]func(tree string) (found bool){
		"ReadFile": func(tree string) bool { text, _ := ReadFile(tree + "/nodes/n1"); return string(text) == "text" },
		"ReadDir":  func(tree string) bool { all, _ := ReadDir(tree); return len(all) == 1 },
		"Stat":     func(tree string) bool { _, err := Stat(tree + "/nodes/n1"); return err == nil },
		"Glob":     func(tree string) bool { all, _ := Glob(tree + "/*/n1"); return len(all) == 1 },
		"DirFS":    func(tree string) bool { all, _ := fs.Glob(DirFS(tree), "*/n1"); return len(all) == 1 },
		"Mkdir":    func(tree string) bool { return Mkdir(tree+"/nodes/n2", 0o755) == nil },
		"Remove":   func(tree string) bool { return Remove(tree+"/nodes/n1") == nil },
		"Rename":   func(tree string) bool { return Rename(tree+"/nodes/n1", tree+"/nodes/n2") == nil },
	}
	for name, call := range calls {
		synctest.Test(t, func(t *testing.T) {
			tree, takeAway := awaitedDir(t)
			if takeAway(30 * time.Second); !call(tree) {
				t.Errorf("%s did not find its file, want it to wait for the tree", name)
			}
		})
	}
}

func TestACallThatMeetsTheRestartIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tree, takeAway := awaitedDir(t)
		calls := 0
		err := Do(tree, func() error {
			switch calls++; calls {
			case 1:
				return syscall.ECONNABORTED
			case 2:
				takeAway(time.Second)
				return fs.ErrNotExist
			}
			return fs.ErrExist
		})
		if calls != 3 || !errors.Is(err, fs.ErrExist) {
			t.Errorf("got %v after %d calls, want the error of the third", err, calls)
		}
	})
}

func TestOnlyAnAbsentTreeIsWaitedForAndOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tree, takeAway := awaitedDir(t)
		waited := func(path string) time.Duration {
			began := time.Now()
			if _, err := ReadFile(path); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("ReadFile(%s) = %v, want a missing file", path, err)
			}
			return time.Since(began).Round(time.Second)
		}
		missing := waited(tree + "/nodes/n2")
		takeAway(time.Hour)
		got := [...]time.Duration{missing, waited(tree + "-other/file"), waited(tree + "/nodes/n1"), waited(tree + "/nodes/n1")}
		if want := [...]time.Duration{0, 0, restartTimeout, 0}; got != want {
			t.Errorf("waited %v in simulated time, want %v", got, want)
		}
	})
}

func TestASaveWaitsForAQuorumThatIsLostForAMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tree, _ := awaitedDir(t)
		t.Cleanup(func() { _ = os.Chmod(tree+"/nodes", 0o755) })
		for outage, want := range map[time.Duration]error{restartTimeout / 2: nil, 2 * restartTimeout: syscall.EACCES} {
			var lost time.Time
			err := Do(tree, func() error {
				switch {
				case lost.IsZero():
					lost = time.Now()
					return errors.Join(syscall.EINPROGRESS, os.Chmod(tree+"/nodes", 0o555))
				case time.Since(lost) < outage:
					return syscall.EACCES
				}
				return nil
			})
			if !errors.Is(err, want) {
				t.Errorf("after an outage of %s: got %v, want %v", outage, err, want)
			}
			if err := os.Chmod(tree+"/nodes", 0o755); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestASaveIsRepeatedIfTheQuorumIsAlreadyBack(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root: other users are also refused for lack of rights")
	}
	tree, _ := awaitedDir(t)
	calls := 0
	err := Do(tree, func() error {
		if calls++; calls == 1 {
			return &fs.PathError{Op: "open", Path: tree + "/power/100", Err: syscall.EACCES}
		}
		return nil
	})
	if err != nil || calls != 2 {
		t.Errorf("got %v after %d calls, want success at the second", err, calls)
	}
}
