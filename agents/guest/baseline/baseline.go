// Package baseline remembers evidence of the data that a guest's volumes had at its last backup, so
// that the next one notices a loss.
//
// A volume that has lost data keeps its earlier evidence, until the data is back or a rescan accepts the loss.
package baseline

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/storage/image"
	"etcpve/cfs/format/rules/attachment"
	"etcpve/cfs/layout/pvefs"
)

// A Volume is the evidence of one volume's data.
type Volume struct {
	HasFiles   bool          `json:"has-files,omitempty"`   // of a mount point
	ID         string        `json:"id,omitempty"`          // of the volume that was mounted there
	Samples    image.Samples `json:"samples,omitzero"`      // of a qcow2 file
	ShrunkFrom int64         `json:"shrunk-from,omitempty"` // the bytes that a disk had before it was truncated
}

// Volumes are those of one guest, by volume ID or path. A container's are listed by their mount
// points, so that a move or a restore keeps the evidence.
type Volumes map[string]Volume

type file struct {
	Guest   string  `json:"guest"` // the file outlives a guest whose configuration is deleted by hand
	Volumes Volumes `json:"volumes"`
}

func recordOf(vmid uint32) pvefs.Record[file] {
	return pvefs.Record[file]{Name: filepath.Join(attachment.BaselineDir, fmt.Sprint(vmid)), Format: 1, Remedy: "delete it"}
}

// Update replaces the baseline of a guest with what compare makes of it. No other backup of the guest may run.
func Update(ctx context.Context, tree pvefs.Tree, vmid uint32, compare func(before Volumes) (Volumes, error)) error {
	record, err := inventory.Load(tree, vmid)
	if err == nil && record.ID() == "" { // an ID that came later would void the baseline
		if err = inventory.Update(ctx, tree, vmid, func(*inventory.Record) {}); err == nil {
			record, err = inventory.Load(tree, vmid)
		}
	}
	if err != nil {
		return err
	}
	before, err := load(tree, vmid, record.ID())
	if err != nil {
		return err
	}
	now, err := compare(before)
	if err != nil || len(before)+len(now) == 0 {
		return err
	}
	return recordOf(vmid).Edit(ctx, tree, func(f *file) error {
		*f = file{record.ID(), now}
		return nil
	})
}

func load(tree pvefs.Tree, vmid uint32, guestID string) (Volumes, error) {
	f, err := recordOf(vmid).Read(tree)
	if f.Guest != guestID {
		return nil, err
	}
	return f.Volumes, err
}

// Forget makes the next backup accept the volumes of a guest as they are.
func Forget(tree pvefs.Tree, vmid uint32) error {
	if _, err := tree.Stat(recordOf(vmid).Name); err != nil {
		return nil // there is none, or only root could tell
	}
	return pvefs.IgnoreMissing(tree.Remove(recordOf(vmid).Name))
}

// ForgetVolume drops the evidence of an earlier volume whose name a new one has taken.
func ForgetVolume(ctx context.Context, tree pvefs.Tree, vmid uint32, volume string) error {
	if _, err := tree.Stat(recordOf(vmid).Name); err != nil {
		return pvefs.IgnoreMissing(err)
	}
	return Update(ctx, tree, vmid, func(before Volumes) (Volumes, error) {
		now := maps.Clone(before)
		maps.DeleteFunc(now, func(key string, v Volume) bool { return key == volume || v.ID == volume })
		return now, nil
	})
}
