package drives

import (
	"testing"

	"etcpve/agents/guest/replica"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/section"
	"etcpve/cfs/layout"
)

var storages = section.ParseDocument("dir: own\n\tpath /own\n\nnfs: nas\n\tserver nas\n\texport /vms\n", "")

const live, copied = "own:100/vm-100-disk-0.raw", "own:100/vm-100-disk-1.raw"

func newCopy() replica.Copy {
	return replica.Copy{Time: 1, Disks: map[string]replica.Disk{"scsi0": {Volume: copied, Source: live, Line: copied + ",cache=unsafe,size=1G"}}}
}

func TestATakeoverKeepsThePresentOptionsOfADrive(t *testing.T) {
	c := guest.New(layout.QEMU, 100)
	c.Main.Set("scsi0", live+",backup=0,size=2G")
	UseCopy(c, newCopy(), storages)
	if got, want := c.Main.Get("scsi0"), copied+",backup=0,size=1G"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSavedMemoryIsNotResumedWithOlderDisks(t *testing.T) {
	const state = "nas:100/vm-100-state-suspend.raw"
	for isInSync, key := range map[bool]string{true: "vmstate", false: "unused0"} {
		c, own := guest.New(layout.QEMU, 100), newCopy()
		c.Main.Set("scsi0", live)
		c.Main.Set("vmstate", state)
		own.InSync = isInSync
		if UseCopy(c, own, storages); c.Main.Get(key) != state || c.Main.Has("vmstate") != isInSync {
			t.Errorf("in sync %t: vmstate is %q and unused0 is %q, want the memory only in %s", isInSync, c.Main.Get("vmstate"), c.Main.Get("unused0"), key)
		}
	}
}

func TestACopyInSyncLacksADriveThatHasAnotherKey(t *testing.T) {
	for key, want := range map[string]string{"scsi0": "", "virtio0": "virtio0", "unused0": "unused0"} {
		c := guest.New(layout.QEMU, 100)
		c.Main.Set(key, live)
		if got := Uncopied(c, storages, newCopy()); got != want {
			t.Errorf("as %s: got %q, want %q", key, got, want)
		}
	}
}
