package methods

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"

	"etcpve/agents/guest/guestkit"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/view"
)

// devicePath matches a device in a line of a guest's configuration.
var devicePath = lazyregexp.New(`/dev/[^,\s]+`)

// passedDevices returns the guests of this node, such as "VM 100", by the devices that their files name. QEMU
// does not open a disk exclusively, and a stopped guest does not open it at all, so the kernel cannot tell.
func (d domain) passedDevices() (map[string]string, error) {
	guests, err := guestkit.All(d.Tree)
	byDevice := map[string]string{}
	for _, g := range guests {
		if g.Node != d.Node {
			continue
		}
		text, err := view.Of(d.Tree).Text(g.Path())
		if err != nil {
			return nil, err
		}
		for line := range strings.Lines(text) {
			for _, path := range devicePath.FindAllString(line, -1) {
				if device, err := filepath.EvalSymlinks(path); err == nil && !strings.HasPrefix(line, "#") {
					byDevice[device] = fmt.Sprint(guestkit.Noun(g.Kind), " ", g.VMID)
				}
			}
		}
	}
	return byDevice, err
}

// noteGuest marks a disk that a guest has in whole or in part, and the partitions that it has.
func (b *block) noteGuest(byDevice map[string]string) {
	b.guest = byDevice[b.Path]
	for i, part := range b.Children {
		b.Children[i].guest = cmp.Or(byDevice[b.Path], byDevice[part.Path])
		b.guest = cmp.Or(b.guest, byDevice[part.Path])
	}
}
