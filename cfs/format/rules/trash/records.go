package trash

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/rules/attachment"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// replicationRecords returns a guest's own records without its inventory, which has a serial to raise.
func replicationRecords() []attachment.Record {
	return slices.DeleteFunc(attachment.GuestRecords(), func(r attachment.Record) bool { return r.TrashEnding == attachment.InventoryEnding })
}

// storeRecords moves a guest's own records into its entry.
func (b Bin) storeRecords(e Entry) error {
	err := b.storeInventory(e)
	for _, r := range replicationRecords() {
		content, failure := b.View.Read(r.Path(e.VMID))
		if failure == nil {
			failure = b.createIfMissing(e.file(r.TrashEnding), content)
		}
		if failure == nil {
			failure = b.Files.Remove(r.Path(e.VMID))
		}
		err = errors.Join(err, pvefs.IgnoreMissing(failure))
	}
	return err
}

func (b Bin) restoreRecords(e Entry) error {
	err := b.restoreInventory(e)
	for _, r := range replicationRecords() {
		err = errors.Join(err, b.copyIfMissing(e.file(r.TrashEnding), r.Path(e.VMID)))
	}
	return err
}

// copiesOf returns the volumes in the replication record that is in place for a VMID.
func (b Bin) copiesOf(vmid uint32) []attachment.Copy {
	record, _ := b.View.Read(fmt.Sprint(attachment.ReplicationDir, "/", vmid)) // without a record there are none
	return slices.DeleteFunc(attachment.Copies(record), func(c attachment.Copy) bool {
		return OwnerOf(c.Volume) != vmid || !layout.IsNodeName(c.Node) // or it is in another cluster
	})
}

// KeepsReplication reports whether a deleted guest with a VMID may return with its replication
// records. Until it cannot, agents must keep those, and what their nodes know of the copies.
func (b Bin) KeepsReplication(vmid uint32) bool {
	all, err := b.Entries(vmid)
	return err != nil || slices.ContainsFunc(all, func(e Entry) bool {
		hasRecord, _ := b.View.Exists(e.ReplicasPath())
		return e.State != Stored || hasRecord
	})
}

// MayReturnWith reports whether a deleted guest with a VMID can be restored, and has a MAC address.
func (b Bin) MayReturnWith(vmid uint32, mac string) bool {
	all, _ := b.Entries(vmid) // one that cannot be read cannot be restored
	return slices.ContainsFunc(all, func(e Entry) bool {
		text, _ := b.View.Text(e.ConfigPath())
		c, _ := guest.Parse(e.Kind, vmid, text)
		return text != "" && e.Reason != Moved && slices.Contains(macsOf(c), strings.ToUpper(mac))
	})
}

// Discard removes the entry of a guest that is deleted for good. Its copies get entries of their
// own, which their nodes free at once. Those that may hold writes of their own wait for the operator.
func (b Bin) Discard(e Entry) error {
	if err := b.listCopies(e, true); err != nil {
		return err
	}
	return b.Forget(e)
}

// listCopies gives each copy of an entry's guest an entry on its node, unless it has one.
func (b Bin) listCopies(e Entry, obsolete bool) error {
	for _, c := range e.Copies {
		holding, err := b.Holding(c.Volume, c.Node)
		if err != nil {
			return err
		}
		isLive := c.Node == e.Node && slices.Contains(e.Volumes, c.Volume)
		if isLive || slices.ContainsFunc(holding, func(other Entry) bool { return other.Reason == VolumeRemoved }) {
			continue
		}
		_, err = b.Add(Entry{Guest: layout.Guest{VMID: e.VMID, Node: c.Node}, Time: time.Now(), User: e.User,
			Reason: VolumeRemoved, State: Stored, Volumes: []string{c.Volume}, Obsolete: obsolete && !c.Kept}, nil, nil)
		if err != nil {
			return err
		}
	}
	return nil
}

// ReplicasPath is the place of the guest's replication record in the entry.
func (e Entry) ReplicasPath() string { return e.file(attachment.ReplicasEnding) }
