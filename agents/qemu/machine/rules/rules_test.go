package rules

import (
	"errors"
	"strings"
	"testing"

	"etcpve/agents/guest/edit"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/datacenter"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

const before = `balloon: 512
boot: order=scsi0;net0
bootdisk: scsi0
ide2: local:100/vm-100-cloudinit.qcow2,media=cdrom
memory: 1024
net0: virtio=BC:24:11:00:00:01
scsi0: local:100/vm-100-disk-0.raw
tpmstate0: local:100/vm-100-disk-1.raw,version=v2.0
unused0: local:100/vm-100-disk-2.raw
`

// read makes parameters of "key value" lines.
func read(lines string) (edit.Change, error) {
	params := map[string]string{}
	for line := range strings.Lines(lines) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		params[key] = value
	}
	return Read(params)
}

func TestRefusals(t *testing.T) {
	const param = "400 Parameter verification failed.\n"
	for _, c := range []struct{ config, params, want string }{
		{"", "delete foo", param + "delete: unknown option 'foo'"},
		{"", "revert foo", param + "revert: unknown option 'foo'"},
		{"", "delete cores\ncores 1", param + "delete: you can't use '-cores' and -delete cores' at the same time"},
		{"", "delete cdrom\nide2 none", param + "delete: you can't use '-ide2' and -delete ide2' at the same time"},
		{"", "delete cores\nrevert cores", param + "revert: you can't use '-delete cores' and -revert cores' at the same time"},
		{before, "balloon 2048", "balloon value too large (must be smaller than assigned memory)"},
		{before, "memory 256", "balloon value too large (must be smaller than assigned memory)"},
		{before, "memory 256\nballoon 0", ""},
		{before, "boot order=scsi0;scsi7", "invalid bootorder: device 'scsi7' does not exist"},
		{before, "boot order=scsi0;scsi7\nscsi7 local:1", ""},
		{before, "boot order=scsi0\ndelete scsi0", "invalid bootorder: device 'scsi0' does not exist"},
		{before, "boot cdn", ""},
		{before, "ide0 local:cloudinit", "ide0 - cloud-init drive is already attached at 'ide2'"},
		{before, "ide0 local:cloudinit\ndelete ide2", ""},
		{before, "ide2 local:cloudinit", ""},
		{before, "scsi1 local:iso/a.iso", param + "scsi1: explicit 'media=cdrom' is required for iso images"},
		{before, "scsi1 local:iso/a.iso,media=cdrom", ""},
		{before, "ide0 local:iso/a.img,media=disk,snapshot=1", ""},
		{before, "cdrom local:iso/a.iso", ""},
		{before, "tpmstate0 local:100/vm-100-disk-1.raw,version=v1.2", "cannot change TPM state version after creation"},
		{before, "delete scsi0", ""},
		{before + "protection: 1\n", "delete scsi0", "can't remove drive 'scsi0' - protection mode enabled"},
		{before + "protection: 1\n", "delete unused0", "can't remove unused disk 'local:100/vm-100-disk-2.raw' - protection mode enabled"},
		{before + "protection: 1\n", "delete scsi5\nmemory 2048", ""},
	} {
		ch, err := read(c.params)
		if err == nil {
			config, _ := guest.Parse(layout.QEMU, 100, c.config)
			err = ch.Check(config)
		}
		if err == nil {
			err = errors.New("")
		}
		if err.Error() != c.want {
			t.Errorf("%q: %q, want %q", c.params, err, c.want)
		}
	}
}

func TestApply(t *testing.T) {
	for _, c := range []struct{ params, want, warning string }{
		{"delete scsi0", "boot: order=net0\nbootdisk: scsi0\n", ""},
		{"delete scsi0,net0", "boot:  \nbootdisk: scsi0\n", ""},
		{"delete scsi0,net0\nide0 none,media=cdrom", "boot:  \nbootdisk: scsi0\n", ""},
		{"delete scsi0\nide0 none,media=cdrom", "boot: order=net0;ide0\n", ""},
		{"ide0 none,media=cdrom", "boot: order=scsi0;net0;ide0\nbootdisk: scsi0\n", ""},
		{"cdrom none", "boot: order=scsi0;net0;ide2\nbootdisk: scsi0\nide2: none,media=cdrom\n", ""},
		{"ide0 none,media=cdrom\nboot order=net0", "boot: order=net0\n", ""},
		{"scsi1 local:1", "boot: order=scsi0;net0\nbootdisk: scsi0\n", ""},
		{"delete boot", "bootdisk: scsi0\n", ""},
		{"delete cores", "boot: order=scsi0;net0\nbootdisk: scsi0\n", "cannot delete 'cores' - not set in current configuration!"},
		{"tags b;A;a", "tags: a;b\n", ""},
	} {
		ch, err := read(c.params)
		if err != nil {
			t.Fatal(err)
		}
		ch.Complete(datacenter.Config{})
		config, _ := guest.Parse(layout.QEMU, 100, before)
		warnings, err := ch.Apply(config, func(string, string) error { return nil })
		if err != nil || strings.Join(warnings, "\n") != c.warning {
			t.Errorf("%q: %v %q", c.params, err, warnings)
		}
		if !strings.Contains(config.Text(), c.want) {
			t.Errorf("%q: %q lacks %q", c.params, config.Text(), c.want)
		}
	}
}

func TestTagsAreAsTheClusterWantsThem(t *testing.T) {
	for text, want := range map[string]string{
		"":                                "a;b",
		"tag-style: ordering=config\n":    "b;a",
		"tag-style: case-sensitive=1\n":   "A;a;b",
		"tag-style: shape=full,nonsense=": "a;b",
	} {
		ch, err := read("tags b;A;a;b")
		if ch.Complete(datacenter.Parse(text)); err != nil || ch.Set.Get("tags") != want {
			t.Errorf("%q: %q, want %q", text, ch.Set.Get("tags"), want)
		}
	}
}

// TestTakeBack returns what waits to what the running VM has.
func TestTakeBack(t *testing.T) {
	said := reconcile.ParseDocument("state: pending\ncurrent: cores: 1\npending: cores: needs restart\npending: sata1: needs restart\npending: power: waits\n")
	ch, err := read("revert cores,sata1,memory")
	if err != nil {
		t.Fatal(err)
	}
	if err := ch.TakeBack(edit.Waiting(said), nil); err != nil {
		t.Fatal(err)
	}
	config, _ := guest.Parse(layout.QEMU, 100, "cores: 2\nmemory: 64\nsata1: none,media=cdrom\n[PENDING]\nmemory: 128\n")
	if _, err := ch.Apply(config, func(string, string) error { return nil }); err != nil || config.Text() != "cores: 1\nmemory: 64\n" {
		t.Errorf("%v %q", err, config.Text())
	}
}

func TestAPasswordIsTakenBackFromTheDriveOrNotAtAll(t *testing.T) {
	waiting := map[string]string{"cipassword": edit.HiddenPassword}
	for _, onDrive := range []string{"$5$old", ""} {
		ch, err := read("revert cipassword")
		if err != nil {
			t.Fatal(err)
		}
		err = ch.TakeBack(waiting, func() (map[string]string, error) { return map[string]string{"cipassword": onDrive}, nil })
		if got := ch.Set.Get("cipassword"); got != onDrive || len(ch.Delete) > 0 || (err != nil) != (onDrive == "") {
			t.Errorf("with %q on the drive: sets %q, deletes %v, error %v", onDrive, got, ch.Delete, err)
		}
	}
}

func TestAStateThatIsGivenUpAwakes(t *testing.T) {
	config, _ := guest.Parse(layout.QEMU, 100, "lock: suspended\nmemory: 64\nrunningmachine: pc-i440fx-7.2+pve0\nvmstate: local:100/vm-100-state-suspend-2026-12-17.raw\n")
	ch, err := read("delete vmstate")
	if err != nil || !Awakes(&ch, config) {
		t.Fatal(err)
	}
	if _, err := ch.Apply(config, func(string, string) error { return nil }); err != nil || config.Text() != "memory: 64\n" {
		t.Errorf("%v %q", err, config.Text())
	}
	if other, _ := read("delete memory"); Awakes(&other, config) {
		t.Error("another setting awakes it")
	}
}
