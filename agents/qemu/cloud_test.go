package qemu

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/guest/power"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/prepare/cloudinit"
)

func TestCloudInitDriveIsMadeAtStartAndAnewWhileTheGuestRuns(t *testing.T) {
	n := newNode(t)
	drive := "ide2: " + n.image("vm-100-cloudinit.raw") + ",media=cdrom"
	base := append(small, drive, "name: web", "net0: virtio=BC:24:11:00:00:01", "ipconfig0: ip=10.0.0.5/24")
	holds := func(text string) bool { return strings.Contains(n.content("vm-100-cloudinit.raw"), text) }
	kept := func() string {
		if section := n.cloudSection(); section != "" {
			t.Errorf("the file has the section %q", section)
		}
		return n.cloudRecord()
	}
	n.conf(append(base, "ciuser: ann")...)
	n.power(power.Paused)
	n.begin()
	n.awaitStatus("guest", "paused")
	n.settled()
	if !holds("user: ann\n") || !holds("address: '10.0.0.5'") || !holds("CD001") {
		t.Error("the drive does not have the configuration")
	}
	if got := kept(); got != "map[ciuser:ann ipconfig0:ip=10.0.0.5/24 name:web]" {
		t.Errorf("the inventory has %q", got)
	}

	n.conf(append(base, "ciuser: bob", "nameserver: 1.1.1.1")...)
	n.awaitStatus("pending", "ciuser: the cloud-init drive is regenerated at the next start; nameserver: the cloud-init drive is regenerated at the next start")
	n.conf(append(base, "ciuser: bob", "nameserver: 1.1.1.1", "hotplug: cloudinit,disk")...)
	n.await("the new drive", func() bool { return holds("user: bob\n") && holds("'1.1.1.1'") })
	n.settled()
	if b := n.block("ide2"); b.Inserted == nil || b.TrayOpen {
		t.Errorf("the drive is %+v", b)
	}
	if got := kept(); got != "map[ciuser:bob ipconfig0:ip=10.0.0.5/24 name:web nameserver:1.1.1.1]" {
		t.Errorf("the inventory has %q", got)
	}
}

func TestADriveOfTheLastReleaseKeepsItsInstanceID(t *testing.T) {
	n := newNode(t)
	image := n.image("vm-100-cloudinit.raw")
	n.conf(append(small, "ide2: "+image+",media=cdrom", "name: web", "ciuser: 1st", "nameserver: 192.0.2.1", "searchdomain: example.org",
		"[special:cloudinit]", "ciuser: 1st", "name: web", "nameserver: 192.0.2.1", "searchdomain: example.org")...)
	d, err := cloudinit.Make(100, cmdline.Config{"name": "web", "ciuser": "1st", "nameserver": "192.0.2.1", "searchdomain": "example.org"},
		cloudinit.Node{DriveHas: func(string) bool { return true }})
	n.must(err)
	n.must(writeRaw(filepath.Join(n.images, "images/100/vm-100-cloudinit.raw"), d.Meta))
	n.power(power.Paused)
	n.begin()
	n.awaitStatus("guest", "paused")
	if got := n.content("vm-100-cloudinit.raw"); !strings.Contains(got, "user: \"1st\"\n") || !strings.Contains(got, string(d.Meta)) {
		t.Errorf("the new drive lacks the user or %q", d.Meta)
	}
	if section := n.cloudSection(); section != "" {
		t.Errorf("the start has left the section %q", section)
	}
}

func TestTheCloudInitSectionOfTheLastReleaseKeepsOnlyWhatWaitsOrAUserWrote(t *testing.T) {
	n := newNode(t)
	n.conf(append(small, "ide2: "+n.image("vm-100-cloudinit.raw")+",media=cdrom", "name: web", "ciuser: bob",
		"[special:cloudinit]", "ciuser: ann", "name: web", "serial1: socket")...)
	n.begin()
	n.await("the record in the inventory", func() bool { return n.cloudRecord() == "map[ciuser:ann name:web]" })
	if got, want := n.cloudSection(), "[special:cloudinit]\nciuser: ann\nserial1: socket\n"; got != want {
		t.Errorf("the stopped VM has the section %q, want %q", got, want)
	}
	n.power(power.Paused)
	n.awaitStatus("guest", "paused")
	if got, want := n.cloudSection(), "[special:cloudinit]\nserial1: socket\n"; got != want {
		t.Errorf("the started VM has the section %q, want %q", got, want)
	}
	n.await("the warning", func() bool {
		status, _ := os.ReadFile(n.tree.Path(".status/nodes/n1/qemu-server/100.conf")) // it may not exist yet
		return strings.Contains(string(status), "serial1: this line is in [special:cloudinit]")
	})
}

// cloudSection returns the file of VM 100 from its first section on.
func (n *node) cloudSection() string {
	content, err := os.ReadFile(n.tree.Path("nodes/n1/qemu-server/100.conf"))
	n.must(err)
	if _, rest, found := strings.Cut(string(content), "\n["); found {
		return "[" + rest
	}
	return ""
}

// cloudRecord returns what the inventory says of the cloud-init drive of VM 100.
func (n *node) cloudRecord() string {
	r, err := inventory.Load(n.tree, 100)
	n.must(err)
	return fmt.Sprint(r.CloudInit)
}
