package fleece

import (
	"context"
	"errors"
	"os"
)

// toPush is the bitmap of the blocks that PushSince writes. It belongs to the view, and goes with it.
const toPush = "to-push"

// PushSince writes a disk to a server as Push does. With the name of one of the disk's dirty bitmaps,
// it writes only the blocks of granularity bytes in which that has a mark.
func (m Moment) PushSince(ctx context.Context, d Disk, bitmap string, granularity int, socket string, tell func(done int64) error) error {
	from := m.Shown(d.Key)
	// Few requests are under way at once, because a reset of the guest waits for them.
	args := map[string]any{"device": from, "sync": "full", "x-perf": map[string]any{"max-workers": 4}}
	if bitmap != "" {
		if err := m.Talk(ctx, addBitmap, map[string]any{"node": from, "name": toPush, "granularity": granularity}, nil); err != nil {
			return err
		}
		merge := map[string]any{"node": from, "target": toPush, "bitmaps": []any{map[string]any{"node": d.Node, "name": bitmap}}}
		if err := m.Talk(ctx, "block-dirty-bitmap-merge", merge, nil); err != nil {
			return err
		}
		args["sync"], args["bitmap"], args["bitmap-mode"] = "bitmap", toPush, "never"
	} else { // the changes may have been pushed before
		_ = m.Talk(ctx, "blockdev-del", map[string]any{"node-name": m.outputNode(d.Key)}, nil)
	}
	return m.copy(ctx, d, socket, "blockdev-backup", args, tell)
}

// SaveBitmap copies a dirty bitmap of a disk into a new, empty qcow2 file, which the caller has to delete.
func (m Moment) SaveBitmap(ctx context.Context, d Disk, bitmap string, granularity int64) (path string, err error) {
	if path, err = m.CreateTemp(d.Size); err != nil {
		return "", err
	}
	name, cache := m.prefix()+"b-"+d.Key, map[string]any{"no-flush": true}
	err = m.Talk(ctx, "blockdev-add", map[string]any{
		"driver": "qcow2", "node-name": name, "cache": cache, "file": map[string]any{"driver": "file", "filename": path, "cache": cache},
	}, nil)
	if err == nil {
		err = m.Talk(ctx, addBitmap, map[string]any{"node": name, "name": bitmap, "granularity": granularity, "persistent": true}, nil)
		if err == nil {
			err = m.Talk(ctx, "block-dirty-bitmap-merge", map[string]any{"node": name, "target": bitmap, "bitmaps": []any{map[string]any{"node": d.Node, "name": bitmap}}}, nil)
		}
		err = errors.Join(err, m.Talk(ctx, "blockdev-del", map[string]any{"node-name": name}, nil))
	}
	if err != nil {
		return "", errors.Join(err, os.Remove(path))
	}
	return path, nil
}

// ShowLive lets PushSince read a disk as it changes, instead of at a moment. That also works while
// another job has the disk.
func (m Moment) ShowLive(ctx context.Context, d Disk) error {
	return m.layer(ctx, m.Shown(d.Key), d.Node, d.Size, true)
}
