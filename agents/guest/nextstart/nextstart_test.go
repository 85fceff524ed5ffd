package nextstart

import (
	"slices"
	"strings"
	"testing"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

var spell = strings.NewReplacer("; ", "\n", "DISK1", "local:100/vm-100-disk-1.raw", "DISK2", "local:100/vm-100-disk-2.raw", "DISK3", "local:100/vm-100-disk-3.raw",
	"MAC1", "BC:24:11:00:00:0A", "MAC2", "BC:24:11:00:00:0B", "ISO", "local:iso/a.iso,media=cdrom").Replace

// parse reads lines that are separated by semicolons, and returns the settings of the next start too.
func parse(kind layout.Kind, lines string) (*guest.Config, map[string]string) {
	c, _ := guest.Parse(kind, 100, spell(lines)+"\n")
	next, settings := c.NextStart(), map[string]string{}
	for _, key := range next.Keys() {
		settings[key] = next.Get(key)
	}
	for _, raw := range next.Raw {
		settings["lxc"] += raw.Key + ": " + raw.Value + "\n"
	}
	return c, settings
}

func TestHold(t *testing.T) {
	const vm, ct = layout.QEMU, layout.LXC
	for name, c := range map[string]struct {
		kind                    layout.Kind
		inEffect, file, leaving string
		want                    string
	}{
		"another bus":             {vm, "scsi0: DISK1; boot: order=scsi0", "sata0: file=DISK1,ssd=1; boot: order=sata0; cores: 2", "", "boot sata0 scsi0"},
		"another boot order":      {vm, "scsi0: DISK1; scsi1: DISK2; boot: order=net0", "scsi0: DISK1; scsi2: DISK2; boot: order=scsi0", "", "scsi1 scsi2"},
		"a chain":                 {vm, "scsi1: DISK1; scsi3: DISK2; scsi4: DISK3", "scsi0: DISK1; scsi1: DISK2", "", "scsi0 scsi1 scsi3"},
		"swapped addresses":       {vm, "net0: virtio=MAC1; net1: virtio=MAC2", "net0: virtio=MAC2; net1: virtio=MAC1", "", "net0 net1"},
		"a respelled address":     {vm, "net0: virtio=MAC1", "net1: model=e1000,macaddr=bc:24:11:00:00:0a", "", "net0 net1"},
		"an unknown key":          {vm, "net0: virtio=MAC1; scsi0: DISK1", "nte0: virtio=bc-24-11-00-00-0a;  scis0: DISK1", "", "net0 scsi0"},
		"a volume by its path":    {vm, "scsi0: tank:vm-100-disk-0; scsi1: /dev/pve/vm-100-disk-1", "sata0: /dev/zvol/tank/vm-100-disk-0; sata1: thin:vm-100-disk-1", "", "sata0 sata1 scsi0 scsi1"},
		"a longer name":           {vm, "scsi0: /dev/sdb", "scis0: /dev/sdb1", "", ""},
		"a key in upper case":     {vm, "scsi0: DISK1", "SCSI0: DISK1,iops=5", "", ""},
		"what does not count":     {vm, "scsi0: DISK1", "#scsi0: DISK1; description: DISK1; unused0: DISK1; [old]; scsi1: DISK1; scis0: DISK1", "", ""},
		"the pending section":     {vm, "scsi0: DISK1", "[PENDING]; scsi1: DISK1", "", "scsi0 scsi1"},
		"args":                    {vm, "scsi0: /dev/sdb", "args: -drive file=/dev/sdb", "", "scsi0"},
		"a second key":            {vm, "scsi0: DISK1", "scsi0: DISK1; scsi1: DISK1", "", "scsi1"},
		"one of two is removed":   {vm, "net0: virtio=MAC1; net1: virtio=MAC1", "net1: virtio=MAC1", "", ""},
		"the same key":            {vm, "scsi0: DISK1; net0: virtio=MAC1", "scsi0: DISK2; net0: e1000=MAC1", "", ""},
		"a CD image":              {vm, "scsi1: ISO", "scsi2: ISO", "", ""},
		"a cloud-init drive":      {vm, "scsi1: local:100/vm-100-cloudinit.qcow2,media=cdrom", "ide2: local:cloudinit", "", "ide2 scsi1"},
		"a request for that disk": {vm, "scsi0: DISK1,size=1G", "sata0: local:1", "", "sata0 scsi0"},
		"a request for another":   {vm, "scsi0: DISK1,size=1G", "sata1: local:2", "", ""},
		"a USB device":            {vm, "usb0: host=1-2; usb1: spice", "usb2: 1-2; usb3: spice", "", "usb0 usb2"},
		"an unplug has begun":     {vm, "virtio1: DISK1", "scsi1: DISK1", "virtio1", "scsi1"},

		"a bind mount":         {ct, "mp1: /a,mp=/x", "mp0: /a/,mp=/y", "", "mp0 mp1"},
		"a second bind mount":  {ct, "mp0: /a,mp=/x", "mp0: /a,mp=/x; mp1: /a,mp=/y", "", ""},
		"a replaced mount":     {ct, "mp1: /a,mp=/x", "mp0: /b,mp=/x", "", ""},
		"a mistyped chain":     {ct, "mp1: /a,mp=/x; mp3: /b,mp=/y", "mp0: /a,mp=/x; mp1: /bb,mp=/y", "", "mp0 mp1 mp3"},
		"a path with a blank":  {ct, "mp0: /a b,mp=/x", "pm0: /a b,mp=/x", "", "mp0"},
		"a device":             {ct, "dev1: /dev/fuse", "dev0: path=/dev/fuse,mode=0666", "", "dev0 dev1"},
		"a raw mount":          {ct, "mp0: /a,mp=/x", "lxc.mount.entry: /a x none bind", "", "mp0"},
		"an earlier raw mount": {ct, "mp0: /a,mp=/x; lxc.mount.entry: /a y none bind", "lxc.mount.entry: /a y none bind", "", ""},
		"a card":               {ct, "net1: name=eth0,hwaddr=MAC1", "net0: name=eth0,hwaddr=MAC1", "", "net0 net1"},
	} {
		started, inEffect := parse(c.kind, c.inEffect)
		file, wanted := parse(c.kind, c.file)
		recorded := inventory.Summarize(started)
		record := inventory.Record{Volumes: recorded.Volumes, Drives: recorded.Drives}
		settings, pending := Hold(Guest{
			Kind: c.kind, InEffect: inEffect, Wanted: wanted, File: file, Text: []byte(spell(c.file)), Record: record,
			IsLeaving: func(key string) bool { return key == c.leaving },
		})
		var held []string
		for _, p := range pending {
			held, wanted[p.Key] = append(held, p.Key), inEffect[p.Key]
		}
		if got := strings.Join(held, " "); got != c.want {
			t.Errorf("%s: pending are %v, want %q", name, pending, c.want)
		}
		for key, value := range wanted {
			if settings[key] != value {
				t.Errorf("%s: %s is to be %q, want %q", name, key, settings[key], value)
			}
		}
	}
}

func TestWithWholeMoves(t *testing.T) {
	file, _ := parse(layout.QEMU, "scsi0: DISK1; scsi1: DISK2; sata0: DISK3; boot: order=sata0; cores: 2")
	_, waiting := parse(layout.QEMU, "scsi1: DISK1; scsi3: DISK2; scsi5: DISK3; boot: order=scsi5; cores: 1")
	waiting["scsi0"], waiting["sata0"] = "", ""
	for key, want := range map[string]string{"scsi0": "scsi0 scsi1 scsi3", "scsi3": "scsi0 scsi1 scsi3", "sata0": "boot sata0 scsi5", "cores": "cores", "name": "name"} {
		if got := strings.Join(slices.Sorted(slices.Values(WithWholeMoves(file, []string{key}, waiting))), " "); got != want {
			t.Errorf("%s: got %q, want %q", key, got, want)
		}
	}
}
