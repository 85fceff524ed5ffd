package unsafedefault

import (
	"errors"
	"io/fs"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// readGuest returns a guest that was listed, also if it has moved since. One that was deleted has no settings.
// A missing profile is no error: one broken guest must not keep the safe defaults from all others.
func readGuest(v *view.View, listed layout.Guest) (layout.Guest, *guest.Config, error) {
	c, _, err := v.Guest(listed)
	if c != nil {
		return listed, c, nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return listed, nil, err
	}
	moved, exists, err := v.Locate(listed.VMID)
	if err != nil {
		return listed, nil, err
	}
	if !exists || moved == listed {
		return listed, guest.New(listed.Kind, listed.VMID), nil
	}
	return readGuest(v, moved)
}

// toolOf returns the command that changes a guest.
func toolOf(g layout.Guest) string {
	if g.Kind == layout.LXC {
		return "pct"
	}
	return "qm"
}
