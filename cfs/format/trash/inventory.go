package trash

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// inventoryOf is the agents' record of the volumes and addresses that a guest's keys have had.
// Of all versions of that file, also deleted ones, the one with the highest serial counts.
func inventoryOf(vmid uint32) string { return fmt.Sprintf("priv/inventory/%d", vmid) }

// recordedVolumes returns the volumes in a guest's record that are named after it. The record still
// has those whose lines were removed while the agent could not list them as unused, as under a lock.
func (b Bin) recordedVolumes(vmid uint32) (own []string) {
	var record struct {
		Volumes map[string]struct{ Borrowed bool }
	}
	text, _ := b.View.Read(inventoryOf(vmid))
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
	var serial int64
	if json.Unmarshal(record, &fields) == nil {
		_ = json.Unmarshal(fields["serial"], &serial) // a damaged record counts as empty
	}
	if !keepContent || fields == nil {
		fields = map[string]json.RawMessage{}
	}
	fields["serial"] = fmt.Append(nil, max(serial+1, time.Now().UnixMicro()))
	text, _ := json.Marshal(fields) // of valid parts
	return append(text, '\n')
}

// storeInventory moves the record into an entry, so that a new guest's "scsi0: local:8" does not
// get the old guest's disk.
func (b Bin) storeInventory(e Entry) error {
	path := inventoryOf(e.VMID)
	dir, _ := layout.Split(path)
	record, err := b.View.Text(path)
	if inUse, _ := b.View.Exists(dir); err != nil || !inUse {
		return err
	}
	if record != "" {
		if err := b.createIfMissing(e.file(inventoryEnding), []byte(record)); err != nil {
			return err
		}
	}
	if err := b.Files.Edit(path, func(old []byte) ([]byte, error) { return withNewSerial(old, false), nil }); err != nil || b.Batched {
		return err // without the emptied version in the history, the old one would count again
	}
	return b.Files.Remove(path)
}

func (b Bin) restoreInventory(e Entry) error {
	record, err := b.View.Read(e.file(inventoryEnding))
	if err != nil {
		return unlessMissing(err)
	}
	dir, _ := layout.Split(inventoryOf(e.VMID))
	return errors.Join(b.Files.MakeDir(dir), b.replace(inventoryOf(e.VMID), withNewSerial(record, true)))
}
