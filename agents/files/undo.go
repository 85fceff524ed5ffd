package files

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"etcpve/agents/files/actions"
	"etcpve/agents/kit/guests/history"
	"etcpve/agents/kit/method"
	"etcpve/agents/treesync"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/user"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// revert undoes one action, and leaves later changes as they are.
func (d domain) revert(ctx context.Context, c *method.Call) (any, error) {
	r, err := d.newLogReader(c)
	if err != nil {
		return nil, err
	}
	a, _, err := r.action()
	if err != nil {
		return nil, err
	}
	for _, f := range a.UndoneFiles() {
		if _, _, ok, err := r.visible(f); !ok {
			return nil, cmp.Or(err, error(&method.Refusal{Status: http.StatusForbidden, Text: fmt.Sprintf("Permission check failed (change %d includes files that you cannot read)", a.ID)}))
		}
	}
	var records []treesync.Change
	changes, err := d.undoOf(ctx, r.Log, a)
	if err == nil {
		records, err = r.Log.ReturnOfSecrets(a, changes)
	}
	if err != nil {
		return nil, refused(fmt.Errorf("cannot undo change %d: %w", a.ID, err))
	}
	warnings, err := d.warnOfSecrets(changes)
	if err != nil {
		return nil, err
	}
	outcome, err := d.commit(ctx, c, changes, cmp.Or(c.Values["message"], fmt.Sprint("Undo change ", a.ID)), records...)
	answer, _ := outcome.(method.Record)
	if answer != nil && warnings != nil {
		answer["warnings"] = warnings
	}
	if answer["committed"] == 1 {
		if err := d.takeVolumesOutOfTrash(ctx, changes); err != nil {
			c.Warnf("warning: the trash still lists a disk that is back: %v", err)
		}
	}
	return outcome, err
}

// mayUndo reports whether the caller has the rights to take an action back. The undo itself is judged by the present files.
func (r logReader) mayUndo(a *actions.Action) bool {
	if r.call.Root() || r.call.Shell() {
		return true
	}
	return !slices.ContainsFunc(a.UndoneFiles(), func(f actions.File) bool {
		before, after, isVisible, _ := r.visible(f) // what cannot be read cannot be undone
		if !isVisible {
			return true
		}
		refusal, isRefused := errors.AsType[*method.Refusal](r.mayCommit(r.call, treesync.Change{Path: f.Path, Old: after, New: before}))
		return isRefused && refusal.Status == http.StatusForbidden
	})
}

// warnOfSecrets names the API tokens that some changes bring back without their secret, and the users who return with their password.
func (d domain) warnOfSecrets(changes []treesync.Change) (warnings []string, err error) {
	i := slices.IndexFunc(changes, func(c treesync.Change) bool { return c.Path == user.File })
	if i < 0 {
		return nil, nil
	}
	content, e1 := view.Of(d.Tree).Text(kept.AccessFile)
	records, e2 := kept.ParseRecords([]byte(content))
	content, e3 := view.Of(d.Tree).Text(kept.RevokedFile)
	revocations, e4 := kept.ParseRevocations(content)
	if err := cmp.Or(e1, e2, e3, e4); err != nil {
		return nil, err
	}
	isKept := map[kept.Object]bool{} // the token's secret, or the user's password
	for _, r := range records.List {
		for _, s := range r.Secrets {
			switch {
			case revocations.IsRevoked(s):
			case s.File == user.TokenFile:
				isKept[kept.Token.Named(s.Owner)] = true
			case s.File == user.ShadowFile:
				isKept[kept.User.Named(s.User())] = true
			}
		}
	}
	now, undone := kept.Defined(user.File, string(changes[i].Old)), kept.Defined(user.File, string(changes[i].New))
	for _, o := range slices.Sorted(maps.Keys(undone)) {
		switch _, exists := now[o]; {
		case exists:
		case o.Type() == kept.User && isKept[o]:
			warnings = append(warnings, fmt.Sprintf("the user %s comes back with the former password", o.Name()))
		case o.Type() == kept.Token && !isKept[o]:
			warnings = append(warnings, fmt.Sprintf("the token %s comes back without its secret, which was revoked; generate a new one", o.Name()))
		}
	}
	return warnings, nil
}

// takeVolumesOutOfTrash removes the entries of the deleted disks that an undo has given back to their guests.
func (d domain) takeVolumesOutOfTrash(ctx context.Context, changes []treesync.Change) (err error) {
	bin := trash.Dir(ctx, d.Tree)
	for _, change := range changes {
		g, isGuest := layout.GuestOf(change.Path)
		if !isGuest {
			continue
		}
		config, _ := guest.Parse(g.Kind, g.VMID, string(change.New)) // the commit has checked it
		entries, failure := bin.Entries(g.VMID)
		err = errors.Join(err, failure)
		for _, e := range entries {
			isOneDisk := e.Reason == trash.VolumeRemoved && e.Node == g.Node && len(e.Volumes) == 1 && !e.Obsolete && !e.NeverExpires
			if isOneDisk && isNewlyNamed(e.Volumes[0], config, change.Old) {
				err = errors.Join(err, bin.Forget(e))
			}
		}
	}
	return err
}

func isNewlyNamed(volume string, now *guest.Config, before []byte) bool {
	old, _ := guest.Parse(now.Kind, now.VMID, string(before)) // what cannot be read names nothing
	return slices.Contains(trash.OwnVolumes(now), volume) && !slices.Contains(trash.OwnVolumes(old), volume)
}

// undoOf follows the guests of an action to their present VMIDs, and refuses to apply the past of one
// guest to another.
func (d domain) undoOf(ctx context.Context, log *actions.Log, a *actions.Action) ([]treesync.Change, error) {
	ids, err := d.identitiesAt(log, a)
	if err != nil {
		return nil, err
	}
	past, moves := pastGuests{d.Tree, a.ID, ids}, []trash.Renumbering(nil)
	for _, vmid := range slices.Sorted(maps.Keys(ids)) {
		move, isRenumbered := trash.Of(view.Of(d.Tree)).Renumbering(vmid, ids[vmid])
		if !isRenumbered {
			continue
		}
		if _, isInvolved := ids[move.To.VMID]; isInvolved {
			reason := fmt.Sprintf("guest %d has been renumbered to %d since, and the change is about that VMID too", vmid, move.To.VMID)
			return nil, &actions.UndoError{Reason: reason, Conflict: true}
		}
		moves, ids[move.To.VMID] = append(moves, move), ids[vmid]
	}
	removed, err := log.RemovedGuests(ctx, a.ID)
	if err != nil {
		return nil, err
	}
	for _, f := range a.Files {
		vmid, ok := actions.GuestOf(f.Path)
		isFollowed := slices.ContainsFunc(moves, func(m trash.Renumbering) bool { return m.From == vmid })
		if mayBeReplaced := removed[vmid] || ids[vmid] != ""; ok && mayBeReplaced && !isFollowed {
			if err := past.checkSame(vmid, f.Path); err != nil {
				return nil, err
			}
		}
	}
	changes, err := log.Undo(a, moves...)
	for _, change := range changes {
		if err == nil {
			err = past.checkNewMemberships(change)
		}
	}
	return changes, err
}

// identitiesAt returns the identity of each guest that an action concerns, by the VMID that it had then.
// It is "" for a free VMID, and for a guest of a release that had no identities.
func (d domain) identitiesAt(log *actions.Log, a *actions.Action) (map[uint32]string, error) {
	ids := map[uint32]string{}
	for _, f := range a.UndoneFiles() {
		before, after, err := log.Contents(f)
		if err != nil {
			return nil, err
		}
		vmids := trash.ChangedMembers(f.Path, string(before), string(after))
		if vmid, ok := actions.GuestOf(f.Path); ok {
			vmids = append(vmids, vmid)
		}
		_, isGuest := layout.GuestOf(f.Path)
		for _, vmid := range vmids {
			if ids[vmid] == "" {
				if ids[vmid], err = history.GuestID(d.Tree, vmid, a.ID, isGuest && before == nil); err != nil {
					return nil, err
				}
			}
		}
	}
	return ids, nil
}

// pastGuests are the guests of one commit.
type pastGuests struct {
	tree   pvefs.Tree
	commit uint64
	ids    map[uint32]string // as from identitiesAt
}

// checkNewMemberships refuses an undo that would give the permissions, pool or jobs of an earlier
// guest to the one that has its VMID now.
func (p pastGuests) checkNewMemberships(change treesync.Change) error {
	before, after := string(change.Old), string(change.New)
	for _, vmid := range trash.ChangedMembers(change.Path, before, after) {
		if trash.WithoutNewMemberships(change.Path, before, after, vmid) == after {
			continue
		}
		if err := p.checkSame(vmid, change.Path); err != nil {
			return err
		}
	}
	return nil
}

// checkSame refuses to take back a change of a file if a VMID has got another guest since. Where an
// identity is missing, the removals of the guest's file decide.
func (p pastGuests) checkSame(vmid uint32, path string) error {
	was, is := p.ids[vmid], trash.Of(view.Of(p.tree)).GuestID(vmid)
	isSame := was == is
	if was == "" || is == "" {
		l, err := history.GuestLifetime(p.tree, vmid)
		if err != nil {
			return err
		}
		isSame = p.commit >= l.Created.Index
	}
	if isSame {
		return nil
	}
	return &actions.UndoError{Path: path, Reason: fmt.Sprintf("VMID %d was given to another guest since", vmid), Conflict: true}
}
