// Package baseline remembers evidence of the data that a guest's volumes had at its last backup, so
// that the next one notices a loss.
//
// A volume that has lost data keeps its earlier evidence, until the data is back or a rescan accepts the loss.
package baseline

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/storage/image"
	"etcpve/cfs/format/rules/attachment"
	"etcpve/cfs/layout/draft"
	"etcpve/cfs/layout/treefile"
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

// format is the number of the format of the file.
const format = 1

type file struct {
	Format  int     `json:"format"`
	Guest   string  `json:"guest"` // the file outlives a guest whose configuration is deleted by hand
	Volumes Volumes `json:"volumes"`
}

func path(tree string, vmid uint32) string {
	return filepath.Join(tree, attachment.BaselineDir, fmt.Sprint(vmid))
}

// Update replaces the baseline of a guest with what compare makes of it. No other backup of the guest may run.
func Update(ctx context.Context, tree string, vmid uint32, compare func(before Volumes) (Volumes, error)) error {
	record, err := inventory.Load(tree, vmid)
	if err == nil && record.ID() == "" { // an ID that came later would void the baseline
		if err = inventory.Update(ctx, tree, vmid, func(*inventory.Record) {}); err == nil {
			record, err = inventory.Load(tree, vmid)
		}
	}
	if err != nil {
		return err
	}
	before, err := load(path(tree, vmid), record.ID())
	if err != nil {
		return err
	}
	now, err := compare(before)
	if err != nil || len(before)+len(now) == 0 {
		return err
	}
	if err := treefile.MkdirAll(filepath.Join(tree, attachment.BaselineDir), 0o700); err != nil {
		return err
	}
	return draft.Edit(ctx, path(tree, vmid), 0o600, func([]byte) ([]byte, error) {
		text, err := json.Marshal(file{format, record.ID(), now})
		return append(text, '\n'), err
	})
}

func load(path, guestID string) (Volumes, error) {
	text, err := treefile.ReadFile(path)
	if err != nil {
		return nil, draft.IgnoreMissing(err)
	}
	var f file
	switch err := json.Unmarshal(text, &f); {
	case f.Format > format:
		return nil, fmt.Errorf("%s: format %d is that of a newer release; upgrade this node", path, f.Format)
	case err != nil:
		return nil, fmt.Errorf("%s is damaged; delete it: %w", path, err)
	case f.Guest != guestID:
		return nil, nil
	}
	return f.Volumes, nil
}

// Forget makes the next backup accept the volumes of a guest as they are.
func Forget(tree string, vmid uint32) error {
	if _, err := treefile.Stat(path(tree, vmid)); err != nil {
		return nil // there is none, or only root could tell
	}
	return draft.IgnoreMissing(treefile.Remove(path(tree, vmid)))
}

// ForgetVolume drops the evidence of an earlier volume whose name a new one has taken.
func ForgetVolume(ctx context.Context, tree string, vmid uint32, volume string) error {
	if _, err := treefile.Stat(path(tree, vmid)); err != nil {
		return draft.IgnoreMissing(err)
	}
	return Update(ctx, tree, vmid, func(before Volumes) (Volumes, error) {
		now := maps.Clone(before)
		maps.DeleteFunc(now, func(key string, v Volume) bool { return key == volume || v.ID == volume })
		return now, nil
	})
}
