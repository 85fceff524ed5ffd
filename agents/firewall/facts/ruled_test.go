package facts

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/cfs/layout/pvefs"
)

func TestAGuestIsReadOnceItHasRules(t *testing.T) {
	r := &Reader{Tree: pvefs.At(t.TempDir()), Node: "n1", Ruled: true}
	const nic, rules = ": virtio=BC:24:11:00:00:01,bridge=vmbr0,firewall=1\n", "[OPTIONS]\nenable: 1\n"
	for _, step := range []struct{ path, content, want string }{
		{"nodes/n1/qemu-server/100.conf", "net0" + nic, ""},
		{"firewall/100.fw", rules, "100:1 "},
		{"firewall/101.fw", rules, "100:1 "}, // before its guest
		{"nodes/n1/qemu-server/101.conf", "net0" + nic, "100:1 101:1 "},
		{"nodes/n1/qemu-server/100.conf", "net0" + nic + "net1" + nic, "100:2 101:1 "},
		{"nodes/n1/qemu-server/102.conf", "net0" + nic, "100:2 101:1 "},
	} {
		name := r.Tree.Path(step.path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(step.content), 0o600)); err != nil {
			t.Fatal(err)
		}
		f, err := r.Read()
		got := ""
		for _, g := range f.Guests {
			got += fmt.Sprintf("%d:%d ", g.VMID, len(g.NICs))
		}
		if err != nil || got != step.want {
			t.Errorf("after %s: %q, want %q (%v)", step.path, got, step.want, err)
		}
	}
}

func TestANICHasItsRulesForAsLongAsItIsPlugged(t *testing.T) {
	var links string
	r := &Reader{Tree: pvefs.At(t.TempDir()), Node: "n1", Ruled: true, Interfaces: func() (all []net.Interface, _ error) {
		for name := range strings.FieldsSeq(links) {
			all = append(all, net.Interface{Name: name})
		}
		return all, nil
	}}
	write := func(path, content string) {
		name := r.Tree.Path(path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(content), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	write("firewall/100.fw", "")
	write("firewall/99.fw", "")
	const nic, known = "net0: virtio=BC:24:11:00:00:01,bridge=vmbr0", "tap100i0 BC:24:11:00:00:01;"
	for _, step := range []struct{ what, config, links, want string }{
		{"configured", nic + ",firewall=1\n", "", known},
		{"removed from the file", "", "fwbr100i0 tap100i0", known},
		{"and later", "name: x\n", "fwbr100i0 tap100i0 fwbr101i0 tap101i0", known},
		{"given up", "", "fwbr100i0", ""},
		{"never read", "", "fwbr100i1 tap100i1 tap100i2 fwbr99i0 veth99i0", "veth99i0 ;tap100i1 ;"},
		{"without the firewall", nic + "\n", "fwbr100i0 tap100i0", ""},
		{"pending, which agents plug", "[PENDING]\n" + nic + ",firewall=1\n", "", known},
		{"its removal is pending", nic + ",firewall=1\n[PENDING]\ndelete: net0\n", "", known},
	} {
		write("nodes/n1/qemu-server/100.conf", step.config)
		links = step.links
		f, err := r.Read()
		got := ""
		for _, g := range f.Guests {
			for _, n := range g.NICs {
				if n.Firewall {
					got += g.Port(n) + " " + n.MAC + ";"
				}
			}
		}
		if err != nil || got != step.want {
			t.Errorf("%s: %q, want %q (%v)", step.what, got, step.want, err)
		}
	}
}

func TestAPendingChangeOfANICDoesNotReachItsRules(t *testing.T) {
	const old, changed, filtered = "virtio=BC:24:11:00:00:01,bridge=vmbr0", "e1000=BC:24:11:00:00:02,bridge=vmbr0", ",firewall=1"
	var running map[string]string
	l := newTree(t)
	l.Running = func(uint32) map[string]string { return running }
	l.Interfaces = func() ([]net.Interface, error) { return []net.Interface{{Name: "tap100i0"}}, nil }
	l.write("firewall/100.fw", "[OPTIONS]\nenable: 1\n")
	for _, step := range []struct{ what, running, configured, want string }{
		{"unchanged", old + filtered, old + filtered, "01 filtered true, waiting false, []"},
		{"another MAC address", old + filtered, changed + filtered, "01 filtered true, waiting true, []"},
		{"the NIC was replaced", changed + filtered, changed + filtered, "02 filtered true, waiting false, []"},
		{"firewall=0", old + filtered, changed, "01 filtered true, waiting true, []"},
		{"firewall=1", old, changed + filtered, "01 filtered true, waiting true, [{100 0}]"},
		{"never filtered", old, changed, "02 filtered false, waiting false, []"},
		{"stopped", "", changed + filtered, "02 filtered true, waiting false, []"},
	} {
		running = map[string]string{"net0": step.running}
		l.write("nodes/n1/qemu-server/100.conf", "net0: "+step.configured+"\n")
		f := l.read()
		n := f.Guests[0].NICs[0]
		if got := fmt.Sprintf("%s filtered %t, waiting %t, %v", n.MAC[15:], n.Firewall, f.Waiting, f.Unfiltered); got != step.want {
			t.Errorf("%s: %s, want %s", step.what, got, step.want)
		}
	}
}
