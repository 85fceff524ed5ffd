package view

import (
	"errors"
	"io/fs"
	"strings"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/rules/nextid"
	"etcpve/cfs/layout"
)

// AllAnnounce reports whether every online member announces at least a protocol number of package
// members. It is false if that is not known. A copy of the tree has no older member.
func (v *View) AllAnnounce(protocol int) bool {
	m, err := v.Members()
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return m.AllAnnounce(protocol)
}

// NextID returns the rules for the VMIDs of new guests. The caller must not change them.
func (v *View) NextID() (nextid.Rules, error) {
	c, err := v.Datacenter()
	r := nextid.RulesOf(c)
	if err == nil && r.Unique {
		r.Used, err = Parsed(v, layout.UsedVMIDs, nextid.ParseUsed)
	}
	return r, err
}

// CheckNewVMID refuses the VMID of a new guest if NextID does not allow it.
func (v *View) CheckNewVMID(vmid uint32) error {
	r, err := v.NextID()
	if err != nil {
		return err
	}
	return r.Check(vmid)
}

// ClusterID returns the identifier of the cluster, and "" if it has no valid one.
func (v *View) ClusterID() (string, error) {
	content, err := v.Text(layout.ClusterID)
	if id := strings.TrimSuffix(content, "\n"); guest.IsUID(id) {
		return id, err
	}
	return "", err
}

// GuestWithUID returns the lowest VMID, other than except, whose file has a uid, and 0 if there is none.
func (v *View) GuestWithUID(uid string, except uint32) (uint32, error) {
	if uid == "" {
		return 0, nil
	}
	guests, err := v.Guests()
	if err != nil {
		return 0, err
	}
	for _, g := range guests {
		content, err := v.guestText(g)
		if err != nil {
			return 0, err
		}
		if g.VMID != except && guest.IdentityIn(content).UID == uid {
			return g.VMID, nil
		}
	}
	return 0, nil
}

// guestText returns the file of a guest that may have moved since it was listed, and "" if it was deleted.
func (v *View) guestText(g layout.Guest) (string, error) {
	content, err := v.Read(g.Path())
	if !isMissing(err) {
		return string(content), err
	}
	moved, found, err := v.Locate(g.VMID)
	if err != nil {
		return "", err
	}
	if !found {
		return "", nil
	}
	return v.Text(moved.Path())
}
