package power

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"etcpve/cfs/format/holding"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/mounted"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newBoot is a node that was just booted, with guests by VMID. They count as started at once.
func newBoot(t *testing.T, guests map[string]string) *Boot {
	t.Helper()
	tree := pvefs.At(t.TempDir())
	for _, dir := range []string{"nodes/n1/qemu-server", layout.PowerDir, "ha", ".status/nodes/n1/qemu-server"} {
		must(t, os.MkdirAll(tree.Path(dir), 0o755))
	}
	for id, text := range guests {
		must(t, os.WriteFile(tree.Path("nodes/n1/qemu-server", id+".conf"), []byte(text), 0o640))
		must(t, os.WriteFile(tree.Path(".status/nodes/n1/qemu-server", id+".conf"), []byte("guest: running\n"), 0o640))
	}
	return &Boot{
		Tree: tree, Node: "n1", Kind: layout.QEMU, Kinds: []layout.Kind{layout.QEMU, layout.LXC}, File: filepath.Join(t.TempDir(), "boot-id"), ID: "now", Began: time.Now(), Log: slog.New(slog.DiscardHandler),
	}
}

// TestBootStartsInOrder lets the last boot's files be stale: what they ask for is
// what the node was doing before.
func writeTree(b *Boot, name, text string) error {
	return b.Tree.Save(name, []byte(text))
}

func TestBootStartsInOrder(t *testing.T) {
	b := newBoot(t, map[string]string{
		"100": "onboot: 1\n", "101": "onboot: yes\nstartup: order=1\n", "102": "name: off\n", "103": "onboot: 1\n", "104": "onboot: 1\ntemplate: 1\n",
	})
	must(t, os.WriteFile(b.File, []byte("before\n"), 0o600))
	must(t, os.WriteFile(b.Tree.Path("ha/resources.cfg"), []byte("vm: 103\n\tstate started\n"), 0o640))
	for _, vmid := range []uint32{102, 103} {
		must(t, Write(b.Tree, vmid, Running))
	}
	b.Began = time.Now().Add(time.Second)
	if s, err := b.Asks(102); s != Unsaid || err != nil {
		t.Errorf("before the start-up: %q, %v", s, err)
	}
	var woken []uint32
	b.Run(t.Context(), func(vmid uint32) error { woken = append(woken, vmid); return nil })
	if !slices.Equal(woken, []uint32{101, 100, 102, 104}) {
		t.Errorf("woken %v", woken)
	}
	for vmid, want := range map[uint32]State{100: Running, 101: Running, 102: Stopped, 104: Unsaid} {
		if got, err := b.Asks(vmid); got != want || err != nil {
			t.Errorf("guest %d: %q, %v; want %q", vmid, got, err, want)
		}
	}
}

// The agent may read the files before a migration hands the guest over, and look at the process after it has ended.
func TestAGuestThatHasMigratedIsNotWrittenOff(t *testing.T) {
	b := newBoot(t, map[string]string{"100": ""})
	must(t, Write(b.Tree, 100, Running))
	mark, record := Mark(b.Tree, layout.Guest{VMID: 100, Node: "n1", Kind: layout.QEMU}, nil), b.Tree.Path(holding.Path(100))
	must(t, os.MkdirAll(filepath.Dir(record), 0o755))
	must(t, os.WriteFile(record, holding.Record{Node: "n2", Kind: layout.QEMU, State: holding.Running}.Format(nil), 0o600))
	must(t, WriteOff(b.Tree, "n1", 100, mark))
	if text, err := os.ReadFile(b.Tree.Path(layout.PowerPath(100))); string(text) != "running\n" || err != nil {
		t.Errorf("got %q and %v, want the guest to keep running", text, err)
	}
}

func TestWriteOffOnlyWhatWasSeen(t *testing.T) {
	tree, g := pvefs.At(mounted.Node(t, "n1")), layout.Guest{VMID: 100, Node: "n1", Kind: layout.QEMU}
	must(t, tree.Save(g.Path(), []byte("name: vm\n")))
	for range 5 { // most pairs of writes share a second
		must(t, Write(tree, 100, Running))
		seen := Mark(tree, g, nil)
		must(t, Write(tree, 100, Running))
		must(t, WriteOff(tree, "n1", 100, seen))
		if !IsOn(tree, 100) {
			t.Fatal("WriteOff has undone a later write of the same word")
		}
	}
	must(t, WriteOff(tree, "n1", 100, Mark(tree, g, []byte("new text"))))
	if !IsOff(tree, 100) {
		t.Error("WriteOff has not written 'stopped' over the write that was seen")
	}
}

func TestMarksOfOlderRecordsStillHold(t *testing.T) {
	const present = "ab12 1700000000000000007/1700000005000000009"
	for stored, want := range map[string]bool{
		present: true,
		"ab12 1700000000000000000/1700000005000000000": true,
		"ab12 1700000000000000000/1700000004000000000": false,
		"ab12 1700000000000000007/1700000005000000008": false,
		"cd34 1700000000000000000/1700000005000000000": false,
		"": false,
	} {
		if got := MarkHolds(stored, present); got != want {
			t.Errorf("MarkHolds(%q): got %t, want %t", stored, got, want)
		}
	}
}
