package lxc

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"etcpve/agents/kit/host"
	ctnode "etcpve/agents/lxc/node"
	"etcpve/agents/storage"
	"etcpve/plugins/storage/dir"
)

// TestFilesAreCopiedBetweenDirectoriesAndDisks goes the way from ZFS to any other storage, and back.
func TestFilesAreCopiedBetweenDirectoriesAndDisks(t *testing.T) {
	n := newNode(t)
	at := copier(n)
	if format := at.Format(&storage.Config{Type: "zfspool"}, 8<<20); format != "subvol" {
		t.Errorf("a copy on ZFS is %s", format)
	}
	var volumes, paths [3]string
	for i, r := range []storage.Request{{Format: "subvol"}, {Format: "raw", Bytes: 8 << 20}, {Format: "subvol"}} {
		volumes[i], paths[i] = n.allocate(at.Catalog, n.vmid, r)
	}
	file := filepath.Join(paths[0], "file")
	n.must(os.WriteFile(file, []byte("kept"), 0o600))
	n.must(os.Link(file, file+"2"))
	for _, path := range []string{paths[0], file} {
		n.must(os.Chown(path, 100005, 100006))
		n.must(syscall.Chmod(path, 0o2751))
	}
	n.must(at.Copy(t.Context(), storage.Copying{From: volumes[0]}, volumes[1]))
	n.must(at.Copy(t.Context(), storage.Copying{From: volumes[1], Limit: 1 << 20}, volumes[2]))
	for _, name := range []string{".", "file"} {
		var st syscall.Stat_t
		if err := syscall.Stat(filepath.Join(paths[2], name), &st); err != nil || st.Uid != 100005 || st.Gid != 100006 || st.Mode&0o7777 != 0o2751 || name == "file" && (st.Nlink != 2 || st.Size != 4) {
			t.Errorf("%s: %+v, %v", name, st, err)
		}
	}
	if left, err := os.ReadDir(at.RunDir); len(left) > 0 || err != nil {
		t.Errorf("left: %v, %v", left, err)
	}
}

// TestACopyOfFilesNoticesAFullStorage has the disk take them into memory, and lose them after that.
func TestACopyOfFilesNoticesAFullStorage(t *testing.T) {
	n := newNode(t)
	at := copier(n)
	from, path := n.allocate(at.Catalog, n.vmid, storage.Request{Format: "subvol"})
	n.must(os.WriteFile(filepath.Join(path, "file"), bytes.Repeat([]byte("kept"), 1<<20), 0o600))
	small := filepath.Join(filepath.Dir(filepath.Dir(path)), "999")
	n.must(os.Mkdir(small, 0o700))
	n.must(syscall.Mount("tmpfs", small, "tmpfs", 0, "size=2m"))
	t.Cleanup(func() { n.must(syscall.Unmount(small, syscall.MNT_DETACH)) })
	to, _ := n.allocate(at.Catalog, 999, storage.Request{Format: "raw", Bytes: 64 << 20})
	if err := at.Copy(t.Context(), storage.Copying{From: from}, to); err == nil || !strings.Contains(err.Error(), "which may be full") {
		t.Errorf("4 MiB went to a storage of 2 MiB: %v", err)
	}
}

func copier(n *node) ctnode.Node {
	c := storage.Catalog{Tree: n.tree, Node: "n1", Run: host.System{}, Locks: n.TempDir(), Plugins: map[string]storage.Plugin{"dir": dir.Plugin{Run: host.System{}}}}
	return ctnode.Node{RunDir: n.TempDir(), Catalog: c, Program: n.program}
}

func (n *node) allocate(c storage.Catalog, vmid uint32, r storage.Request) (volume, path string) {
	r.VMID = vmid
	id, err := c.Alloc(n.Context(), "local", r)
	n.must(err)
	path, err = c.Path(id.String())
	n.must(err)
	return id.String(), path
}
