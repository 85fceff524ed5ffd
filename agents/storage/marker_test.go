package storage_test

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/unsafedefault"
	"etcpve/cfs/format/view"
	"etcpve/plugins/storage/dir"
)

// mountShare shows a directory at another path, with the type of a network file system.
func mountShare(t *testing.T, export, path string) (unmount func() error) {
	root, err := fs.NewLoopbackRoot(export)
	if err != nil {
		t.Fatal(err)
	}
	server, err := fs.Mount(path, root, &fs.Options{MountOptions: fuse.MountOptions{Name: "sshfs", DirectMountStrict: true}})
	if err != nil {
		t.Skip("needs root and FUSE: ", err)
	}
	t.Cleanup(func() { _ = server.Unmount() })
	return server.Unmount
}

// observe starts the agent of a node that has never seen a storage, and returns what it says of it.
func observe(t *testing.T, c storage.Catalog, id string) (storage.Seen, error) {
	a := storage.NewAgent(storage.Options{Catalog: c, Log: slog.New(slog.DiscardHandler)})
	wanted, e1 := a.Desired(view.Of(c.Tree), "")
	e2 := a.Apply(t.Context(), "", storage.Action{Activate: true, Config: wanted.Configs[id]})
	seen, e3 := a.Observe(t.Context(), "", wanted)
	return seen[id], errors.Join(e1, e2, e3)
}

func TestASharedDirectoryGetsItsMarkerOnlyOnAShare(t *testing.T) {
	export, path := t.TempDir(), t.TempDir()
	c, _ := newCatalog(t, thin+"dir: nas\n\tpath "+path+"/guests\n\tcontent images\n\tshared 1\n")
	c.Plugins["dir"] = dir.Plugin{Run: host.System{}}
	expect := func(what string, isListed, isWritable bool) {
		t.Helper()
		seen, e1 := observe(t, c, "nas")
		listed, e2 := unsafedefault.Find(view.Of(c.Tree), func(d *unsafedefault.Default) bool { return d.Kind == inherited.UnmarkedDirectory })
		if err := errors.Join(e1, e2, seen.Err); err != nil || (len(listed) > 0) != isListed {
			t.Errorf("%s: got %v and the problems %v, want an active storage that is listed: %t", what, err, listed, isListed)
		}
		err := c.CheckMarker(t.Context(), seen.Config)
		if (err == nil) != isWritable || strings.Contains(seen.Damage, "pvesm init nas") == isWritable {
			t.Errorf("%s: got %v and the warning %q, want it writable: %t", what, err, seen.Damage, isWritable)
		}
	}
	expect("before any node has mounted it", true, true)
	unmount := mountShare(t, export, path)
	expect("on a node with the share", false, true)
	if err := unmount(); err != nil {
		t.Fatal(err)
	}
	expect("on a node without it", false, false)

	_, allocErr := c.Alloc(t.Context(), "nas", storage.Request{VMID: 100, Bytes: 1 << 20})
	_, importErr := c.Import(t.Context(), "nas:100/vm-100-disk-0.raw", storage.Stream{Format: "raw+size"}, false, nil, strings.NewReader(""))
	for _, err := range []error{allocErr, importErr} {
		if left, _ := os.ReadDir(path + "/guests/images"); !strings.Contains(fmt.Sprint(err), "mount the share") || len(left) > 0 {
			t.Errorf("a new volume: got %v and the files %v, want a refusal", err, left)
		}
	}
	if _, err := c.Alloc(t.Context(), "nas", storage.Request{VMID: 100, Name: "vm-100-cloudinit.raw", Bytes: 1 << 20}); err != nil {
		t.Errorf("a cloud-init drive, which a start may need: %v", err)
	}

	s, _, err := c.Find("nas")
	if err = errors.Join(err, c.Mark(t.Context(), s)); err != nil {
		t.Fatal(err)
	}
	expect("after 'pvesm init'", false, true)
	mountShare(t, export, path)
	expect("on the share that it has replaced", false, false)
}
