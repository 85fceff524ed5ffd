package fleece

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"etcpve/agents/qemu/live/bitmaps"
	"etcpve/agents/storage"
)

// The dirty bitmaps that a disk has during a backup, beside those that count from earlier ones.
const (
	changed    = backupPrefix + "changed" // what was written before the moment
	next       = backupPrefix + "next"    // what is written after it, until the backup has a name
	bitmapFrom = "qemu:dirty-bitmap:"     // names the context with a bitmap, to whoever reads the disk
)

// Changed is the context that has what was written since the backup that a disk names.
const Changed = bitmapFrom + changed

// bitmaps returns the names of those of each node, the oldest first.
func (m Moment) bitmaps(ctx context.Context) (map[string][]string, error) {
	var nodes []struct {
		Name    string `json:"node-name"`
		Bitmaps []struct {
			Name string `json:"name"`
		} `json:"dirty-bitmaps"`
	}
	if err := m.Talk(ctx, "query-named-block-nodes", map[string]any{"flat": true}, &nodes); err != nil {
		return nil, err
	}
	names := map[string][]string{}
	for _, n := range nodes {
		for _, b := range n.Bitmaps {
			if strings.HasPrefix(b.Name, backupPrefix) {
				names[n.Name] = append(names[n.Name], b.Name)
			}
		}
		slices.Sort(names[n.Name])
	}
	return names, nil
}

func action(verb, node, name string, more ...any) map[string]any {
	data := map[string]any{"node": node, "name": name}
	for i := 0; i+1 < len(more); i += 2 {
		data[more[i].(string)] = more[i+1]
	}
	return map[string]any{"type": verb, "data": data}
}

func merge(node, from, to string) map[string]any {
	return map[string]any{"type": "block-dirty-bitmap-merge", "data": map[string]any{"node": node, "target": to, "bitmaps": []string{from}}}
}

const addBitmap = "block-dirty-bitmap-add"

// mark returns what belongs to the moment: that the bitmap since the last backup is copied,
// and a new one begins. The old one goes on, should this backup fail.
func mark(d *Disk, names []string) []map[string]any {
	actions := []map[string]any{action(addBitmap, d.Node, next, "granularity", bitmaps.BackupGranularity)}
	since := bitmaps.OfBackup(names, d.Since)
	if d.Known = since != ""; d.Known {
		actions = append(actions, action(addBitmap, d.Node, changed, "granularity", bitmaps.BackupGranularity, "disabled", true), merge(d.Node, since, changed))
	}
	return actions
}

// Remember gives what is written since the moment the name of the backup that was made, and
// forgets the oldest of these. It comes before End.
func (m Moment) Remember(ctx context.Context, d Disk, backup string) error {
	all, err := m.bitmaps(ctx)
	if err != nil {
		return err
	}
	for _, name := range bitmaps.Superseded(all[d.Node], backup) {
		err = errors.Join(err, m.remove(ctx, d.Node, name))
	}
	name := bitmaps.BackupName(backup)
	return errors.Join(err, m.Talk(ctx, "transaction", map[string]any{"actions": []map[string]any{
		action(addBitmap, d.Node, name, "granularity", bitmaps.BackupGranularity), merge(d.Node, next, name),
	}}, nil))
}

// unmark forgets what belongs to one backup alone.
func (m Moment) unmark(ctx context.Context) error {
	all, err := m.bitmaps(ctx)
	if errors.Is(err, storage.ErrOffline) { // the bitmaps cannot be listed, so each node is tried
		nodes, err := m.set().NodeNames(ctx)
		for _, node := range nodes {
			_, _ = m.remove(ctx, node, changed), m.remove(ctx, node, next) // most have neither
		}
		return err
	}
	for node, names := range all {
		for _, name := range names {
			if name == changed || name == next {
				err = errors.Join(err, m.remove(ctx, node, name))
			}
		}
	}
	return err
}

func (m Moment) remove(ctx context.Context, node, name string) error {
	return m.Talk(ctx, "block-dirty-bitmap-remove", map[string]any{"node": node, "name": name}, nil)
}

// Serve lets disks be read on a socket, by their keys, as the nodes that are shown.
func (m Moment) Serve(ctx context.Context, socket string, shown map[string]Disk) error {
	err := m.Talk(ctx, "nbd-server-start", map[string]any{"addr": map[string]any{"type": "unix", "data": map[string]any{"path": socket}}, "max-connections": 0}, nil)
	if err != nil {
		return err
	}
	for node, d := range shown {
		export := map[string]any{"type": "nbd", "id": backupPrefix + "x-" + d.Key, "name": d.Key, "node-name": node, "writable": false}
		if d.Known {
			export["bitmaps"] = []any{map[string]any{"node": d.Node, "name": changed}}
		}
		if err := m.Talk(ctx, "block-export-add", export, nil); err != nil {
			return errors.Join(fmt.Errorf("%s: %w", d.Key, err), m.Talk(ctx, "nbd-server-stop", nil, nil))
		}
	}
	return nil
}

// unserve ends the server of disks, if it is one for a backup.
func (m Moment) unserve(ctx context.Context) error {
	var exports []struct {
		ID string `json:"id"`
	}
	if err := m.Talk(ctx, "query-block-exports", nil, &exports); err != nil {
		return err
	}
	for _, e := range exports {
		if strings.HasPrefix(e.ID, backupPrefix) {
			return m.Talk(ctx, "nbd-server-stop", nil, nil)
		}
	}
	return nil
}
