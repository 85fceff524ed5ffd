package actions

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/treesync"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/journal"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/rules/merge"
	"etcpve/cfs/format/rules/owned"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/user"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// An UndoError says why an action cannot be undone.
type UndoError struct {
	Path, Reason string
	// Conflict says that the reason is a later change.
	Conflict bool
}

func (e *UndoError) Error() string { return strings.TrimPrefix(e.Path+": "+e.Reason, ": ") }

// insteadOfUndo names the way back from tasks that have changed disks or moved a guest, which
// an older file would only misdescribe.
var insteadOfUndo = map[string]string{
	"snapshot":    "delete the snapshot instead",
	"delsnapshot": "the data of the snapshot is gone",
	"rollback":    "the disks were overwritten; roll back to another snapshot or restore a backup",
	"restore":     "the disks were written from a backup; destroy the guest or restore another backup",
	"move":        "move the disk back instead",
	"move_volume": "move the volume back instead",
	"resize":      "a disk cannot shrink",
	"template":    "clone the template instead",
	"migrate":     "migrate the guest back instead",
	"tunnel":      "migrate the guest back instead",
	"renumber":    "renumber the guest again instead",
	"suspend":     "resume the guest instead",
	"resume":      "suspend the guest instead",
	"enrollkeys":  "the keys were written to the EFI disk",
}

// InsteadOfUndo returns the way back from an action that cannot be undone, or "".
func (a *Action) InsteadOfUndo() string {
	if len(a.Files) == 1 && a.Files[0].Path == journal.LastFenceFile {
		return "start the node again instead"
	}
	if a.isOnlyAnOrder() {
		return "give HA the opposite order instead"
	}
	return insteadOfUndo[verbOf(a.Task)]
}

func (a *Action) isOnlyAnOrder() bool { return len(a.Files) == 1 && a.Files[0].Path == OrdersFile }

// UndoneFiles returns the files of an action that its undo is about. The file system itself
// removes and restores the passwords of users that come and go, and the HA master empties its queue.
func (a *Action) UndoneFiles() []File {
	hasUsers := slices.ContainsFunc(a.Files, func(f File) bool { return f.Path == user.File })
	return slices.DeleteFunc(slices.Clone(a.Files), func(f File) bool {
		isSecretOfUsers := hasUsers && slices.Contains(secretsOf[user.File], f.Path)
		return isSecretOfUsers || f.Path == OrdersFile
	})
}

// Undo returns the changes that take an action out of the present tree, sorted by path. Later
// changes of other keys stay, and so do the locks, snapshots and unused disks of guests. moves are
// the guests of the action that have another VMID now.
func (l *Log) Undo(a *Action, moves ...trash.Renumbering) ([]treesync.Change, error) {
	if advice := a.InsteadOfUndo(); advice != "" {
		what := "the task " + cmp.Or(a.Task, "of fencing")
		if a.isOnlyAnOrder() {
			what = "an order"
		}
		return nil, &UndoError{Reason: fmt.Sprintf("%s cannot be undone: %s", what, advice)}
	}
	u := undoing{tree: view.New(l.tree), before: treesync.Files{}, after: treesync.Files{}, removed: map[uint32]bool{}}
	// Guests come first: the undo of a power file depends on whether its guest stays.
	files := a.UndoneFiles()
	for _, ofGuests := range []bool{true, false} {
		for _, f := range files {
			before, after, err := l.Contents(f)
			for _, m := range moves {
				before, after = m.Content(f.Path, before), m.Content(f.Path, after)
				f.Path, f.From = m.Path(f.Path), m.Path(f.From)
			}
			switch _, isGuest := layout.GuestOf(f.Path); {
			case err != nil, isGuest != ofGuests:
			case isGuest:
				err = u.addGuest(f, before, after)
			default:
				err = u.addFile(f, before, after)
			}
			if err != nil {
				return nil, err
			}
		}
	}
	if err := u.revertGuests(l.tree); err != nil {
		return nil, err
	}
	if err := u.checkInheritance(a); err != nil {
		return nil, err
	}
	slices.SortFunc(u.changes, func(a, b treesync.Change) int { return cmp.Compare(a.Path, b.Path) })
	return u.changes, nil
}

// ReturnOfSecrets returns the change of the file system's records by which the users whom an undo restores
// get their passwords and second factors back, although user.cfg keeps later changes.
func (l *Log) ReturnOfSecrets(a *Action, undo []treesync.Change) ([]treesync.Change, error) {
	i := slices.IndexFunc(a.Files, func(f File) bool { return f.Path == user.File })
	j := slices.IndexFunc(undo, func(c treesync.Change) bool { return c.Path == user.File })
	if i < 0 || j < 0 {
		return nil, nil
	}
	before, _, e1 := l.Contents(a.Files[i])
	content, e2 := view.New(l.tree).Text(kept.AccessFile)
	records, e3 := kept.ParseRecords([]byte(content))
	if err := errors.Join(e1, e2, e3); err != nil || !records.MarkUndone(string(before), string(undo[j].New)) {
		return nil, err
	}
	return []treesync.Change{{Path: kept.AccessFile, Old: []byte(content), New: records.Bytes()}}, nil
}

// An undoing collects the changes that undo one action.
type undoing struct {
	tree          *view.View
	changes       []treesync.Change
	before, after treesync.Files  // of the guests that the action has created or changed
	removed       map[uint32]bool // the guests that the undo removes
}

func (u *undoing) current(name string) ([]byte, error) {
	content, err := u.tree.Read(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return append([]byte{}, content...), err
}

func isSame(a, b []byte) bool { return (a == nil) == (b == nil) && bytes.Equal(a, b) }

// addFile undoes the change of a file that is no guest's configuration.
func (u *undoing) addFile(f File, before, after []byte) error {
	if ending := path.Ext(f.Path); f.Path == corosync.File || ending == ".pem" || ending == ".key" {
		return &UndoError{Path: f.Path, Reason: "the membership, keys and certificates of the cluster cannot be undone; use pvecm or pvenode"}
	}
	if _, wasGuest := layout.GuestOf(f.From); wasGuest {
		return &UndoError{Path: f.Path, Reason: "rename the file back to " + f.From + " instead"}
	}
	if f.From != "" {
		return errors.Join(u.revert(f.From, before, nil), u.revert(f.Path, nil, after))
	}
	if vmid, isPower := layout.PowerOf(f.Path); isPower && u.removed[vmid] {
		return nil // the file system removes it with the guest
	} else if isPower && before == nil {
		before = []byte("stopped\n")
	}
	return u.revert(f.Path, before, after)
}

func (u *undoing) revert(name string, before, after []byte) error {
	now, err := u.current(name)
	if err != nil || isSame(now, before) {
		return err
	}
	wanted := before
	switch {
	case isSame(now, after):
	case now == nil:
		return &UndoError{name, "the file was removed since", true}
	case after == nil:
		return &UndoError{name, "the file was created again since", true}
	default:
		text, conflicts := merge.File(name, string(after), string(now), string(before), merge.Current)
		if conflicts != nil {
			return changedAgain(name, conflicts[0])
		}
		wanted = []byte(text)
	}
	if !isSame(now, wanted) {
		u.changes = append(u.changes, treesync.Change{Path: name, Old: now, New: wanted})
	}
	return nil
}

// checkInheritance refuses to give the rights of a deleted user, group or role to a new one of its name.
func (u *undoing) checkInheritance(a *Action) error {
	i := slices.IndexFunc(u.changes, func(c treesync.Change) bool { return c.Path == user.File })
	if i < 0 {
		return nil
	}
	content, e1 := u.tree.Text(kept.AccessFile)
	records, e2 := kept.ParseRecords([]byte(content))
	if err := errors.Join(e1, e2); err != nil {
		return err
	}
	inherited := records.Inherited(string(u.changes[i].Old), string(u.changes[i].New), a.Time)
	if len(inherited) == 0 {
		return nil
	}
	o := slices.Min(slices.Collect(maps.Values(inherited)))
	return &UndoError{user.File, fmt.Sprintf("the name '%s' was given to another %s since", o.Name(), o.Type()), true}
}

func changedAgain(name string, c merge.Conflict) error {
	return &UndoError{name, c.String() + " has been changed again since then; undo the later change first", true}
}

func parse(g layout.Guest, content []byte) *guest.Config {
	c, _ := guest.Parse(g.Kind, g.VMID, string(content)) // the commit checks the syntax
	return c
}

// addGuest checks that the change of a guest can be undone, and notes it.
func (u *undoing) addGuest(f File, before, after []byte) error {
	g, _ := layout.GuestOf(f.Path)
	switch was, wasGuest := layout.GuestOf(cmp.Or(f.From, f.Path)); {
	case !wasGuest || was.Kind != g.Kind:
		return &UndoError{Path: f.Path, Reason: "rename the file back to " + f.From + " instead"}
	case was.VMID != g.VMID:
		return &UndoError{Path: f.Path, Reason: fmt.Sprintf("change the guest's VMID back to %d instead", was.VMID)}
	}
	at, exists, err := u.tree.Locate(g.VMID)
	switch {
	case err != nil:
		return err
	case after == nil && exists:
		return &UndoError{at.Path(), "a guest with this VMID exists again", true}
	case after == nil:
		return u.restoreGuest(g, before)
	case !exists && before == nil:
		u.removed[g.VMID] = true
		return nil
	case !exists || at.Kind != g.Kind:
		return &UndoError{f.Path, "the guest was removed since", true}
	}
	content, err := u.current(at.Path())
	if err != nil {
		return err
	}
	isActive, err := holding.IsActive(u.tree, g.VMID)
	if err != nil {
		return err
	}
	now := parse(g, content)
	switch {
	case now.Main.Has("lock"):
		return &UndoError{at.Path(), fmt.Sprintf("the guest is locked (%s)", now.Main.Get("lock")), true}
	case before == nil && len(now.Snapshots) > 0:
		return &UndoError{at.Path(), "the guest has snapshots, which would be lost with it; delete them first, or destroy the guest", true}
	case before == nil && now.Main.Bool(g.Kind, "template") && len(trash.OwnVolumes(now)) > 0:
		return &UndoError{at.Path(), "the guest is a template, whose disks linked clones may need; destroy it instead, which checks that", true}
	case before == nil && isActive:
		return &UndoError{at.Path(), "the guest would keep running without its configuration; stop it first", true}
	case before == nil:
		u.removed[g.VMID] = true
		u.before[f.Path], u.after[f.Path] = after, after
	default:
		u.before[cmp.Or(f.From, f.Path)], u.after[f.Path] = withReplacedVolumes(g, before, after), after
		return u.checkDetached(at, parse(g, before), parse(g, after), now)
	}
	return nil
}

// withReplacedVolumes returns the file before a change, with the volumes that the change has attached as
// unused ones. So the undo does not count as an outdated copy, and attaches the earlier volumes again.
func withReplacedVolumes(g layout.Guest, before, after []byte) []byte {
	old := parse(g, before)
	named := inventory.Summarize(old).Volumes
	for _, m := range inventory.Mentions(parse(g, after)) {
		if m.Attached && !named[m.Volume].Current && inventory.NamedAfter(m.Volume) == g.VMID {
			_ = guestkit.AddUnused(old.Main, m.Volume) // without a free key, the present volume stays
		}
	}
	if text, err := guest.Update(string(before), old); err == nil {
		return []byte(text)
	}
	return before
}

// checkDetached refuses to attach a volume again that was deleted or given to another guest.
func (u *undoing) checkDetached(g layout.Guest, before, after, now *guest.Config) error {
	record, err := inventory.Read(u.tree, g.VMID)
	if err != nil {
		return err
	}
	own, listed := trash.OwnVolumes(before), trash.OwnVolumes(now)
	var missing []string
	for _, v := range guest.Volumes(g.Kind, before.Main) {
		_, isRecorded := record.Volumes[v.Volume]
		if after.Main.Get(v.Key) != before.Main.Get(v.Key) && slices.Contains(own, v.Volume) && !slices.Contains(listed, v.Volume) && !isRecorded {
			missing = append(missing, v.Volume)
		}
	}
	return u.checkTrash(g, missing)
}

// checkTrash refuses volumes that are not in the trash of a guest.
func (u *undoing) checkTrash(g layout.Guest, volumes []string) error {
	if len(volumes) == 0 {
		return nil
	}
	entries, err := trash.Bin{View: u.tree}.Entries(g.VMID)
	if err != nil {
		return err
	}
	for _, volume := range volumes {
		if !slices.ContainsFunc(entries, func(e trash.Entry) bool { return slices.Contains(e.Volumes, volume) }) {
			return &UndoError{Path: g.Path(), Reason: fmt.Sprintf("the volume %s is gone and not in the trash; restore it from a backup", volume)}
		}
	}
	return nil
}

// restoreGuest saves the file of a removed guest again, on which the file system takes it out of the trash.
func (u *undoing) restoreGuest(g layout.Guest, content []byte) error {
	if err := u.checkTrash(g, trash.OwnVolumes(parse(g, content))); err != nil {
		return err
	}
	u.changes = append(u.changes, treesync.Change{Path: g.Path(), New: content})
	return nil
}

// revertGuests compares key by key, so that the values which agents have filled in are no conflict.
func (u *undoing) revertGuests(tree fs.FS) error {
	if len(u.after) == 0 {
		return nil
	}
	base := maps.Clone(u.after)
	maps.DeleteFunc(base, func(name string, _ []byte) bool { vmid, _ := GuestOf(name); return u.removed[vmid] })
	changes, err := treesync.Changes(tree, u.before, treesync.Options{Base: base})
	if err != nil {
		return err
	}
	edited := map[uint32]treesync.Change{}
	for _, c := range changes {
		vmid, _ := GuestOf(c.Path)
		if edited[vmid] = c; c.Conflicts != nil {
			return changedAgain(c.Path, c.Conflicts[0])
		} else if u.removed[vmid] {
			return &UndoError{c.Path, "the same settings were changed again since", true}
		}
	}
	for name, after := range u.after {
		g, _ := layout.GuestOf(name)
		c, isEdited := edited[g.VMID]
		if !isEdited {
			at, _, err := u.tree.Locate(g.VMID)
			if c.Path = at.Path(); err == nil {
				c.Old, err = u.current(c.Path)
			}
			if c.New = c.Old; err != nil {
				return err
			}
		}
		if u.removed[g.VMID] {
			c.New = nil
		} else if c.New, err = u.revertUnsynced(g, u.before[name], after, c.New); err != nil {
			return err
		}
		if c.From != "" || !isSame(c.Old, c.New) {
			u.changes = append(u.changes, c)
		}
	}
	return nil
}

// revertUnsynced takes back the parts of a guest's change that treesync leaves alone.
func (u *undoing) revertUnsynced(g layout.Guest, before, after, content []byte) ([]byte, error) {
	content, err := withoutAddedSecrets(g, before, after, content)
	if err != nil {
		return nil, err
	}
	return u.withDeletedVolumes(g, before, after, content)
}

// withDeletedVolumes lists the unused volumes again that the action has deleted, if the trash has them.
func (u *undoing) withDeletedVolumes(g layout.Guest, before, after, content []byte) ([]byte, error) {
	record, err := inventory.Read(u.tree, g.VMID)
	if err != nil {
		return nil, err
	}
	old, c := parse(g, before).Main, parse(g, content)
	listed := slices.Concat(trash.OwnVolumes(parse(g, after)), trash.OwnVolumes(c))
	var deleted []string
	for _, key := range old.Series("unused") {
		volume := guest.BareVolume(old.Get(key))
		_, isRecorded := record.Volumes[volume] // only its line was removed, and the agent lists it again
		if trash.OwnerOf(volume) == g.VMID && !slices.Contains(listed, volume) && !isRecorded {
			deleted, err = append(deleted, volume), errors.Join(err, guestkit.AddUnused(c.Main, volume))
		}
	}
	if len(deleted) == 0 {
		return content, nil
	}
	if err := cmp.Or(err, u.checkTrash(g, deleted)); err != nil {
		return nil, err
	}
	text, err := guest.Update(string(content), c)
	return []byte(text), err
}

// withoutAddedSecrets removes a password that the action has added: treesync keeps all passwords.
func withoutAddedSecrets(g layout.Guest, before, after, content []byte) ([]byte, error) {
	old, changed, c := withPending(parse(g, before)), withPending(parse(g, after)), parse(g, content)
	added := slices.DeleteFunc(changed.Keys(), func(key string) bool {
		return before == nil || !treesync.IsSecret(g.Kind, key) || old.Has(key) || c.Main.Get(key) != changed.Get(key)
	})
	if len(added) == 0 {
		return content, nil
	}
	c.Main.Delete(added...)
	text, err := guest.Update(string(content), c)
	return []byte(text), err
}

// KeepState returns an older version of a file with the facts that belong to the product as they are now.
func KeepState(tree *view.View, name, version, now string) string {
	if now == "" {
		return string(withoutLock(name, []byte(version)))
	}
	return owned.Tree{View: tree}.KeepAll(name, now, version)
}
