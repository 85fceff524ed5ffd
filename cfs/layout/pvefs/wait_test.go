package pvefs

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

// waitingTree returns a waiting tree with the file nodes/n1, and a function that takes it away for some time.
func waitingTree(t *testing.T) (tree Tree, takeAway func(time.Duration)) {
	dir := filepath.Join(t.TempDir(), "pve")
	if err := errors.Join(os.MkdirAll(dir+"/nodes", 0o755), os.WriteFile(dir+"/nodes/n1", []byte("text"), 0o600)); err != nil {
		t.Fatal(err)
	}
	return At(dir).Waiting(t.Context(), RestartTimeout), func(d time.Duration) {
		if err := errors.Join(os.Rename(dir, dir+".away"), os.Mkdir(dir, 0o755)); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(d, func() {
			if err := syscall.Rename(dir+".away", dir); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestEveryCallWaitsForTheTree(t *testing.T) {
	calls := map[string]func(Tree) (found bool){
		"ReadFile": func(tree Tree) bool { text, _ := tree.ReadFile("nodes/n1"); return string(text) == "text" },
		"ReadDir":  func(tree Tree) bool { all, _ := tree.ReadDir("."); return len(all) == 1 },
		"Stat":     func(tree Tree) bool { _, err := tree.Stat("nodes/n1"); return err == nil },
		"Glob":     func(tree Tree) bool { all, _ := fs.Glob(tree, "*/n1"); return len(all) == 1 },
		"Mkdir":    func(tree Tree) bool { return tree.Mkdir("nodes/n2") == nil },
		"Remove":   func(tree Tree) bool { return tree.Remove("nodes/n1") == nil },
		"Rename":   func(tree Tree) bool { return tree.Rename("nodes/n1", "nodes/n2") == nil },
		"Append":   func(tree Tree) bool { return tree.Append("nodes/n1", nil) == nil },
		"Save":     func(tree Tree) bool { return tree.Save("user.cfg", nil) == nil && tree.CheckMounted("n1") == nil },
	}
	for name, call := range calls {
		synctest.Test(t, func(t *testing.T) {
			tree, takeAway := waitingTree(t)
			if takeAway(30 * time.Second); !call(tree) {
				t.Errorf("%s did not find its file, want it to wait for the tree", name)
			}
		})
	}
}

func TestACallThatMeetsTheRestartIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tree, takeAway := waitingTree(t)
		calls := 0
		err := tree.whileMounted(func() error {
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
		tree, takeAway := waitingTree(t)
		waited := func(path string) time.Duration {
			began := time.Now()
			if _, err := tree.ReadFile(path); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("ReadFile(%s) = %v, want a missing file", path, err)
			}
			return time.Since(began).Round(time.Second)
		}
		missing := waited("nodes/n2")
		takeAway(time.Hour)
		got := [...]time.Duration{missing, waited("nodes/n1"), waited("nodes/n1")}
		if want := [...]time.Duration{0, RestartTimeout, 0}; got != want {
			t.Errorf("waited %v in simulated time, want %v", got, want)
		}
	})
}

func TestASaveWaitsForAQuorumThatIsLostForAMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tree, _ := waitingTree(t)
		t.Cleanup(func() { _ = os.Chmod(tree.Path("nodes"), 0o755) })
		for outage, want := range map[time.Duration]error{RestartTimeout / 2: nil, 2 * RestartTimeout: syscall.EACCES} {
			var lost time.Time
			err := tree.whileMounted(func() error {
				switch {
				case lost.IsZero():
					lost = time.Now()
					return errors.Join(syscall.EINPROGRESS, os.Chmod(tree.Path("nodes"), 0o555))
				case time.Since(lost) < outage:
					return syscall.EACCES
				}
				return nil
			})
			if !errors.Is(err, want) {
				t.Errorf("after an outage of %s: got %v, want %v", outage, err, want)
			}
			if err := os.Chmod(tree.Path("nodes"), 0o755); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestASaveIsRepeatedIfTheQuorumIsAlreadyBack(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root: other users are also refused for lack of rights")
	}
	tree, _ := waitingTree(t)
	calls := 0
	err := tree.whileMounted(func() error {
		if calls++; calls == 1 {
			return &fs.PathError{Op: "open", Path: tree.Path("power/100"), Err: syscall.EACCES}
		}
		return nil
	})
	if err != nil || calls != 2 {
		t.Errorf("got %v after %d calls, want success at the second", err, calls)
	}
}

func TestALaterOutageIsWaitedForAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tree, takeAway := waitingTree(t)
		takeAway(2 * RestartTimeout)
		if _, err := tree.Stat("nodes/n1"); err == nil {
			t.Fatal("a call outlasted the timeout")
		}
		time.Sleep(time.Hour)
		takeAway(time.Second)
		if _, err := tree.Stat("nodes/n1"); err != nil {
			t.Errorf("in the second outage: %v", err)
		}
	})
}

func TestOnlyAWaitingTreeRetriesAStep(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for name, c := range map[string]struct {
		of     func(Tree) Tree
		outage time.Duration
		waited time.Duration
	}{
		"immediate":                {Tree.Immediate, time.Hour, 0},
		"short outage":             {func(tree Tree) Tree { return tree }, 5 * time.Second, 5 * time.Second},
		"long outage":              {func(tree Tree) Tree { return tree }, time.Hour, RestartTimeout},
		"cleanup of an ended task": {func(tree Tree) Tree { return tree.Waiting(ended, RestartTimeout) }, 5 * time.Second, 5 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			tree, takeAway := waitingTree(t)
			tree, began := c.of(tree), time.Now()
			takeAway(c.outage)
			err := tree.Retry(t.Context(), func() error { return tree.Save("nodes/n1", nil) })
			if waited := time.Since(began).Round(time.Second); waited != c.waited || (err == nil) != (waited == c.outage) {
				t.Errorf("%s: got %v after %s, want a wait of %s", name, err, waited, c.waited)
			}
		})
	}
}
