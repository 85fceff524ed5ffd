package backuptext

import (
	"fmt"
	"strings"
	"testing"

	"etcpve/cfs/format"
	"etcpve/cfs/layout"
)

func restoreWith(kind layout.Kind, option string) Restore {
	return Restore{Kind: kind, VMID: 100, IsForUser: true, Options: map[string]string{option: "1"}, Override: func(key string) string { return "--" + key }}
}

func TestInvalidSettings(t *testing.T) {
	for _, c := range []struct {
		kind         layout.Kind
		line, option string // without an option, the line becomes a comment
	}{
		{layout.QEMU, "name: my_vm", ""},
		{layout.QEMU, "ostype: amiga", ""},
		{layout.QEMU, "from-the-future: 1", ""},
		{layout.QEMU, "qmdump#map:scsi1:drive-scsi1:other::", ""},
		{layout.QEMU, "scsi0: local:100/a.raw,cache=fast", "scsi0"},
		{layout.QEMU, "scsi0 local:100/a.raw", "scsi0"},
		{layout.QEMU, "efidisk0: local:100/a.raw,efitype=9m", "efidisk0"},
		{layout.QEMU, "net1: virtio,tag=9999", "net1"},
		{layout.LXC, "hostname: my_app", ""},
		{layout.LXC, "lxc.rootfs: /", ""},
		{layout.LXC, "rootfs: local:100/a.raw,size=big", "rootfs"},
		{layout.LXC, "mp0: local:100/a.raw", "mp0"},
		{layout.LXC, "net0: name=eth0,ip=nowhere", "net0"},
		{layout.LXC, "unprivileged: maybe", "unprivileged"},
		{layout.LXC, "lxc.idmap: g 0 100000 65536\nlxc.idmap: u 0 many", "unprivileged"},
	} {
		config := "memory: 64\n" + c.line + "\n"
		f, err := restoreWith(c.kind, "start").Check(config, "")
		if c.option == "" {
			if want := "memory: 64\n# not restored - " + c.line + "\n"; err != nil || f.Config != want || len(f.Warnings) != 1 || f.Lock != "" {
				t.Errorf("%s: got %+v and %v, want a comment and one warning", c.line, f, err)
			}
			continue
		}
		if got := fmt.Sprint(err); !strings.Contains(got, "line 2") || !strings.HasSuffix(got, "--"+c.option) {
			t.Errorf("%s: got the error %s, want its line and --%s", c.line, got, c.option)
		}
		if f, err := restoreWith(c.kind, c.option).Check(config, ""); err != nil || strings.Contains(f.Config, "\n"+c.line[:4]) {
			t.Errorf("%s with --%s: got %q and %v, want the line gone", c.line, c.option, f.Config, err)
		}
	}
}

func TestAFirewallThatLosesALineLocksItsGuest(t *testing.T) {
	const valid = "[OPTIONS]\r\nenable: 1\n[RULES]\nIN DROP -p tcp -dport 23\n"
	for _, invalid := range []string{"", "IN ACCEPT -source 192.168.1.5/24\n", "[RULES\nIN ACCEPT\n", "IN\x00ACCEPT\n"} {
		f, err := restoreWith(layout.QEMU, "start").Check("", valid+invalid)
		refused, _ := format.Check(layout.FirewallPath(100), []byte(f.Firewall))
		if err != nil || refused != nil || !strings.HasPrefix(f.Firewall, valid) || strings.Contains(f.Firewall, "\nIN ACCEPT") || (f.Lock == "") != (invalid == "") {
			t.Errorf("%q: got %+v, %v and %v; want only the valid lines in effect, and a lock if there were others", invalid, f, err, refused)
		}
	}
}

func TestARuleWithAnUnknownMacroIsReported(t *testing.T) {
	f, err := restoreWith(layout.LXC, "start").Check("", "[RULES]\nIN HTTPs2(ACCEPT)\n")
	if err != nil || len(f.Warnings) == 0 || !strings.Contains(f.Warnings[0], "100.fw:2") || !strings.Contains(f.Warnings[0], "HTTPs2") {
		t.Errorf("got %+v and %v, want a warning that names the line and the macro", f, err)
	}
}

func TestOnlyRootRestoresUnknownPartsAndValues(t *testing.T) {
	const config = "meta: ctime=1,future=1\nnet0: virtio,future=1\nostype: win12\n"
	r := restoreWith(layout.QEMU, "start")
	if f, err := r.Check(config, ""); err != nil || f.Config != "meta: ctime=1,future=1\nnet0: virtio\n# not restored - ostype: win12\n" || len(f.Warnings) != 2 {
		t.Errorf("for a user: got %+v and %v", f, err)
	}
	r.IsForUser = false
	if f, err := r.Check(config, ""); err != nil || f.Config != config || len(f.Warnings) != 2 {
		t.Errorf("for root: got %+v and %v, want all lines and two warnings", f, err)
	}
	r.Kind = layout.LXC
	for _, line := range []string{"unprivileged: maybe", "mp0: local:100/a.raw", "rootfs: local:100/a.raw,size=big"} {
		if _, err := r.Check(line+"\n", ""); !strings.Contains(fmt.Sprint(err), "override it") {
			t.Errorf("%s: got %v, want a refusal: the files cannot be unpacked without this line", line, err)
		}
	}
}
