package trash

import (
	"testing"

	"etcpve/cfs/layout"
)

func TestTheSameGuestIsToldFromANewOne(t *testing.T) {
	const (
		uuid    = "smbios1: uuid=5b6f3c1e-0000-4000-8000-000000000001\n"
		other   = "smbios1: uuid=5b6f3c1e-0000-4000-8000-000000000002\n"
		disk    = "scsi0: sh:100/vm-100-disk-0.raw\n"
		nic     = "net0: virtio=BC:24:11:00:00:01\n"
		shared  = "scsi1: sh:200/vm-200-disk-0.raw\n"
		request = "name: web\nscsi0: sh:8\nnet0: virtio\n"
		made    = "name: web\n" + disk + nic
	)
	later, atOnce := Rewrite{ByRoot: true}, Rewrite{ByRoot: true, AtOnce: true}
	for _, c := range []struct {
		what     string
		how      Rewrite
		old, new string
		want     bool
	}{
		{"the same text", Rewrite{}, made, made, true},
		{"its volume", later, made, disk, true},
		{"its UUID", later, uuid + disk, uuid, true},
		{"its address", later, made, nic, true},
		{"its address, by a user", Rewrite{}, made, nic, false},
		{"its volume and another UUID", atOnce, uuid + disk, other + disk, false},
		{"another guest's volume", later, "name: a\n" + shared, "name: b\n" + shared, false},
		{"the file that it was made from", later, made, request, true},
		{"that file after a destroy", Rewrite{ByRoot: true, AtOnce: true, Destroyed: true}, made, request, false},
		{"that file changed, at once", atOnce, made, request + "cores: 2\n", true},
		{"that file changed, later", later, made, request + "cores: 2\n", false},
		{"another name at once", atOnce, made, "name: db\nscsi0: sh:8\n", false},
		{"another name by git", Rewrite{AtOnce: true, SameProcess: true}, made, "name: db\nscsi0: sh:8\n", true},
		{"no disk any more", atOnce, made, "name: web\n", false},
		{"a task's placeholder", Rewrite{AtOnce: true, SameProcess: true}, "memory: 32\n", "lock: create\n", false},
	} {
		r := c.how
		r.Kind, r.VMID, r.Old, r.New = layout.QEMU, 100, c.old, c.new
		if got := r.IsSameGuest(); got != c.want {
			t.Errorf("%s: same guest is %v, want %v", c.what, got, c.want)
		}
	}
}

func TestVolumesAreNamedAfterTheirOwner(t *testing.T) {
	for volume, want := range map[string]uint32{
		"sh:100/data.raw": 100, "lvm:vm-100-disk-0": 100, "zfs:basevol-9-disk-0/subvol-100-disk-0": 100, "sh:9/base-9-disk-0.qcow2/100/vm-100-disk-0.qcow2": 100,
		"sh:iso/a.iso": 0, "/dev/vg/vm-100-disk-0": 0, "sh:8": 0,
	} {
		if got := OwnerOf(volume); got != want {
			t.Errorf("%s: owner %d, want %d", volume, got, want)
		}
	}
}
