package trash

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/layout/pvefs"
)

// inventory returns the agents' record of the volumes and addresses that a guest's keys have had.
func (b Bin) inventory(vmid uint32) ([]byte, error) {
	record, err := b.View.Read(inventoryfile.Path(vmid))
	if b.History != nil {
		record = inventoryfile.Newest(record, b.History(inventoryfile.Path(vmid), inventoryfile.LookBack))
	}
	return record, pvefs.IgnoreMissing(err)
}

// GuestID returns the identity of the guest that has a VMID, or "" if it has none yet.
func (b Bin) GuestID(vmid uint32) string {
	record, _ := b.inventory(vmid) // an unreadable record has none
	return inventoryfile.ID(record)
}

// Identify gives the guest with a VMID an identity unless it has one, and returns the one that it has.
func (b Bin) Identify(vmid uint32, id string) (has string, err error) {
	err = b.editInventory(vmid, func(record []byte) ([]byte, error) {
		if has = inventoryfile.ID(record); has != "" {
			return nil, nil
		}
		has = id
		return b.withNewID(record, id)
	})
	return has, err
}

// editInventory replaces the record of a VMID with the result of change, unless that is nil.
func (b Bin) editInventory(vmid uint32, change func(record []byte) ([]byte, error)) error {
	if err := errors.Join(b.Files.MakeDir("priv"), b.Files.MakeDir(inventoryfile.Dir)); err != nil {
		return err
	}
	return b.Files.Edit(inventoryfile.Path(vmid), func(old []byte) ([]byte, error) {
		record, err := b.inventory(vmid)
		if err == nil {
			record, err = change(record)
		}
		if record == nil {
			return old, err
		}
		return record, err
	})
}

// RecordWithID returns the next version of the record of a VMID, with an identity.
func (b Bin) RecordWithID(vmid uint32, id string) ([]byte, error) {
	record, err := b.inventory(vmid)
	if err != nil {
		return nil, err
	}
	return b.withNewID(record, id)
}

// withNewID also decides the PCI layout and notes the time, unless the record shows that an older release has known the guest.
func (b Bin) withNewID(record []byte, id string) ([]byte, error) {
	var known struct{ Identity, Volumes map[string]any }
	if json.Unmarshal(record, &known) == nil && len(known.Identity)+len(known.Volumes) > 0 {
		return withID(record, id, origin{}), nil
	}
	read := b.Members
	if read == nil {
		read = b.View.Members
	}
	pciLayout, err := inventoryfile.NewLayout(read())
	if pciLayout == "" { // a node with an older release would drop the time too
		return withID(record, id, origin{}), err
	}
	return withID(record, id, origin{pciLayout: pciLayout, created: time.Now().Unix()}), err
}

// An origin is what a record gets together with the guest's identity.
type origin struct {
	pciLayout   string
	created     int64
	backupMarks map[string]string
}

func originOf(record []byte) origin {
	return origin{pciLayout: inventoryfile.PCILayout(record), created: inventoryfile.Created(record), backupMarks: inventoryfile.BackupMarks(record)}
}

func withID(record []byte, id string, o origin) []byte {
	var known struct{ Identity map[string]string }
	var fields map[string]json.RawMessage
	if json.Unmarshal(record, &known) != nil || json.Unmarshal(record, &fields) != nil || fields == nil { // a damaged record counts as empty
		fields = map[string]json.RawMessage{}
	}
	identity := map[string]string{}
	maps.Copy(identity, known.Identity)
	maps.Copy(identity, o.backupMarks)
	identity[inventoryfile.IDKey] = id
	fields["identity"], _ = json.Marshal(identity) // strings always encode
	if delete(fields, "pci-layout"); o.pciLayout != "" {
		fields["pci-layout"], _ = json.Marshal(o.pciLayout)
	}
	if delete(fields, "created"); o.created != 0 {
		fields["created"] = fmt.Append(nil, o.created)
	}
	fields["format"] = fmt.Append(nil, inventoryfile.Format)
	fields["serial"] = fmt.Append(nil, inventoryfile.Serial(record)+1) // so a copy of the tree that follows brings its own record
	text, _ := json.Marshal(fields)                                    // of valid parts
	return append(text, '\n')
}

// passIdentity gives the identity and the origin of an entry's guest to its new VMID.
func (b Bin) passIdentity(e Entry, vmid uint32) error {
	record, err := b.View.Read(e.file(inventoryEnding))
	if err != nil && e.State != Stored {
		record, err = b.inventory(e.VMID)
	}
	if id := inventoryfile.ID(record); id != "" {
		o := originOf(record)
		err = b.editInventory(vmid, func(record []byte) ([]byte, error) {
			has := inventoryfile.ID(record)
			if has != "" && reflect.DeepEqual(originOf(record), o) {
				return nil, nil
			}
			return withID(record, cmp.Or(has, id), o), nil
		})
	}
	return pvefs.IgnoreMissing(err)
}

// recordedVolumes returns the volumes in a guest's record that are named after it. The record still
// has those whose lines were removed while the agent could not list them as unused, as under a lock.
func (b Bin) recordedVolumes(vmid uint32) (own []string) {
	var record struct {
		Volumes map[string]struct{ Borrowed bool }
	}
	text, _ := b.inventory(vmid)
	_ = json.Unmarshal(text, &record) // a missing or damaged record counts as empty
	for volume, v := range record.Volumes {
		if OwnerOf(volume) == vmid && !v.Borrowed {
			own = append(own, volume)
		}
	}
	return own
}

// HasUnlistedVolumes reports whether a guest's record has volumes that its configuration no longer names.
func (b Bin) HasUnlistedVolumes(c *guest.Config) bool {
	named := volumesOf(c)
	return slices.ContainsFunc(b.recordedVolumes(c.VMID), func(volume string) bool { return !slices.Contains(named, volume) })
}

// withNewSerial returns a record with a serial above its own and above all that were only counted up.
func withNewSerial(record []byte, keepContent bool) []byte {
	var fields map[string]json.RawMessage
	if json.Unmarshal(record, &fields) != nil || !keepContent || fields == nil { // a damaged record counts as empty
		fields = map[string]json.RawMessage{}
	}
	fields["serial"] = fmt.Append(nil, max(inventoryfile.Serial(record)+1, uint64(time.Now().UnixMicro())))
	text, _ := json.Marshal(fields) // of valid parts
	return append(text, '\n')
}

// isEmptied reports whether a record has nothing but its serial.
func isEmptied(record []byte) bool {
	var fields map[string]json.RawMessage
	return json.Unmarshal(record, &fields) != nil || len(fields) <= 1
}

// storeInventory moves the record into an entry, so that a new guest's "scsi0: local:8" does not
// get the old guest's disk.
func (b Bin) storeInventory(e Entry) error {
	path := inventoryfile.Path(e.VMID)
	record, err := b.inventory(e.VMID)
	if inUse, _ := b.View.Exists(inventoryfile.Dir); err != nil || !inUse {
		return err
	}
	if !isEmptied(record) {
		if err := b.createIfMissing(e.file(inventoryEnding), record); err != nil {
			return err
		}
	}
	if err := b.Files.Edit(path, func([]byte) ([]byte, error) { return withNewSerial(record, false), nil }); err != nil || b.Batched {
		return err // without the emptied version in the history, the old one would count again
	}
	return b.Files.Remove(path)
}

func (b Bin) restoreInventory(e Entry) error {
	record, err := b.View.Read(e.file(inventoryEnding))
	if err != nil {
		return pvefs.IgnoreMissing(err)
	}
	return errors.Join(b.Files.MakeDir(inventoryfile.Dir), b.replace(inventoryfile.Path(e.VMID), withNewSerial(record, true)))
}
