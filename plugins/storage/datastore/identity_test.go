package datastore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcpve/agents/storage"
	"etcpve/agents/storage/datastore/local"
	"etcpve/cfs/format/storageid"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/memory"
)

// A bay is a storage whose directory is on whichever disk is plugged in.
type bay struct {
	*testing.T
	Plugin
	config *storage.Config
}

func newBay(t *testing.T) bay {
	b := bay{T: t, Plugin: New(pvefs.At(t.TempDir()))}
	b.must(os.WriteFile(b.Tree.Path(storage.File), []byte("datastore: usb\n\tpath "+t.TempDir()+"/disk/backups\n"), 0o600))
	saved, err := savedDatastores(b.Tree)
	b.must(err)
	b.config = saved[0]
	return b
}

func (b bay) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// plug makes a directory the disk, and returns the path of the datastore on it.
func (b bay) plug(disk string) string {
	link := filepath.Dir(b.config.Path())
	b.must(errors.Join(os.RemoveAll(link), os.Symlink(disk, link)))
	return disk + "/backups"
}

// expect checks every way to the datastore for an error with a text, or for none.
func (b bay) expect(what, want string) {
	b.Helper()
	activation := b.Activate(b.Context(), b.config)
	_, status := b.Status(b.Context(), b.config)
	_, opening := b.Store(b.config, "root@pam")
	for _, err := range []error{activation, status, opening} {
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			b.Errorf("%s: got the error %v, want %q", what, err, want)
		}
	}
}

func TestADatastoreIsCreatedOnlyOnce(t *testing.T) {
	b, first, second := newBay(t), t.TempDir(), t.TempDir()
	b.plug(first)
	b.expect("a new storage", "")
	path := b.plug(second)
	b.expect("an empty disk", "pvesm init usb")
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the directory was created: %v", err)
	}
	b.must(b.Initialize(t.Context(), b.config))
	b.expect("an initialized disk", "")

	path = b.plug(t.TempDir())
	b.must(errors.Join(local.Create(path), local.SetIdentity(path, "foreign")))
	b.expect("the disk of another storage", "holds another one")
	b.must(b.Initialize(t.Context(), b.config))
	b.expect("that disk once it is accepted", "")
	if got, err := local.Identity(path); got != "foreign" {
		t.Errorf("got the identity %q and %v, want it unchanged", got, err)
	}
	b.plug(first)
	b.expect("the first disk again", "")

	b.plug(t.TempDir())
	b.must(os.Remove(b.Tree.Path(storage.File)))
	b.expect("a storage that is being added again", "")
}

func TestDatastoresOfEarlierReleasesAreAccepted(t *testing.T) {
	b := newBay(t)
	b.must(os.WriteFile(b.Tree.Path(".version"), fmt.Appendf(nil, `{"starttime": %d}`, time.Now().Unix()+1), 0o600))
	b.plug(t.TempDir())
	b.expect("no disk at the upgrade", "holds none")
	for range 2 {
		path := b.plug(memory.Dir(t))
		b.must(local.Create(path))
		b.expect("a disk of the rotation", "")
		if got, err := local.Identity(path); got == "" {
			t.Errorf("the disk has got no identity: %v", err)
		}
	}
	if path := b.plug(t.TempDir()); isOnRootFileSystem(filepath.Dir(path)) {
		b.must(local.Create(path))
		b.expect("a datastore below the mount point", "on the root file system")
	}
}

// TestADatastoreBelowTheMountPointIsNotUsed adds the storage before its disk is mounted.
func TestADatastoreBelowTheMountPointIsNotUsed(t *testing.T) {
	b, mountPoint, disk := newBay(t), t.TempDir(), memory.Dir(t)
	if !isOnRootFileSystem(mountPoint) {
		mountPoint = rootFileSystemDir(t)
	}
	b.plug(mountPoint)
	b.expect("a new storage", "")
	b.plug(disk)
	b.must(b.Initialize(t.Context(), b.config))
	for range 2 {
		b.plug(disk)
		b.expect("the disk", "")
		b.plug(mountPoint)
		b.expect("without the disk", "on the root file system")
		b.must(b.Initialize(t.Context(), b.config))
		b.expect("the root file system on request", "")
	}
}

// rootFileSystemDir is t.TempDir for a machine whose /tmp is a file system of its own.
func rootFileSystemDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/var/tmp", "datastore-")
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	if err != nil || !isOnRootFileSystem(dir) {
		t.Skipf("neither /tmp nor /var/tmp is a directory of the root file system: %v", err)
	}
	return dir
}

func TestTheRecordOfFormat1IsRead(t *testing.T) {
	r, err := storageid.Record.Parse([]byte(`{"format":1,"paths":{"/a":{"identities":["X"],"hosts":["n1"],"mounted-on":["n1"]}}}`))
	if e := r.Paths["/a"]; err != nil || len(e.Identities) != 1 || len(e.Hosts) != 1 || len(e.MountedOn) != 1 {
		t.Errorf("got %+v and %v, want all three lists", r, err)
	}
	if _, err := storageid.Record.Parse([]byte(`{"format":2,"paths":[]}`)); err == nil || !strings.Contains(err.Error(), "newer release") {
		t.Errorf("format 2: got %v, want a refusal", err)
	}
}
