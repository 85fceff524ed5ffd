package conf

import (
	"os"
	"slices"
	"syscall"
	"testing"

	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/guestlist"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newTree is a tree of two nodes with a VM and a container.
func newTree(t *testing.T) Files {
	t.Helper()
	f := Files{Kind: layout.QEMU, Tree: pvefs.At(t.TempDir()), Node: "n1"}
	for _, dir := range []string{"n1/qemu-server", "n2/qemu-server", "n2/lxc"} {
		must(t, os.MkdirAll(f.Tree.Path("nodes", dir), 0o755))
	}
	f.write(t, "nodes/n1/qemu-server/100.conf", "scsi0: a")
	f.write(t, "nodes/n2/lxc/101.conf", "rootfs: b")
	guestlist.Write(t, f.Tree)
	return f
}

func (f Files) write(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.WriteFile(f.Tree.Path(path), []byte(text), 0o644))
}

func TestConfigurationsAreOfOneMoment(t *testing.T) {
	f := newTree(t)
	want := []string{"nodes/n1/qemu-server/100.conf", "nodes/n2/lxc/101.conf"}
	if got, err := f.Configurations(t.Context()); err != nil || !slices.Equal(got, want) {
		t.Errorf("%q, %v", got, err)
	}
	// The file system's own list counts, not the directories.
	f.write(t, ".vmlist", `{"version": 3, "ids": {"100": {"node": "n2", "type": "qemu", "version": 1}, "101": {"node": "n2", "type": "lxc", "version": 2}}}`)
	want[0] = "nodes/n2/qemu-server/100.conf"
	slices.Sort(want)
	if got, err := f.Configurations(t.Context()); err != nil || !slices.Equal(got, want) {
		t.Errorf("%q, %v", got, err)
	}
	f.write(t, ".vmlist", "{\n\"version\": 4\n}\n")
	if got, err := f.Configurations(t.Context()); err != nil || got != nil {
		t.Errorf("%q, %v", got, err)
	}
}

func TestWorkIsRepeatedAfterAShortLossOfQuorum(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root: other users are also refused for lack of rights")
	}
	f := newTree(t)
	var next error = &os.PathError{Op: "open", Path: f.Tree.Path("power/100"), Err: syscall.EACCES}
	must(t, f.Tree.Waiting(t.Context(), pvefs.RestartTimeout).Retry(t.Context(), func() (err error) {
		err, next = next, nil
		return err
	}))
}
