package gitops

import (
	"context"
	"maps"
	"slices"

	"etcpve/agents/gitops/gitcall"
	"etcpve/agents/treesync"
	"etcpve/cfs/format/rules/attachment"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/layout"
)

// A reuse is a guest of the applied commit that one later commit removes, and whose VMID another one gives
// to a different guest. Merged as one edit, they would give the old disks to the new guest. So the
// guest is removed in a transaction of its own, which has nothing else of the commits in between.
type reuse struct {
	vmid      uint32
	removedBy gitcall.Commit
	goneFrom  []string // the shared files that no longer name the VMID in that commit
}

// A followedGuest is a guest of the applied commit, as far as a series of commits has been read.
type followedGuest struct {
	kind    layout.Kind
	text    string // its last file
	removal *reuse // nil while it is there
}

type followedGuests map[uint32]*followedGuest

func followGuests(files treesync.Files) followedGuests {
	guests := followedGuests{}
	for vmid, g := range treesync.GuestsOf(files) {
		guests[vmid] = &followedGuest{kind: g.Kind, text: string(files[g.Path()])}
	}
	return guests
}

// advance reads the next commit, and returns the guests whose VMIDs belong to others in it.
func (guests followedGuests) advance(c gitcall.Commit, files treesync.Files) (reuses []reuse) {
	present := followGuests(files)
	for _, vmid := range slices.Sorted(maps.Keys(guests)) {
		was, now := guests[vmid], present[vmid]
		switch {
		case now == nil && was.removal == nil:
			was.removal = &reuse{vmid: vmid, removedBy: c, goneFrom: sharedFilesWithout(vmid, files)}
		case now == nil:
		case was.removal == nil || was.returnsAs(vmid, now):
			guests[vmid] = now
		default:
			reuses = append(reuses, *was.removal)
		}
	}
	return reuses
}

func (g *followedGuest) returnsAs(vmid uint32, other *followedGuest) bool {
	return g.kind == other.kind && trash.Rewrite{Kind: g.kind, VMID: vmid, Old: g.text, New: other.text, ByRoot: true, FromRepository: true}.IsSameGuest()
}

func sharedFilesWithout(vmid uint32, files treesync.Files) []string {
	return slices.DeleteFunc(attachment.SharedFiles(), func(path string) bool {
		return attachment.Without(path, string(files[path]), vmid) != string(files[path])
	})
}

// freedVMIDs are guests that were removed ahead of the commit which reuses their VMIDs, each with the
// shared files that it has left too.
type freedVMIDs map[uint32][]string

// removeFrom returns the files of a commit without these guests.
func (freed freedVMIDs) removeFrom(files treesync.Files) treesync.Files {
	files = maps.Clone(files)
	for vmid, shared := range freed {
		maps.DeleteFunc(files, func(path string, _ []byte) bool { return treesync.VMIDOf(path) == vmid })
		for _, path := range shared {
			if files[path] != nil {
				files[path] = append([]byte{}, attachment.Without(path, string(files[path]), vmid)...)
			}
		}
	}
	return files
}

// A removal leads from the applied commit to the same one without the guests whose VMIDs are reused.
type removal struct {
	by       gitcall.Commit
	revision revision
	snapshot gitcall.Snapshot
}

// removalBefore returns what has to be removed before a step, or nil.
func (r *round) removalBefore(ctx context.Context, next step) (*removal, error) {
	base, err := r.appliedFiles(ctx)
	if err != nil || len(next.reuses) == 0 {
		return nil, err
	}
	guests, freed := followGuests(base), freedVMIDs{}
	m := &removal{by: next.Commit, revision: revision{r.state.Commit, freed}, snapshot: r.applied}
	for _, u := range next.reuses {
		if guests[u.vmid] == nil || r.removed[u.vmid] {
			continue
		}
		if freed[u.vmid] = u.goneFrom; u.removedBy.Untrusted == "" {
			m.by = u.removedBy
		}
	}
	if len(freed) == 0 {
		return nil, nil
	}
	m.snapshot.Files = freed.removeFrom(base)
	maps.Copy(freed, r.state.Freed)
	return m, nil
}

// previewRemoval returns the changes of a removal, and those that a commit's files would make after it.
func (r *round) previewRemoval(ctx context.Context, m *removal, files treesync.Files) (first, then []treesync.Change, err error) {
	if first, err = r.changesTo(ctx, m.snapshot.Files); err != nil {
		return nil, nil, err
	}
	identities := r.identities.After(r.applied.Files, m.snapshot.Files, first)
	then, err = r.compare(files, treesync.Options{Base: m.snapshot.Files, Identities: identities, Earlier: first})
	return first, then, err
}
