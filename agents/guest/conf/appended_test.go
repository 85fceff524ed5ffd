package conf

import (
	"strings"
	"testing"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

func TestALineAppendedToASnapshotGetsAWarning(t *testing.T) {
	const snapshot = "\n[old]\nmemory: 64\nsnaptime: 1\n"
	const warning = ": lxc.tty.max: appended to snapshot 'old', where it does not change the guest; move the line above the first [section]"
	var a Appends
	for _, step := range []struct{ name, text, want string }{
		{"no snapshot", "memory: 64\n", ""},
		{"a snapshot is made", "memory: 64\n" + snapshot, ""},
		{"a line is appended", "memory: 64\n" + snapshot + "lxc.tty.max: 1\n", "101.conf:6" + warning},
		{"another edit", "cores: 1\nmemory: 64\n" + snapshot + "lxc.tty.max: 1\n", "101.conf:7" + warning},
		{"the line is moved", "memory: 64\nlxc.tty.max: 1\n" + snapshot, ""},
		{"a second snapshot", "memory: 64\nlxc.tty.max: 1\n" + snapshot + "\n[new]\nmemory: 64\n", ""},
	} {
		c, _ := guest.Parse(layout.LXC, 101, step.text)
		if got := strings.Join(a.Warnings(101, "101.conf", []byte(step.text), c), "\n"); got != step.want {
			t.Errorf("%s: got %q, want %q", step.name, got, step.want)
		}
		a.Note(101, []byte(step.text), c)
	}
}

func TestALineAppendedToTheCloudInitSectionGetsAWarning(t *testing.T) {
	const started = "ciuser: joe\nide2: local:100/vm-100-cloudinit.qcow2,media=cdrom\nname: web\n\n[special:cloudinit]\nciuser: joe\n"
	var a Appends
	for _, step := range []struct{ name, text, want string }{
		{"the VM has started", started, ""},
		{"the agent notes another value", started + "name: web\n", ""},
		{"a line is appended", started + "name: web\ncores: 4\n",
			"100.conf:8: cores: appended to section [special:cloudinit], where it does not change the guest; move the line above the first [section]"},
		{"the line is moved", "cores: 4\n" + started, ""},
	} {
		c, _ := guest.Parse(layout.QEMU, 100, step.text)
		if got := strings.Join(a.Warnings(100, "100.conf", []byte(step.text), c), "\n"); got != step.want {
			t.Errorf("%s: got %q, want %q", step.name, got, step.want)
		}
		a.Note(100, []byte(step.text), c)
	}
}
