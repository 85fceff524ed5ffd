package trial

import (
	"slices"
	"testing"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

func TestATriedContainerHasNothingOfOthers(t *testing.T) {
	c, _ := guest.Parse(layout.LXC, 100, `dev0: /dev/ttyS0
hostname: box
memory: 4096
mp0: /srv/media,mp=/media
net0: name=eth0,bridge=vmbr0
onboot: 1
rootfs: local:100/vm-100-disk-0.raw
lxc.init.cwd: /srv
lxc.mount.entry: /srv srv none bind 0 0
`)
	left := Seal(c, 1024)
	if want := []string{"dev0: /dev/ttyS0", "net0: name=eth0,bridge=vmbr0", "mp0: /srv/media,mp=/media", "lxc.mount.entry: /srv srv none bind 0 0"}; !slices.Equal(left, want) {
		t.Errorf("left out: %q", left)
	}
	if got, want := c.Text(), "hostname: box\nmemory: 1024\nrootfs: local:100/vm-100-disk-0.raw\nlxc.init.cwd: /srv\n"; got != want {
		t.Errorf("%s", got)
	}
}
