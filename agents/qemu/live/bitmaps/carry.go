package bitmaps

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"
)

// The bitmap of a backup is named after the index that the disk has in it. So it does not matter
// where that backup is, or how many datastores have one.
const (
	BackupPrefix      = "backup-m-" // then the time, and the checksum of the index
	BackupGranularity = 4 << 20     // bytes for each bit
	maxBackups        = 4           // bitmaps of a disk, which is enough for that many datastores
)

// BackupName returns the name for the bitmap of a new backup. Names sort by age.
func BackupName(checksum string) string {
	return fmt.Sprintf("%s%d-%s", BackupPrefix, time.Now().Unix(), checksum)
}

// OfBackup returns the name of the bitmap that counts from a backup, or "".
func OfBackup(names []string, checksum string) string {
	for _, name := range names {
		if checksum != "" && strings.HasSuffix(name, "-"+checksum) {
			return name
		}
	}
	return ""
}

// Superseded returns the bitmaps that have to go when a disk gets that of a new backup.
func Superseded(names []string, checksum string) []string {
	same := OfBackup(names, checksum)
	others := slices.DeleteFunc(slices.Sorted(slices.Values(names)), func(name string) bool { return name == same || !strings.HasPrefix(name, BackupPrefix) })
	old := others[:max(0, len(others)+1-maxBackups)]
	if same != "" {
		old = append(old, same)
	}
	return old
}

// ForgetBackups removes the backups' bitmaps from all disks, before a change that QEMU does not mark in them.
func ForgetBackups(ctx context.Context, talk Talk) error {
	all, err := Carrier{Talk: talk}.List(ctx)
	for _, m := range all {
		for _, name := range m.Names {
			err = errors.Join(err, talk(ctx, "block-dirty-bitmap-remove", map[string]any{"node": m.Node, "name": name}, nil))
		}
	}
	return err
}

// Marks are the dirty bitmaps that one disk has of its backups, on their way to another QEMU.
type Marks struct {
	Node  string
	Names []string
	Image []byte `json:",omitempty"` // an empty qcow2 image that has them, compressed by gzip

	size int64 // bytes of the disk
}

// A Carrier takes the backups' dirty bitmaps out of a QEMU that is about to end, or puts them into the next one,
// while the guest runs in neither. A disk whose bitmaps do not arrive is read whole by the next backup.
//
// QEMU can send bitmaps with the memory, but then they can fail the migration or keep it from converging:
// if one is busy, if the disk has another size on the target, or if the disks are very large.
type Carrier struct {
	Talk Talk
	File string // for the image, where QEMU may open it
	Node string // names the image in QEMU
}

// List returns which bitmaps the block nodes have, without their content.
func (c Carrier) List(ctx context.Context) (all []Marks, err error) {
	var nodes []struct {
		Name  string `json:"node-name"`
		Image struct {
			Size int64 `json:"virtual-size"`
		}
		Bitmaps []struct {
			Name      string
			Recording bool
		} `json:"dirty-bitmaps"`
	}
	err = c.Talk(ctx, "query-named-block-nodes", map[string]any{"flat": true}, &nodes)
	for _, n := range nodes {
		m := Marks{Node: n.Name, size: n.Image.Size}
		for _, b := range n.Bitmaps {
			if strings.HasPrefix(b.Name, BackupPrefix) && b.Recording {
				m.Names = append(m.Names, b.Name)
			}
		}
		if m.Names != nil {
			all = append(all, m)
		}
	}
	return all, err
}

// Save adds the content to what List has returned. The guest must have stopped for good.
func (c Carrier) Save(ctx context.Context, m *Marks) error {
	defer os.Remove(c.File)
	if err := CreateEmpty(c.File, m.size); err != nil {
		return err
	}
	if err := c.copyBitmaps(ctx, m.Names, m.Node, c.Node); err != nil {
		return err
	}
	image, err := os.ReadFile(c.File)
	if err != nil {
		return err
	}
	var packed bytes.Buffer
	to, _ := gzip.NewWriterLevel(&packed, gzip.BestSpeed) // the level is valid
	_, err = to.Write(image)
	err = errors.Join(err, to.Close())
	m.Image = packed.Bytes()
	return err
}

// Restore gives a disk all of its bitmaps, or none. The guest must not have run in this QEMU.
func (c Carrier) Restore(ctx context.Context, m Marks) error {
	defer os.Remove(c.File)
	if err := m.Unpack(c.File); err != nil {
		return err
	}
	return c.copyBitmaps(ctx, m.Names, c.Node, m.Node)
}

// Unpack writes the image to a file.
func (m Marks) Unpack(path string) error {
	from, err := gzip.NewReader(bytes.NewReader(m.Image))
	if err != nil {
		return err
	}
	image, err := io.ReadAll(from)
	if err != nil {
		return err
	}
	return os.WriteFile(path, image, 0o600)
}

// copyBitmaps opens the image, and copies bitmaps to or from it in one transaction. QEMU refuses that
// between nodes of different sizes, and for a bitmap that was not stored completely.
func (c Carrier) copyBitmaps(ctx context.Context, names []string, from, to string) error {
	isSaving, cache := to == c.Node, map[string]any{"no-flush": true}
	err := c.Talk(ctx, "blockdev-add", map[string]any{
		"driver": "qcow2", "node-name": c.Node, "read-only": !isSaving, "cache": cache,
		"file": map[string]any{"driver": "file", "filename": c.File, "locking": "off", "cache": cache},
	}, nil)
	if err != nil {
		return err
	}
	var actions []map[string]any
	for _, name := range names {
		actions = append(actions, copyActions(from, to, name, BackupGranularity, isSaving)...)
	}
	err = c.Talk(ctx, "transaction", map[string]any{"actions": actions}, nil)
	return errors.Join(err, c.Talk(context.WithoutCancel(ctx), "blockdev-del", map[string]any{"node-name": c.Node}, nil))
}
