package storage_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/agents/storage"
	"etcpve/agents/storage/storagetest"
	"etcpve/cfs/format/view"
	"etcpve/plugins/storage/dir"
)

// stuck is a type of storage whose server is gone: a call returns once the
// server is back, whatever its context says.
type stuck struct {
	*storagetest.Memory
	back  chan struct{}
	calls *atomic.Int32
}

func (s stuck) Status(context.Context, *storage.Config) (storage.Status, error) {
	s.calls.Add(1)
	<-s.back
	return storage.Status{Total: 1}, nil
}

func TestStuckStorageHoldsNobodyUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		p := stuck{Memory: &storagetest.Memory{}, back: make(chan struct{}), calls: &calls}
		c, _ := newCatalog(t, thin+"nfs: gone\n\tserver s\n\texport /x\n\tpath /y\n")
		c.Plugins["nfs"] = p
		a := storage.NewAgent(storage.Options{Catalog: c, Log: slog.New(slog.DiscardHandler)})
		w, err := a.Desired(view.Of(c.Tree), storage.File)
		if err != nil {
			t.Fatal(err)
		}
		for _, action := range a.Plan(w, nil) {
			if err := a.Apply(t.Context(), storage.File, action); err != nil {
				t.Fatal(err)
			}
		}
		begun := time.Now()
		var seen map[string]storage.Seen
		for range 2 {
			seen, err = a.Observe(t.Context(), storage.File, w)
		}
		if err != nil || !errors.Is(seen["gone"].Err, storage.ErrOffline) || seen["thin"].Err != nil || seen["thin"].Status.Total == 0 {
			t.Errorf("%+v, %v", seen, err)
		}
		if waited := time.Since(begun); waited > 30*time.Second || calls.Load() != 1 {
			t.Errorf("waited %v in %d calls", waited, calls.Load())
		}
		close(p.back)
		synctest.Wait()
		seen, err = a.Observe(t.Context(), storage.File, w)
		if err != nil || seen["gone"].Err != nil || seen["gone"].Status.Total != 1 {
			t.Errorf("back again: %+v, %v", seen, err)
		}
	})
}

// sluggish is a type of storage without a file system whose calls take as long as the test says.
type sluggish struct {
	*storagetest.Memory
	status, list *atomic.Int64 // nanoseconds
	lists        *atomic.Int32
}

func sleep(ctx context.Context, nanoseconds int64) error {
	select {
	case <-time.After(time.Duration(nanoseconds)):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (sluggish) Activate(context.Context, *storage.Config) error { return nil }

func (s sluggish) Status(ctx context.Context, _ *storage.Config) (storage.Status, error) {
	return storage.Status{}, sleep(ctx, s.status.Load())
}

func (s sluggish) List(ctx context.Context, _ *storage.Config, q storage.Query) ([]storage.Info, error) {
	if s.lists.Add(1); q.VMID == 666 {
		panic("bad volume name")
	}
	return nil, sleep(ctx, s.list.Load())
}

func withSluggish(t *testing.T, test func(p sluggish, list func(vmid uint32) (time.Duration, error))) {
	synctest.Test(t, func(t *testing.T) {
		p := sluggish{&storagetest.Memory{}, new(atomic.Int64), new(atomic.Int64), new(atomic.Int32)}
		c, _ := newCatalog(t, thin)
		c.Plugins["lvmthin"] = p
		test(p, func(vmid uint32) (time.Duration, error) {
			began := time.Now()
			_, err := c.List(t.Context(), "thin", storage.Images, vmid)
			return time.Since(began), err
		})
		time.Sleep(time.Hour) // for the last probe
	})
}

func TestALongCallOnASlowStorageIsNoHang(t *testing.T) {
	withSluggish(t, func(p sluggish, list func(uint32) (time.Duration, error)) {
		p.status.Store(int64(40 * time.Second))
		p.list.Store(int64(3 * time.Hour))
		for range 2 {
			if took, err := list(100); err != nil || took < 3*time.Hour {
				t.Errorf("got %v after %s, want the list after 3h", err, took)
			}
		}
	})
}

func TestAHungStorageFailsAtOnceUntilItAnswers(t *testing.T) {
	withSluggish(t, func(p sluggish, list func(uint32) (time.Duration, error)) {
		p.status.Store(int64(24 * time.Hour))
		p.list.Store(int64(24 * time.Hour))
		if took, err := list(100); !errors.Is(err, storage.ErrOffline) || took > time.Minute {
			t.Errorf("the first call: got %v after %s, want ErrOffline within a minute", err, took)
		}
		for range 5 {
			time.Sleep(time.Minute)
			if took, err := list(100); !errors.Is(err, storage.ErrOffline) || took != 0 || p.lists.Load() != 1 {
				t.Errorf("a later call: got %v after %s and %d calls, want ErrOffline at once", err, took, p.lists.Load())
			}
		}
		p.status.Store(0)
		p.list.Store(0)
		time.Sleep(5 * time.Minute)
		_, _ = list(100) // starts a probe
		synctest.Wait()
		if _, err := list(100); err != nil {
			t.Errorf("when it answers again: %v", err)
		}
	})
}

func TestAPanicOfAPluginFailsOneCall(t *testing.T) {
	withSluggish(t, func(_ sluggish, list func(uint32) (time.Duration, error)) {
		if _, err := list(666); err == nil || !strings.Contains(err.Error(), "bad volume name") {
			t.Errorf("got %v, want the panic as an error", err)
		}
		if _, err := list(100); err != nil {
			t.Errorf("the next call: %v", err)
		}
	})
}

func TestAnEndedContextDoesNotFailACallThatNeedsNone(t *testing.T) {
	c, _ := newCatalog(t, thin)
	c.Plugins["lvmthin"] = sluggish{Memory: &storagetest.Memory{}}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for range 50 {
		if _, _, err := c.Activate(ctx, "thin"); err != nil {
			t.Fatalf("got %v, want the storage activated", err)
		}
	}
}

func TestAHangThatTheAgentReportsIsNotWaitedForAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := sluggish{&storagetest.Memory{}, new(atomic.Int64), new(atomic.Int64), new(atomic.Int32)}
		c, _ := newCatalog(t, thin)
		c.Plugins["lvmthin"] = p
		dir := c.Tree.Path(".status/nodes", c.Node)
		if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(dir+"/storage.cfg", []byte("error: storage 'thin' is not responding\n"), 0o600)); err != nil {
			t.Fatal(err)
		}
		p.status.Store(int64(30 * time.Second))
		p.list.Store(int64(30 * time.Second))
		began := time.Now()
		if _, err := c.List(t.Context(), "thin", storage.Images, 100); !errors.Is(err, storage.ErrOffline) || time.Since(began) > 2*time.Second {
			t.Errorf("got %v after %s of simulated time, want ErrOffline after 2s", err, time.Since(began))
		}
		time.Sleep(time.Minute)
		if _, err := c.List(t.Context(), "thin", storage.Images, 100); err != nil {
			t.Errorf("a storage that is only slow, with an old report: %v", err)
		}
		time.Sleep(time.Hour) // for the last probe
	})
}

// lateDir is a directory storage whose activation goes on when the test says so.
type lateDir struct {
	dir.Plugin
	thawed chan struct{}
}

func (p lateDir) Activate(ctx context.Context, c *storage.Config) error {
	<-p.thawed
	return p.Plugin.Activate(ctx, c)
}

func TestAnAbandonedActivationCreatesNoDirectories(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mountPoint, p := t.TempDir(), lateDir{thawed: make(chan struct{})}
		c, _ := newCatalog(t, "dir: nas\n\tpath "+mountPoint+"\n\tcontent images,backup,iso\n")
		c.Plugins["dir"] = p
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, _, err := c.Activate(ctx, "nas")
		close(p.thawed)
		synctest.Wait()
		if made, _ := os.ReadDir(mountPoint); !errors.Is(err, storage.ErrOffline) || len(made) > 0 {
			t.Errorf("got %v and the directories %v, want ErrOffline and none", err, made)
		}
	})
}

func TestExitFindsTheFirstLinkOnTheWayToAVolume(t *testing.T) {
	root := t.TempDir()
	c, _ := newCatalog(t, "dir: own\n\tpath "+root+"\n")
	c.Plugins["dir"] = dir.Plugin{}
	s, _, err := c.Find("own")
	if err = errors.Join(err, os.MkdirAll(root+"/images/100", 0o755), os.Symlink("/nas/101", root+"/images/101"), os.Symlink("../nas", root+"/template")); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string][2]string{
		"/images/100/disk.raw": {},
		"/images/101/disk.raw": {root + "/images/101", "/nas/101"},
		"/template/iso/a.iso":  {root + "/template", filepath.Dir(root) + "/nas"},
	} {
		if exit, target := s.Exit(root + path); [2]string{exit, target} != want {
			t.Errorf("Exit(%s) = %q, %q, want %q", path, exit, target, want)
		}
	}
}
