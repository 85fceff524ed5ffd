package conf

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/guestlist"
	"etcpve/fixtures/mounted"
)

// newFiles is a node with one VM.
func newFiles(t *testing.T, content string) Files {
	t.Helper()
	f := Files{Tree: pvefs.At(t.TempDir()), Node: "n1", Kind: layout.QEMU}
	must(t, os.MkdirAll(f.Tree.Path("nodes/n1/qemu-server"), 0o755))
	f.write(t, f.Path(100), content)
	guestlist.Write(t, f.Tree)
	return f
}

func (f Files) text(t *testing.T) string {
	t.Helper()
	content, err := f.Read(t.Context(), f.Path(100))
	must(t, err)
	return string(content)
}

func TestEditChangesOneLine(t *testing.T) {
	f := newFiles(t, "cores:  2\nnew-thing: x\n")
	must(t, f.Edit(t.Context(), 100, func(c *guest.Config) error { c.Main.Set("memory", "512"); return nil }))
	if got, want := f.text(t), "cores:  2\nmemory: 512\nnew-thing: x\n"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

// TestEditIsMadeOnWhatIsThere saves the file while it is changed.
func TestEditIsMadeOnWhatIsThere(t *testing.T) {
	f := newFiles(t, "cores: 2\n")
	asked := 0
	must(t, f.Edit(t.Context(), 100, func(c *guest.Config) error {
		if asked++; asked == 1 {
			f.write(t, f.Path(100), "cores: 4\nname: theirs\n")
		}
		c.Main.Set("memory", "512")
		return nil
	}))
	if got, want := f.text(t), "cores: 4\nmemory: 512\nname: theirs\n"; got != want || asked != 2 {
		t.Errorf("%q after %d tries, want %q", got, asked, want)
	}
}

// TestNoEditIsLost lets tools, which know no lock of the node, and tasks write.
func TestNoEditIsLost(t *testing.T) {
	f := Files{Tree: pvefs.At(mounted.Node(t, "n1")), Node: "n1", Kind: layout.QEMU}
	f.write(t, f.Path(100), "cores: 1\n")
	tasks := f
	tasks.Locks = t.TempDir()
	var all sync.WaitGroup
	for i := range 60 {
		files := f
		if i%3 == 0 {
			files = tasks
		}
		all.Go(func() {
			err := files.Edit(t.Context(), 100, func(c *guest.Config) error {
				c.Main.Set("memory", fmt.Sprint(c.Main.Int(layout.QEMU, "memory")+16)) // of 512
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if got := f.text(t); got != "cores: 1\nmemory: 1472\n" {
		t.Errorf("%q", got)
	}
}

func TestEditRefuses(t *testing.T) {
	f, no := newFiles(t, "cores: 2\n"), errors.New("no")
	for _, c := range []struct {
		vmid   uint32
		change func(*guest.Config) error
		want   string
	}{
		{101, nil, "Configuration file 'nodes/n1/qemu-server/101.conf' does not exist"},
		{100, func(*guest.Config) error { return no }, "no"},
		{100, func(c *guest.Config) error { c.Main.Set("cores", "many"); return nil }, "nodes/n1/qemu-server/100.conf:1:"},
	} {
		if err := f.Edit(t.Context(), c.vmid, c.change); err == nil || !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("%v, want %s", err, c.want)
		}
	}
	if got := f.text(t); got != "cores: 2\n" {
		t.Errorf("%q", got)
	}
}

func TestALockIsWaitedForAsLongAsAsked(t *testing.T) {
	f := Files{Locks: t.TempDir(), LockWait: 20 * time.Millisecond}
	release, err := f.Lock(t.Context(), 100)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.Lock(t.Context(), 100); err == nil {
		t.Error("two have the lock")
	}
	time.AfterFunc(50*time.Millisecond, release)
	f.LockWait = time.Minute
	if release, err = f.Lock(t.Context(), 100); err != nil {
		t.Fatal(err)
	}
	release()
}

func TestOnlyOneTaskOfANodeCreatesAGuestAtATime(t *testing.T) {
	f := newFiles(t, "memory: 32\n")
	f.Locks, f.LockWait = t.TempDir(), 20*time.Millisecond
	c := guest.New(f.Kind, 101)
	c.Main.Set("lock", "create")
	unlock, err := f.Lock(t.Context(), 101)
	must(t, err)
	if err := f.Create(t.Context(), c); err == nil {
		t.Error("Create succeeded while another task had the guest's lock, want an error")
	}
	unlock()
	must(t, f.Create(t.Context(), c)) // so the first call has left no file
}

func TestANoteIsRecordedOnlyWithItsEdit(t *testing.T) {
	f := newFiles(t, "cores: 2\n")
	note := func(r *inventory.Record) { r.System.IsRestored = true }
	for _, refusal := range []error{errors.New("refused"), nil} {
		err := f.EditAndNote(t.Context(), 100, func(c *guest.Config) error { c.Main.Set("cores", "4"); return refusal }, note)
		record, e := inventory.Load(f.Tree, 100)
		must(t, e)
		if !errors.Is(err, refusal) || record.System.IsRestored != (refusal == nil) {
			t.Errorf("an edit that returns %v: got the error %v, and the note is recorded: %t", refusal, err, record.System.IsRestored)
		}
	}
}
