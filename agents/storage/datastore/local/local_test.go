package local

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/datastoretest"
	"etcpve/agents/storage/datastore/index"
)

func create(t *testing.T) Store {
	t.Helper()
	// Of a real disk, a backup would sync what everybody else has written, too.
	dir, err := os.MkdirTemp("/dev/shm", "datastore-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if err := Create(dir); err != nil {
		t.Fatal(err)
	}
	s, err := Open(dir, "root@pam")
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestStore(t *testing.T) { datastoretest.Conform(t, create(t)) }

var snapshot = datastore.Snapshot{Type: "vm", ID: "100", Time: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)}

// backup keeps a disk.
func backup(t *testing.T, s Store, n datastore.Snapshot, disk []byte) {
	t.Helper()
	b, err := datastore.Create(t.Context(), s, n, nil)
	if err != nil {
		t.Fatal(err)
	}
	i, err := b.Image(t.Context(), "drive-scsi0.img", int64(len(disk)), nil)
	if err != nil {
		t.Fatal(err)
	}
	for n := range i.Len() {
		if err := i.Write(t.Context(), n, disk[n*index.ChunkSize:min((n+1)*index.ChunkSize, len(disk))]); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := i.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := b.Finish(t.Context(), ""); err != nil {
		t.Fatal(err)
	}
}

// TestADamagedChunk is an error that names its place, and the rest can be read.
func TestADamagedChunk(t *testing.T) {
	s := create(t)
	disk := datastoretest.Random(1, 3*index.ChunkSize)
	backup(t, s, snapshot, disk)
	r, err := datastore.Read(t.Context(), s, snapshot, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	f, err := r.Open(t.Context(), "drive-scsi0.img")
	if err != nil {
		t.Fatal(err)
	}
	path := s.chunk(digest(disk[index.ChunkSize : 2*index.ChunkSize]))
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	data[5000] ^= 1
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	part := make([]byte, 10)
	if _, err := f.ReadAt(part, index.ChunkSize+5); err == nil || !strings.Contains(err.Error(), "drive-scsi0.img: 4194304 bytes at 4194304") {
		t.Errorf("%v", err)
	}
	for _, at := range []int64{0, 2 * index.ChunkSize} {
		if _, err := f.ReadAt(part, at); err != nil || string(part) != string(disk[at:at+10]) {
			t.Errorf("at %d: %v", at, err)
		}
	}
}

// TestAfterACrash no half snapshot is listed, and the next one removes it.
func TestAfterACrash(t *testing.T) {
	s := create(t)
	w, err := s.Begin(t.Context(), snapshot)
	if err != nil {
		t.Fatal(err)
	}
	if err := w.Blob(t.Context(), "qemu-server.conf.blob", nil); err != nil {
		t.Fatal(err)
	}
	w.(*session).release() // as the end of a process does
	if all, err := s.Snapshots(t.Context(), "", ""); err != nil || len(all) != 0 {
		t.Errorf("%v, %v", all, err)
	}
	next := snapshot
	next.Time = next.Time.Add(time.Second)
	backup(t, s, next, []byte("disk"))
	left, err := os.ReadDir(filepath.Join(s.dir, "vm/100"))
	if err != nil || len(left) != 2 {
		t.Errorf("%v, %v", left, err)
	}
}

func TestOwners(t *testing.T) {
	s := create(t)
	for _, step := range []struct {
		user string
		ok   bool
	}{{"joe@pve!backup", true}, {"joe@pve", true}, {"ann@pve", false}, {"joe@pve!other", false}} {
		s.user = step.user
		w, err := s.Begin(t.Context(), snapshot)
		if (err == nil) != step.ok {
			t.Errorf("%s: %v", step.user, err)
		}
		if err == nil {
			if err := w.Abort(t.Context()); err != nil {
				t.Error(err)
			}
		}
	}
}

func digest(content []byte) datastore.Digest { return (*blob.Key)(nil).Digest(content) }
