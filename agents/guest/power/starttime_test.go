package power

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

func TestALargeVMGetsMoreTimeToStart(t *testing.T) {
	tree, g := pvefs.At(t.TempDir()), layout.Guest{VMID: 100, Node: "n1", Kind: layout.QEMU}
	path := tree.Path(g.Path())
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	for config, seconds := range map[string]time.Duration{
		"": 90, "memory: x": 90, "memory: 4096\nhostpci0: 01:00": 90, "memory: 524288": 512, "memory: current=65536\nhostpci0: 01:00": 256,
		"hugepages: 2": 150, "vmstate: local:100/vm-100-state.raw": 300,
	} {
		if err := os.WriteFile(path, []byte(config+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		if got := StartTimeoutOf(tree, g); got != seconds*time.Second {
			t.Errorf("%q: got %s, want %d s", config, got, seconds)
		}
	}
}
