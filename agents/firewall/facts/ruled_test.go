package facts

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestAGuestIsReadOnceItHasRules(t *testing.T) {
	r := &Reader{Tree: t.TempDir(), Node: "n1", Ruled: true}
	const nic, rules = ": virtio=BC:24:11:00:00:01,bridge=vmbr0,firewall=1\n", "[OPTIONS]\nenable: 1\n"
	for _, step := range []struct{ path, content, want string }{
		{"nodes/n1/qemu-server/100.conf", "net0" + nic, ""},
		{"firewall/100.fw", rules, "100:1 "},
		{"firewall/101.fw", rules, "100:1 "}, // before its guest
		{"nodes/n1/qemu-server/101.conf", "net0" + nic, "100:1 101:1 "},
		{"nodes/n1/qemu-server/100.conf", "net0" + nic + "net1" + nic, "100:2 101:1 "},
		{"nodes/n1/qemu-server/102.conf", "net0" + nic, "100:2 101:1 "},
	} {
		name := filepath.Join(r.Tree, step.path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(step.content), 0o600)); err != nil {
			t.Fatal(err)
		}
		r.Changed(step.path)
		f, err := r.Again()
		got := ""
		for _, g := range f.Guests {
			got += fmt.Sprintf("%d:%d ", g.VMID, len(g.NICs))
		}
		if err != nil || got != step.want {
			t.Errorf("after %s: %q, want %q (%v)", step.path, got, step.want, err)
		}
	}
}
