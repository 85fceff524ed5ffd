package btrfs_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
	"etcpve/agents/storage/storagetest"
	"etcpve/plugins/storage/btrfs"
)

// newStorage makes a Btrfs file system in a file and mounts it.
func newStorage(t *testing.T, id string) (btrfs.Plugin, *storage.Config) {
	t.Helper()
	return btrfs.New(host.System{}), &storage.Config{ID: id, Type: "btrfs", Values: map[string]string{"path": storagetest.Btrfs(t), "content": "images,iso"}}
}

// firstByte is a function of a volume's first byte: of an image, or of a file
// below a directory.
func firstByte(t *testing.T, path string) string {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if info.IsDir() {
		return filepath.Join(path, "file")
	}
	return path
}

func write(t *testing.T, path string, content byte) {
	t.Helper()
	f, err := os.OpenFile(firstByte(t, path), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteAt([]byte{content}, 0)
	if e := f.Close(); err != nil || e != nil {
		t.Fatal(err, e)
	}
}

func read(t *testing.T, path string) byte {
	t.Helper()
	f, err := os.Open(firstByte(t, path))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	first := make([]byte, 1)
	if _, err := f.ReadAt(first, 0); err != nil {
		t.Fatal(err)
	}
	return first[0]
}

func TestConforms(t *testing.T) {
	p, c := newStorage(t, "fs")
	for _, format := range []string{"raw", "subvol"} {
		t.Run(format, func(t *testing.T) {
			storagetest.Run(t, storagetest.Subject{Plugin: p, Config: c, Format: format, Limit: format == "raw", Apart: true,
				Write: write, Read: read, How: "real"})
		})
	}
}

// must returns a volume, and fails the test on an error.
func must(t *testing.T, p btrfs.Plugin, name string, err error) storage.Volume {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	v, err := p.Parse(name)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// The target has the same snapshots already under the volume's own name, as the node of a replicated copy does.
func TestStatesTravelOneAfterTheOther(t *testing.T) {
	p, from := newStorage(t, "from")
	_, to := newStorage(t, "to")
	for _, c := range []*storage.Config{from, to} {
		if err := p.Activate(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
	name, err := p.Alloc(t.Context(), from, storage.Request{VMID: 100, Format: "raw", Bytes: 1 << 20})
	v := must(t, p, name, err)
	path, err := p.Path(from, v, "")
	if err != nil {
		t.Fatal(err)
	}
	second := must(t, p, "100/vm-100-disk-1.raw", nil)
	for i, s := range []storage.Stream{{Format: "btrfs", Snapshot: "one"}, {Format: "btrfs", Snapshot: "two", Base: "one"}, {Format: "btrfs", Base: "two"}} {
		if write(t, path, byte(i+1)); s.Snapshot != "" {
			if err := p.Snapshot(t.Context(), from, v, s.Snapshot); err != nil {
				t.Fatal(err)
			}
		}
		for _, target := range []storage.Volume{v, second} {
			var stream bytes.Buffer
			if err := p.Export(t.Context(), from, v, s, &stream); err != nil {
				t.Fatal(err)
			}
			if err := p.Import(t.Context(), to, target, s, &stream); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, target := range []storage.Volume{v, second} {
		for snapshot, want := range map[string]byte{"": 3, "one": 1, "two": 2} {
			if path, err = p.Path(to, target, snapshot); err != nil {
				t.Fatal(err)
			}
			if got := read(t, path); got != want {
				t.Errorf("state %q of %s has %d; want %d", snapshot, target.Name, got, want)
			}
		}
	}
	entries, err := os.ReadDir(filepath.Dir(filepath.Dir(path)))
	if err != nil || len(entries) != 6 {
		t.Errorf("the target has %v (%v), want two volumes with two snapshots each", entries, err)
	}
}

func TestARenamedCopyStillTakesChanges(t *testing.T) {
	p, from := newStorage(t, "from")
	_, to := newStorage(t, "to")
	name, err := p.Alloc(t.Context(), from, storage.Request{VMID: 100, Format: "raw", Bytes: 1 << 20})
	v := must(t, p, name, err)
	send := func(base, snapshot string) {
		t.Helper()
		var stream bytes.Buffer
		if err := errors.Join(p.Snapshot(t.Context(), from, v, snapshot), p.SendSnapshot(t.Context(), from, v, base, snapshot, &stream),
			p.ReceiveSnapshot(t.Context(), to, v, base, snapshot, &stream)); err != nil {
			t.Fatal(err)
		}
	}
	send("", "one")
	old := v
	for _, c := range []*storage.Config{from, to} {
		name, err = p.Rename(t.Context(), c, old, storage.Request{VMID: 101})
		v = must(t, p, name, err)
	}
	path, _ := p.Path(from, v, "")
	write(t, path, 2)
	send("one", "two")
	want, e1 := p.SnapshotIDs(t.Context(), from, v)
	got, e2 := p.SnapshotIDs(t.Context(), to, v)
	if path, _ = p.Path(to, v, "two"); errors.Join(e1, e2) != nil || !slices.Equal(got, want) || read(t, path) != 2 {
		t.Errorf("got the snapshots %v (%v, %v) and the byte %d, want %v and 2", got, e1, e2, read(t, path), want)
	}
}

// TestHalfMadeVolumeIsListed: an agent that is killed in Alloc leaves a subvolume without its file.
func TestHalfMadeVolumeIsListed(t *testing.T) {
	p, c := newStorage(t, "fs")
	if err := p.Activate(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	name, err := p.Alloc(t.Context(), c, storage.Request{VMID: 100, Format: "raw", Bytes: 1 << 20})
	half := must(t, p, name, err)
	path, err := p.Path(c, half, "")
	if err := errors.Join(err, os.Remove(path), os.Mkdir(filepath.Join(path, "../../notes"), 0o755)); err != nil {
		t.Fatal(err)
	}
	name, err = p.Alloc(t.Context(), c, storage.Request{VMID: 100, Format: "subvol"})
	files := must(t, p, name, err)
	all, err := p.List(t.Context(), c, storage.Query{Content: storage.Images, VMID: 100})
	if err != nil || len(all) != 2 || all[0].Name != files.Name || all[1].Name != half.Name || all[1].Size != 0 {
		t.Errorf("%+v, %v", all, err)
	}
	if err := p.Free(t.Context(), c, half); err != nil {
		t.Error(err)
	}
}

func TestOtherFileSystemIsRefused(t *testing.T) {
	c := &storage.Config{ID: "fs", Type: "btrfs", Values: map[string]string{"path": "/dev/shm/btrfs-test-" + filepath.Base(t.TempDir())}}
	t.Cleanup(func() { _ = os.RemoveAll(c.Path()) })
	if err := btrfs.New(host.System{}).Activate(t.Context(), c); err == nil {
		t.Error("activated")
	}
}
