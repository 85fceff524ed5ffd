// Package fleece preserves a point-in-time image of a running VM's disks for a backup (fleecing).
//
// Before a guest write reaches a disk, QEMU copies the old data into a local file or a volume, so a slow
// or dead reader does not block the guest. The files are unnamed and vanish when QEMU closes them. Block
// nodes and jobs have fixed names, by which a repair finds them.
//
// A backup and a replication run can each have an image of the same disk. QEMU refuses most jobs on a
// node that has one, so replication works on the top node of a drive, and a backup on the one below.
package fleece

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"time"

	"etcpve/agents/kit/wait"
	"etcpve/agents/qemu/live/bitmaps"
	"etcpve/agents/qemu/verbs/blockjob"
	"etcpve/agents/storage/space"
)

// A Disk is one that a QEMU has open.
type Disk struct {
	Key  string // scsi0
	Node string // that the guest writes to
	Size int64  // bytes

	// Fleecing is QEMU's protocol node of a volume that holds an empty image, or nil for a file in Moment.Dir.
	Fleecing map[string]any

	// Marked has what the guest writes from the moment on remembered, for the next
	// backup. Since names the one that this one is based on.
	Marked bool
	Since  string

	Known bool // by Prepare: what was written since that one is known

	source string           // by Prepare: the node whose old data is kept
	marks  []map[string]any // by Prepare: the actions on bitmaps that belong to the moment
}

// A Moment is kept by one QEMU.
type Moment struct {
	Talk func(ctx context.Context, command string, args map[string]any, result any) error // one QMP command
	Dir  string                                                                           // for what the guest overwrites

	Storage string // of the disks' fleecing volumes, for messages; "" if they have none

	Workers int // MiB that a copy has under way at once, 0 for the default of QEMU

	ForReplication bool // else it is a backup's
}

const (
	backupPrefix      = "backup-"
	replicationPrefix = "replica-"
)

// prefix begins the names of nodes and jobs: k-KEY keeps what is overwritten, s-KEY
// shows the disk as it was, and o-KEY is where that is copied to.
func (m Moment) prefix() string {
	if m.ForReplication {
		return replicationPrefix
	}
	return backupPrefix
}

func (m Moment) set() blockjob.Set { return blockjob.Set{Prefix: m.prefix(), Talk: m.Talk} }

// Prepare makes the fleecing images of disks and finds their bitmaps, which takes longer than a
// guest should stand still.
func (m Moment) Prepare(ctx context.Context, disks []*Disk) error {
	names, err := m.bitmaps(ctx)
	if err != nil {
		return err
	}
	for _, d := range disks {
		if d.source, err = m.sourceOf(ctx, d.Node); err != nil {
			return fmt.Errorf("%s: %w", d.Key, err)
		}
		if d.Marked {
			d.marks = mark(d, names[d.Node])
		}
		if err := m.layers(ctx, d); err != nil {
			return fmt.Errorf("%s: %w", d.Key, err)
		}
	}
	return nil
}

// sourceOf returns the node whose old data is kept for a drive. A drive whose commands are passed to a
// device has no throttle node on top, and is not replicated.
func (m Moment) sourceOf(ctx context.Context, top string) (string, error) {
	if m.ForReplication {
		return top, nil
	}
	type named struct {
		Name string `json:"node-name"`
	}
	var drivers []struct {
		named
		Driver string `json:"drv"`
	}
	var children []struct {
		named
		Below named `json:"parent"`
	}
	err := errors.Join(m.Talk(ctx, "query-named-block-nodes", map[string]any{"flat": true}, &drivers),
		m.Talk(ctx, "query-blockstats", map[string]any{"query-nodes": true}, &children))
	for _, n := range drivers {
		if n.Name == top && n.Driver != "throttle" {
			return top, err
		}
	}
	for _, n := range children {
		if n.Name == top && n.Below.Name != "" {
			return n.Below.Name, err
		}
	}
	return "", cmp.Or(err, fmt.Errorf("QEMU has no block node below '%s'", top))
}

// layers puts on a disk the image that keeps what is overwritten, and on that a view: a job has
// the layer below for itself.
func (m Moment) layers(ctx context.Context, d *Disk) error {
	kept := m.prefix() + "k-" + d.Key
	var err error
	if d.Fleecing == nil {
		err = m.keepInFile(ctx, kept, d)
	} else {
		// Through the page cache, a write that a full pool fails would be lost without an error.
		err = m.addImage(ctx, kept, d.source, d.Fleecing, true, false)
	}
	if err != nil {
		return err
	}
	return m.layer(ctx, m.Shown(d.Key), kept, d.Size, true)
}

// keepInFile puts a temporary file on a disk. A backup ends before that file fills its file system.
func (m Moment) keepInFile(ctx context.Context, name string, d *Disk) error {
	if m.ForReplication {
		return m.Layer(ctx, name, d.source, d.Size)
	}
	path, err := m.CreateTemp(d.Size)
	if err != nil {
		return err
	}
	defer os.Remove(path)
	if err := m.addImage(ctx, name, d.source, map[string]any{"driver": "file", "filename": path}, false, false); err != nil {
		return err
	}
	return space.WatchTemporary(ctx, path, m.Remedy())
}

// Begin keeps prepared disks as they are when it returns, all of the same moment.
func (m Moment) Begin(ctx context.Context, disks []*Disk) error {
	actions := []map[string]any{}
	for _, d := range disks {
		kept := m.prefix() + "k-" + d.Key
		actions = append(actions, map[string]any{"type": "blockdev-backup", "data": map[string]any{
			"job-id": kept, "device": d.source, "target": kept, "sync": "none", "auto-dismiss": false,
		}})
		actions = append(actions, d.marks...)
	}
	return m.Talk(ctx, "transaction", map[string]any{"actions": actions}, nil)
}

// Layer puts an empty image on top of a node.
func (m Moment) Layer(ctx context.Context, name, below string, size int64) error {
	return m.layer(ctx, name, below, size, false)
}

// layer is Layer for a view, too: that is read-only, and lets the node below be written whatever
// job reads it.
func (m Moment) layer(ctx context.Context, name, below string, size int64, view bool) error {
	path, err := m.CreateTemp(size)
	if err != nil {
		return err
	}
	defer os.Remove(path)
	return m.addImage(ctx, name, below, map[string]any{"driver": "file", "filename": path}, false, view)
}

// addImage opens the image in a protocol node on top of the node below.
func (m Moment) addImage(ctx context.Context, name, below string, protocol map[string]any, direct, view bool) error {
	// The image goes with QEMU, so syncs are of no use, and a stopped guest would wait for them.
	cache := map[string]any{"no-flush": true, "direct": direct}
	file := map[string]any{"discard": "unmap", "cache": cache}
	maps.Copy(file, protocol)
	return m.Talk(ctx, "blockdev-add", map[string]any{
		"driver": "qcow2", "node-name": name, "backing": below, "discard": "unmap", "read-only": view, "force-share": view, "cache": cache, "file": file,
	}, nil)
}

// Place says where the old data goes.
func (m Moment) Place() string {
	if m.Storage != "" {
		return "storage '" + m.Storage + "'"
	}
	return m.Dir
}

// Remedy says what to do if that place is too small.
func (m Moment) Remedy() string {
	if m.Storage != "" {
		return "set a fleecing storage with more free space"
	}
	return "set a tmpdir with more free space"
}

// Whole returns an error if something was overwritten that could not be kept: the disks
// are not shown as they were any more.
func (m Moment) Whole(ctx context.Context) error {
	all, err := m.set().List(ctx)
	for _, p := range all {
		if p.Error != "" {
			err = errors.Join(err, fmt.Errorf("%s cannot store the old data of blocks that the guest overwrites: %s: %s", m.Place(), p.Error, m.Remedy()))
		}
	}
	return err
}

// poll is how often QEMU is asked how far it is.
const poll = 100 * time.Millisecond

// Copy has a disk written to a server of disks, under the name "drive-KEY", at most
// limit bytes a second, 0 for any number. Tell gets how many bytes are done.
func (m Moment) Copy(ctx context.Context, d Disk, from, socket string, limit int64, tell func(done int64) error) error {
	return m.copy(ctx, d, socket, "blockdev-mirror", map[string]any{
		"device": from, "sync": "full", "speed": limit, "granularity": 64 << 10, "buf-size": m.Workers << 20,
	}, tell)
}

// Push is Copy for a server that needs each byte exactly once, zeros too. With dirty, only the
// chunks are written that have changed since the backup that the disk is based on.
func (m Moment) Push(ctx context.Context, d Disk, dirty bool, socket string, limit int64, tell func(done int64) error) error {
	from := m.Shown(d.Key)
	args := map[string]any{"device": from, "sync": "full", "speed": limit}
	if dirty {
		if err := m.Talk(ctx, addBitmap, map[string]any{"node": from, "name": changed, "granularity": bitmaps.BackupGranularity}, nil); err != nil {
			return err
		}
		merge := map[string]any{"node": from, "target": changed, "bitmaps": []any{map[string]any{"node": d.Node, "name": changed}}}
		if err := m.Talk(ctx, "block-dirty-bitmap-merge", merge, nil); err != nil {
			return err
		}
		args["sync"], args["bitmap"], args["bitmap-mode"] = "bitmap", changed, "never"
	}
	return m.copy(ctx, d, socket, "blockdev-backup", args, tell)
}

// outputNode names the node by which QEMU writes a drive to the server of disks.
func (m Moment) outputNode(key string) string { return m.prefix() + "o-" + key }

// copy runs a block job whose target is the server of disks.
func (m Moment) copy(ctx context.Context, d Disk, socket, command string, args map[string]any, tell func(done int64) error) error {
	name := m.outputNode(d.Key)
	err := m.Talk(ctx, "blockdev-add", map[string]any{
		"driver": "nbd", "node-name": name, "export": "drive-" + d.Key, "server": map[string]any{"type": "unix", "path": socket},
	}, nil)
	if err != nil {
		return err
	}
	args["job-id"], args["target"], args["auto-dismiss"] = name, name, false
	if err := m.Talk(ctx, command, args, nil); err != nil {
		return err
	}
	for pauses := wait.Doubling(2*time.Millisecond, poll); ; { // a copy of few changes ends at once
		all, err := m.set().List(ctx)
		if err != nil {
			return err
		}
		status := ""
		for _, p := range all {
			switch {
			case p.Error != "" && p.ID == name:
				return errors.New(p.Error)
			case p.Error != "":
				return m.Whole(ctx)
			case p.ID == name:
				status = p.Status
				if err := tell(min(p.Current, d.Size)); err != nil {
					return err
				}
			}
		}
		switch status {
		case "":
			return errors.New("the block job of the copy has vanished")
		case "ready":
			return m.end(ctx, name)
		case "concluded":
			return m.Talk(ctx, "job-dismiss", map[string]any{"id": name}, nil)
		}
		if err := pauses.Sleep(ctx); err != nil {
			return err
		}
	}
}

// end ends a copy that is complete.
func (m Moment) end(ctx context.Context, name string) error {
	set := blockjob.Set{Prefix: name, Talk: m.Talk}
	if err := m.Talk(ctx, "block-job-cancel", map[string]any{"device": name}, nil); err != nil {
		return err
	}
	err := set.Await(ctx, func(p blockjob.Progress) (bool, error) {
		if p.Error != "" {
			return false, errors.New(p.Error)
		}
		return p.Status == "concluded", nil
	}, nil)
	return errors.Join(err, set.Cancel(ctx))
}

// Shown is the node that shows a disk as it was at the moment.
func (m Moment) Shown(key string) string { return m.prefix() + "s-" + key }

// End lets go of a moment, also of one that somebody else has kept.
func (m Moment) End(ctx context.Context) error {
	var err error
	if !m.ForReplication { // whose bitmaps go with its nodes
		err = errors.Join(m.unserve(ctx), m.unmark(ctx))
	}
	if err := errors.Join(err, m.set().Cancel(ctx)); err != nil {
		return err
	}
	// A node goes when nothing stands on it any more.
	for last := 0; ; {
		refusals, err := m.set().Close(ctx)
		if err != nil || len(refusals) == 0 {
			return err
		}
		if len(refusals) == last {
			return errors.Join(refusals...)
		}
		last = len(refusals)
	}
}
