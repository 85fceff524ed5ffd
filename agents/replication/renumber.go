package replication

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication/volumes"
	"etcpve/agents/storage"
	"etcpve/cfs/format/view"
)

// A renumbering works on one node's part of a guest. Nobody else may be replicating the guest, or one with its
// former VMID.
type renumbering struct {
	Guest job.Job // with its new VMID
	Dir   string  // of the node's stores

	// Journals is the file of a store that exists while a run has not been applied, and Lists are those
	// that name the volumes and undo logs of the copy.
	Journals string
	Lists    []string
}

// Follow renames the volumes and files, and then moves them to the guest's record. It may be repeated. What
// cannot be renamed stays in the trash.
func (f renumbering) Follow(ctx context.Context) error {
	node := f.Guest.Node
	r, err := replica.Read(view.Of(f.Guest.Tree), f.Guest.VMID)
	part := r.Former.On(node)
	if err != nil || part == nil {
		return err
	}
	_, err = os.Stat(replica.StoreOf(f.Dir, part.VMID).Path(f.Journals))
	if isHalfApplied := err == nil; isHalfApplied || r.IsLiveOn(node) || !r.Copies[node].IsEmpty() {
		delete(part.Copies, node)
	}
	if err := f.renameVolumes(ctx, part); err != nil {
		return err
	}
	names, err := f.moveFiles(part)
	if err != nil {
		return err
	}
	text, _ := json.Marshal(part) // strings and numbers always encode
	var renamed replica.Former
	if err := json.Unmarshal([]byte(names.Replace(string(text))), &renamed); err != nil {
		return err
	}
	_, err = replica.Update(ctx, f.Guest.Tree, f.Guest.VMID, func(r *replica.Record) error {
		if r.Former.On(node) == nil {
			return replica.ErrUnchanged
		}
		if own, has := renamed.Copies[node]; has && !r.IsLiveOn(node) {
			own.InSync, own.Obsolete = false, nil // the guest may have run since
			r.Copies[node] = own
		}
		r.Keep(node, renamed.Kept[node]...)
		r.Former, r.Pinned = r.Former.Without(node), append(r.Pinned, renamed.Pinned...)
		slices.SortStableFunc(r.Pinned, func(a, b replica.PinnedState) int { return cmp.Compare(b.Time, a.Time) })
		return nil
	})
	return err
}

// newName returns a volume ID with the new VMID in place of the old one.
func (f renumbering) newName(volume string, old uint32) string {
	id, name, _ := strings.Cut(volume, ":")
	if file, isInDir := strings.CutPrefix(name, fmt.Sprint(old, "/")); isInDir {
		name = fmt.Sprint(f.Guest.VMID, "/", file)
	}
	return id + ":" + strings.Replace(name, fmt.Sprintf("-%d-", old), fmt.Sprintf("-%d-", f.Guest.VMID), 1)
}

// renameVolumes takes the volumes that it cannot rename out of a node's part.
func (f renumbering) renameVolumes(ctx context.Context, part *replica.Former) error {
	node := f.Guest.Node
	own, hasCopy := part.Copies[node]
	for _, volume := range slices.Concat(own.Volumes(), part.Kept[node]) {
		isRenamed, err := f.renameVolume(ctx, volume, f.newName(volume, part.VMID))
		if err != nil {
			return fmt.Errorf("volume '%s': %w", volume, err)
		}
		if isRenamed {
			continue
		}
		own.Lose(volume)
		maps.DeleteFunc(own.Unfinished, func(_, other string) bool { return other == volume })
		if kept := part.Kept[node]; kept != nil {
			part.Kept[node] = slices.DeleteFunc(kept, func(other string) bool { return other == volume })
		}
	}
	if hasCopy {
		part.Copies[node] = own
	}
	return nil
}

// renameVolume leaves a volume alone that has left the trash: its name may be another guest's by now.
func (f renumbering) renameVolume(ctx context.Context, old, name string) (isRenamed bool, err error) {
	catalog := f.Guest.Catalog
	hasOld, e1 := volumes.Exists(ctx, catalog, old)
	hasNew, e2 := volumes.Exists(ctx, catalog, name)
	at, e3 := catalog.Locate(name)
	switch err := cmp.Or(e1, e2, e3); {
	case err != nil:
		return false, err
	case !hasOld && hasNew: // by an earlier attempt
	case !hasOld || hasNew || !catalog.IsInTrash(old):
		return false, nil
	default:
		if _, err := catalog.Rename(ctx, old, storage.Request{VMID: f.Guest.VMID, Name: at.Volume.File}); err != nil {
			return false, ctx.Err()
		}
	}
	return true, catalog.ReleaseFromTrash(ctx, old)
}

// moveFiles moves the undo logs of a node's part and the lists of its store, and returns all old and new names.
func (f renumbering) moveFiles(part *replica.Former) (*strings.Replacer, error) {
	node := f.Guest.Node
	own := part.Copies[node]
	pairs := []string{fmt.Sprintf(`"job":"%d-`, part.VMID), fmt.Sprintf(`"job":"%d-`, f.Guest.VMID)}
	named := slices.Concat(own.Volumes(), part.Kept[node])
	for _, state := range (replica.Record{Copies: part.Copies, Pinned: part.Pinned}).StatesOn(node) {
		for _, d := range state.Disks {
			named = append(named, d.Volume, cmp.Or(d.Source, d.Volume))
			for _, log := range slices.DeleteFunc([]string{d.Undo, d.Image}, func(path string) bool { return path == "" }) {
				moved := filepath.Join(filepath.Dir(filepath.Dir(log)), fmt.Sprint(f.Guest.VMID), filepath.Base(log))
				if err := errors.Join(os.MkdirAll(filepath.Dir(moved), 0o700), os.Rename(log, moved)); err != nil && !errors.Is(err, fs.ErrNotExist) {
					return nil, err
				}
				pairs = append(pairs, log, moved)
			}
		}
	}
	for _, volume := range named {
		pairs = append(pairs, volume, f.newName(volume, part.VMID))
	}
	names := strings.NewReplacer(pairs...)
	from, to := replica.StoreOf(f.Dir, part.VMID), replica.StoreOf(f.Dir, f.Guest.VMID)
	for _, list := range f.Lists {
		var content map[string]json.RawMessage
		if from.Load(list, &content) != nil { // it was moved before, or is of no use
			continue
		}
		delete(content, "format") // which the store writes
		for key, value := range content {
			content[key] = json.RawMessage(names.Replace(string(value)))
		}
		if err := to.Save(list, content); err != nil {
			return nil, err
		}
		if err := from.Remove(list); err != nil {
			return nil, err
		}
	}
	return names, nil
}
