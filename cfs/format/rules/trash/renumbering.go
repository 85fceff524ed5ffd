package trash

import (
	"fmt"
	"slices"
	"strings"

	"etcpve/cfs/format"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/rules/attachment"
	"etcpve/cfs/layout"
)

// A Renumbering translates old versions of files, for a guest that has got another VMID since.
type Renumbering struct {
	From uint32
	To   layout.Guest

	volumes    []string // that the guest's file names now
	isComplete bool     // the memberships have moved too, which a mere rename of the file does not do
}

// Renumbering reports whether the guest with an identity, which had a VMID once, has another one now.
func (b Bin) Renumbering(vmid uint32, id string) (r Renumbering, ok bool) {
	if _, exists, _ := b.View.Locate(vmid); id == "" || exists && b.GuestID(vmid) == id {
		return r, false
	}
	all, _ := b.View.Guests() // a guest that cannot be listed counts as removed
	i := slices.IndexFunc(all, func(g layout.Guest) bool { return b.GuestID(g.VMID) == id })
	if i < 0 {
		return r, false
	}
	g := all[i]
	content, _ := b.View.Text(g.Path())
	c, _ := guest.Parse(g.Kind, g.VMID, content)
	left, _ := b.LeftBehind(g.VMID)
	isWaiting := slices.ContainsFunc(left, func(e Entry) bool { return e.VMID == vmid && len(e.Memberships) > 0 })
	return Renumbering{From: vmid, To: g, volumes: volumesOf(c), isComplete: !isWaiting}, true
}

// Path returns the present name of a file.
func (r Renumbering) Path(path string) string {
	switch g, isGuest := layout.GuestOf(path); {
	case isGuest && g.VMID == r.From:
		g.VMID = r.To.VMID
		return g.Path()
	case path == layout.PowerPath(r.From):
		return layout.PowerPath(r.To.VMID)
	case path == layout.FirewallPath(r.From):
		return layout.FirewallPath(r.To.VMID)
	}
	return path
}

// Content returns an old version of a file with the present names of the guest and its volumes. nil stays nil.
func (r Renumbering) Content(path string, old []byte) []byte {
	content := string(old)
	switch g, isGuest := layout.GuestOf(path); {
	case old == nil:
		return nil
	case isGuest && g.VMID == r.From:
		c, _ := guest.Parse(g.Kind, g.VMID, content)
		for _, volume := range volumesOf(c) {
			if OwnerOf(volume) == r.From && !slices.Contains(r.volumes, volume) {
				content = strings.ReplaceAll(content, volume, renumberedVolume(volume, r.From, r.To.VMID))
			}
		}
	case r.isComplete && slices.Contains(attachment.SharedFiles(), path):
		_, content = format.Renamed(path, content, format.GuestObject(r.From), fmt.Sprint(r.To.VMID))
	}
	return append([]byte{}, content...)
}

// renumberedVolume returns the name that a guest's volume has under another VMID.
func renumberedVolume(volume string, from, to uint32) string {
	storage, name, _ := strings.Cut(volume, ":")
	return storage + strings.NewReplacer(fmt.Sprintf(":%d/", from), fmt.Sprintf(":%d/", to), fmt.Sprintf("-%d-", from), fmt.Sprintf("-%d-", to)).Replace(":"+name)
}
