package keeper

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout"
	"etcpve/cfs/tree"
)

// prepareAccessFile prepares a save of a file that defines objects of user.cfg. Removing the file deletes nothing
// yet: if it is written again at once, that is compared with what it was.
func (k *Keeper) prepareAccessFile(s save) (finish func() error, err error) {
	copyPath := kept.Removed.Path(s.path)
	if s.removes {
		return nothing, k.put(copyPath, s.before)
	}
	if last, removed := k.Tree.Lookup(copyPath); removed && s.before == "" && k.age(last) <= kept.Grace {
		s.before = string(last.Data)
	} else if removed {
		if err := k.confirmRemoval(s.path, string(last.Data)); err != nil {
			return nil, err
		}
	}
	finishChange, err := k.prepareAccess(s)
	return func() error {
		if err := finishChange(); err != nil {
			return err
		}
		return k.put(copyPath, "")
	}, err
}

// confirmRemoval deletes the objects of a file that stays removed.
func (k *Keeper) confirmRemoval(path, last string) error {
	if _, exists := k.Tree.Lookup(path); !exists {
		finish, err := k.prepareAccess(save{path: path, before: last})
		if err == nil {
			err = finish()
		}
		if err != nil {
			return err
		}
	}
	return k.put(kept.Removed.Path(path), "")
}

// prepareAccess records the objects that a save deletes, gives those that it brings back their
// secrets, and takes the old secrets from new objects with old names.
func (k *Keeper) prepareAccess(s save) (finish func() error, err error) {
	if s.before == s.after {
		return nothing, nil
	}
	c := k.newAccessChange(s)
	if s.definesResources() && !c.concernsNamedResource() {
		return nothing, nil
	}
	err = k.editRecords(c.record)
	if err == nil {
		err = k.removeSecrets(c.revoked)
	}
	if err == nil {
		err = k.restoreSecrets(c.restored)
	}
	if err != nil {
		return nil, err
	}
	return func() error {
		// Only now: a user must not be without a second factor while the save can still fail.
		if err := k.removeSecrets(c.orphaned); err != nil {
			return err
		}
		return k.editRecords(c.settle)
	}, nil
}

// editRecords changes the records. A tree in which nothing was ever deleted gets no file for them.
func (k *Keeper) editRecords(change func(*kept.Records)) error {
	return k.edit(kept.AccessFile, func(old string) (string, error) {
		content := []byte(old)
		if old == "" {
			content = k.orphans
		}
		r, err := kept.ParseRecords(content)
		if err != nil {
			return "", err
		}
		if change(r); old == "" && len(r.List) == 0 {
			return "", nil
		}
		content, err = fit(r, k.Now())
		return string(content), err
	})
}

// fit drops revoked secrets, and then the oldest records that only serve undo, until the rest fits into a file.
func fit(r *kept.Records, now time.Time) ([]byte, error) {
	content := r.Bytes()
	if len(content) > layout.MaxFile {
		for _, one := range r.List {
			one.Revoked = nil
		}
		content = r.Bytes()
	}
	if excess := len(content) - layout.MaxFile; excess > 0 {
		r.Dropped = now.Unix()
		r.List = slices.DeleteFunc(r.List, func(one *kept.Record) bool {
			if excess+dropMargin <= 0 || isNeeded(one) || one.Replaced != 0 && now.Sub(time.Unix(one.Replaced, 0)) < ticketLife {
				return false
			}
			excess -= len((&kept.Records{List: []*kept.Record{one}}).Bytes()) - len(`{"records":[]}`)
			return true
		})
		content = r.Bytes()
	}
	if len(content) > layout.MaxFile {
		return nil, fmt.Errorf("%s is full; delete fewer objects in one save, together with their entries: %w", kept.AccessFile, tree.ErrNoSpace)
	}
	return content, nil
}

const (
	dropMargin = 1 << 10                      // bytes that fit frees beyond what it must
	ticketLife = 2*time.Hour + 10*time.Minute // with the difference that clocks may have
	undoLife   = 30 * 24 * time.Hour          // for how long a deletion can be undone
)

// isNeeded reports whether a new object would inherit something without the record, or the users
// of a deleted realm would be let in again.
func isNeeded(r *kept.Record) bool {
	hasUsers := r.Object.Type() == kept.Realm && r.Replaced == 0 && len(r.Members) > 0
	return hasUsers || len(r.Entries) > 0 || slices.ContainsFunc(r.Secrets, func(s kept.Secret) bool { return !s.Moved })
}

// An accessChange is one save of user.cfg, domains.cfg, storage.cfg or the applied SDN configuration.
type accessChange struct {
	save
	k   *Keeper
	now int64

	was, is                     map[kept.Object]kept.Definition
	entriesBefore, entriesAfter map[kept.Entry]int           // of user.cfg
	naming                      map[kept.Object][]kept.Entry // those of entriesAfter that refer to an object
	history                     history

	undone   map[kept.Object]bool // whose deletion the save undoes
	outdated map[kept.Object]bool // whose earlier holder of the name the saved version was written for
	revoked  []kept.Secret        // of old objects whose names are taken
	restored []kept.Secret        // of objects that come back
	orphaned []kept.Secret        // of objects that go

	confirmed map[kept.Entry]bool // of removed guests, which count for the present ones
}

func (k *Keeper) newAccessChange(s save) *accessChange {
	c := &accessChange{save: s, k: k, now: k.Now().Unix(), was: kept.Defined(s.path, s.before), is: kept.Defined(s.path, s.after),
		naming: map[kept.Object][]kept.Entry{}, history: history{k: k, path: s.path, content: s.after}}
	if s.path == user.File {
		c.entriesBefore, c.entriesAfter = kept.Entries(s.before), kept.Entries(s.after)
	} else {
		c.entriesBefore = kept.Entries(k.read(user.File))
		c.entriesAfter = c.entriesBefore
	}
	for _, e := range slices.Sorted(maps.Keys(c.entriesAfter)) {
		for _, o := range e.Objects() {
			c.naming[o] = append(c.naming[o], e)
		}
	}
	if s.definesResources() { // an old version of user.cfg may bring back what was revoked before
		for _, o := range added(c.is, c.was) {
			c.naming[o] = slices.Compact(slices.Sorted(slices.Values(append(c.naming[o], k.pastEntries(o)...))))
		}
	}
	return c
}

// added returns the objects of one set that the other lacks.
func added(from, to map[kept.Object]kept.Definition) (all []kept.Object) {
	for o := range to {
		if _, ok := from[o]; !ok {
			all = append(all, o)
		}
	}
	slices.Sort(all)
	return all
}

func (s save) definesResources() bool { return s.path == kept.StorageFile || s.path == kept.VNetFile }

// concernsNamedResource reports whether a save deletes a storage or VNet that user.cfg names or
// has named, or defines one that has a record. Other saves of those files leave the records alone.
func (c *accessChange) concernsNamedResource() bool {
	if slices.ContainsFunc(added(c.is, c.was), func(o kept.Object) bool { return len(c.naming[o]) > 0 }) {
		return true
	}
	r, err := kept.ParseRecords([]byte(c.k.read(kept.AccessFile)))
	if err != nil {
		return false // nobody has any right while the records are unreadable
	}
	open := r.Open()
	return slices.ContainsFunc(added(nil, c.is), func(o kept.Object) bool { return open[o] != nil })
}

// record makes the changes to the records that must precede the save.
func (c *accessChange) record(r *kept.Records) {
	c.undone, c.revoked, c.restored, c.orphaned = map[kept.Object]bool{}, nil, nil, nil
	c.recordReturningEntries(r)
	c.recordGuestEntries(r)
	open := r.Open()
	for _, o := range added(c.was, c.is) {
		c.recordArrival(r, o, open[o])
	}
	c.followEdits(open)
	secrets, version, superseded := c.k.vault(), kept.Digest(c.before), map[*kept.Record]bool{}
	renamed, successor := c.replacedUser()
	for _, o := range added(c.is, c.was) {
		one := &kept.Record{Object: o, Deleted: c.now, Version: version, Line: kept.Digest(c.was[o].Text),
			Members: c.was[o].Members, Entries: slices.Clone(c.naming[o]), Secrets: secrets.Of(o)}
		if o.Type() == kept.Realm {
			one.Members = c.accountsOf(o)
		}
		if o == renamed {
			one.Successor = successor
		}
		c.orphaned = append(c.orphaned, one.Secrets...)
		r.List, superseded[open[o]] = append(r.List, one), true
	}
	r.List = slices.DeleteFunc(r.List, func(one *kept.Record) bool { return superseded[one] })
	c.recordMisspellings(r)
}

// replacedUser returns the user that a save removes and the one that it adds, if there is exactly one of each.
func (c *accessChange) replacedUser() (removed, successor kept.Object) {
	isNoUser := func(o kept.Object) bool { return o.Type() != kept.User }
	gone, come := slices.DeleteFunc(added(c.is, c.was), isNoUser), slices.DeleteFunc(added(c.was, c.is), isNoUser)
	if len(gone) != 1 || len(come) != 1 || !strings.HasSuffix(come[0].Name(), "@pve") { // a realm's sync renames nobody
		return "", ""
	}
	return gone[0], come[0]
}

// recordReturningEntries keeps the entries that an old version of user.cfg brings back from
// counting for the objects that have taken their names since.
func (c *accessChange) recordReturningEntries(r *kept.Records) {
	c.outdated = map[kept.Object]bool{}
	if c.path != user.File || c.appends {
		return
	}
	for _, one := range r.List {
		if t := one.Object.Type(); one.Replaced == 0 && !t.IsResource() || t == kept.Realm {
			continue
		}
		returning := slices.DeleteFunc(slices.Clone(c.naming[one.Object]), func(e kept.Entry) bool { return c.entriesBefore[e] != 0 })
		if one.Object.Type().IsResource() { // whose versions are those of another file
			wasLeft := func(e kept.Entry) bool { return slices.Contains(one.Entries, e) }
			c.outdated[one.Object] = c.outdated[one.Object] || slices.ContainsFunc(returning, wasLeft) && c.history.isOldVersion()
		} else if len(returning) > 0 && one.LastVersion() != "" && c.history.isVersionWith(one) {
			c.outdated[one.Object] = true
			one.Entries = slices.Compact(slices.Sorted(slices.Values(append(one.Entries, returning...))))
		}
	}
}

// accountsOf returns the users and tokens of a realm.
func (c *accessChange) accountsOf(realm kept.Object) (all []string) {
	for o := range kept.Defined(user.File, c.k.read(user.File)) {
		name := o.Name()
		if owner, _, isToken := user.CutToken(name); isToken {
			name = owner
		}
		if strings.HasSuffix(name, "@"+realm.Name()) {
			all = append(all, string(o))
		}
	}
	slices.Sort(all)
	return all
}

// recordArrival decides whether an object that a save adds is the deleted one or a new one.
func (c *accessChange) recordArrival(r *kept.Records, o kept.Object, old *kept.Record) {
	if old == nil {
		if o.Type() == kept.User && c.now-r.Dropped < int64(ticketLife.Seconds()) {
			r.List = append(r.List, &kept.Record{Object: o, Deleted: r.Dropped, Replaced: c.now})
		}
		return
	}
	sameLine := old.Line == kept.Digest(c.is[o].Text)
	// Unrelated VNets often have the same settings, so only the rollback of a transaction brings one back by them.
	isKnownByText := o.File() != user.File && (o.Type() != kept.VNet || c.k.isStaged)
	if !c.appends && old.Version != "" && (isKnownByText && sameLine || c.history.isVersionWith(old)) {
		c.undone[o], c.restored = true, append(c.restored, old.Secrets...)
		for i := range old.Secrets {
			old.Secrets[i].Moved = false // should the save fail, they are left over again
		}
		return
	}
	if old.Version == "" { // a tool has declared it new
		r.ForgetRevoked(o)
	}
	// Tickets are dated in seconds, so each holder of a name needs a second of its own.
	old.Replaced = max(c.now, r.TicketsFrom(o.Name()).Unix())
	for _, s := range old.Secrets {
		if writtenAgain := s.Moved && sameLine && old.Version != ""; !writtenAgain {
			c.revoked = append(c.revoked, s)
		}
	}
	if o.Type() == kept.Realm {
		secrets := c.k.vault()
		for _, account := range slices.Concat(old.Members, c.accountsOf(o)) {
			c.revoked = append(c.revoked, secrets.Of(kept.Object(account))...)
		}
	}
}

// followEdits keeps an entry of a deleted object a leftover when its path or role is edited.
func (c *accessChange) followEdits(open map[kept.Object]*kept.Record) {
	for o, r := range open {
		if _, existed := c.was[o]; existed || r.Replaced != 0 || o.File() != c.path {
			continue
		}
		if slices.ContainsFunc(r.Entries, func(e kept.Entry) bool { return c.entriesBefore[e] != 0 && c.entriesAfter[e] == 0 }) {
			for _, e := range c.naming[o] {
				if c.entriesBefore[e] == 0 && !slices.Contains(r.Entries, e) {
					r.Entries = append(r.Entries, e)
				}
			}
		}
	}
}

// recordMisspellings gives a meaning to names that a save puts into access control lists and that
// never existed: that of the name which stood there before. Any other unknown role has no privileges.
func (c *accessChange) recordMisspellings(r *kept.Records) {
	if c.path != user.File {
		return
	}
	open := r.Open()
	for _, o := range slices.Sorted(maps.Keys(c.naming)) {
		if _, exists := c.is[o]; exists || open[o] != nil || !slices.Contains([]kept.Type{kept.Group, kept.Role, kept.Pool}, o.Type()) {
			continue
		}
		for _, e := range c.naming[o] {
			if c.entriesBefore[e] != 0 {
				continue
			}
			if members, ok := c.replacedMeaning(e, o); ok || o.Type() == kept.Role {
				r.List = append(r.List, &kept.Record{Object: o, Deleted: c.now, Members: members})
				break
			}
		}
	}
}

// replacedMeaning looks for an entry that the save removes and that differs from e only in the name of o.
func (c *accessChange) replacedMeaning(e kept.Entry, o kept.Object) (members []string, ok bool) {
	g, _, _ := e.Grant()
	for _, old := range slices.Sorted(maps.Keys(c.entriesBefore)) {
		h, _, isACL := old.Grant()
		if c.entriesAfter[old] != 0 || !isACL {
			continue
		}
		var d kept.Definition
		switch t := o.Type(); {
		case t == kept.Group && g.Path == h.Path && g.Role == h.Role:
			d, ok = c.was[t.Named(strings.TrimPrefix(h.Who, "@"))]
		case t == kept.Pool && g.Who == h.Who && g.Role == h.Role:
			d, ok = c.was[t.Named(strings.TrimPrefix(h.Path, "/pool/"))]
		case t == kept.Role && g.Path == h.Path && g.Who == h.Who:
			if d, ok = c.was[t.Named(h.Role)]; h.Role == kept.NoAccess {
				d.Members, ok = []string{kept.NoAccess}, true
			} else if !ok {
				d.Members, ok = user.Builtin(h.Role)
			}
		}
		if ok {
			return d.Members, true
		}
	}
	return nil, false
}

// settle makes the changes to the records that are true once the save is committed.
func (c *accessChange) settle(r *kept.Records) {
	r.ConfirmForGuests(c.confirmed)
	version := kept.Digest(c.before)
	r.List = slices.DeleteFunc(r.List, func(one *kept.Record) bool {
		if one.Object.File() == user.File && c.path != user.File {
			return false
		}
		_, existed := c.was[one.Object]
		_, exists := c.is[one.Object]
		switch {
		case one.Replaced != 0:
			if one.Secrets != nil && c.canUndo(one) && one.Object.File() == user.File {
				one.Revoked = one.Secrets
			}
			one.Secrets = nil
			c.confirmRewritten(one)
		case one.Object.Type().IsResource() && c.path == user.File:
			c.confirmRewritten(one)
		case exists && !existed: // the deletion was undone
			return true
		case exists && one.Object.Type() == kept.VNet: // the save that was to delete it has failed
			return true
		case existed && !exists && one.Version == version:
			for i := range one.Secrets {
				one.Secrets[i].Moved = true
			}
		}
		return c.isExpired(one)
	})
}

// confirmRewritten lets an entry count for the new object if the save writes it anew. An undo, an
// old version, or a save that fills an empty file, confirms nothing. NoAccess counts for the new object
// anyway, and goes on binding the old one's members: it is also written when a guest moves or leaves the trash.
func (c *accessChange) confirmRewritten(r *kept.Record) {
	_, exists := c.is[r.Object]
	isForNewObject := r.Object.File() != user.File || exists && !c.undone[r.Object]
	if !isForNewObject || c.outdated[r.Object] || strings.TrimSpace(c.before) == "" {
		return
	}
	r.Entries = slices.DeleteFunc(r.Entries, func(e kept.Entry) bool {
		return c.entriesBefore[e] == 0 && c.entriesAfter[e] != 0 && !e.IsNoAccess()
	})
}

// canUndo reports whether a deletion is recent, and no tool has given the name to a new object.
func (c *accessChange) canUndo(r *kept.Record) bool {
	return r.Version != "" && c.now-r.Deleted < int64(undoLife.Seconds())
}

// isExpired reports whether a record is too old for undo and nothing depends on it.
func (c *accessChange) isExpired(r *kept.Record) bool {
	life := undoLife
	if r.Object.Type() == kept.Guest {
		life = guestRecordLife
	}
	if c.now-max(r.Deleted, r.Replaced) < int64(life.Seconds()) || c.path != user.File || len(c.entriesAfter) == 0 {
		return false
	}
	r.Revoked = nil
	r.Entries = slices.DeleteFunc(r.Entries, func(e kept.Entry) bool { return c.entriesAfter[e] == 0 })
	return !isNeeded(r) && (r.Replaced != 0 || len(c.naming[r.Object]) == 0)
}
