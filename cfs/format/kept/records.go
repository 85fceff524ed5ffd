package kept

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"etcpve/cfs/format/user"
)

// AccessFile holds the Records, in JSON.
const AccessFile = Dir + "/access.json"

// Records describe deleted users, tokens, groups, roles, pools, realms, storages, VNets and guests, oldest first.
type Records struct {
	List []*Record `json:"records"`

	// Dropped is when records were last dropped for lack of room, in Unix time. A user who is
	// added soon afterwards may have had a predecessor whose tickets are still valid.
	Dropped int64 `json:"dropped,omitempty"`
}

// A Record describes one deleted object.
type Record struct {
	Object   Object `json:"object"`
	Deleted  int64  `json:"deleted"`            // Unix time
	Replaced int64  `json:"replaced,omitempty"` // when a new object took the name

	// Version is the digest of the last version of the file that defined the object, and Line
	// that of its definition. Without Version, the deletion cannot be undone.
	Version string `json:"version,omitempty"`
	Line    string `json:"line,omitempty"`

	// Final takes the place of Version once a tool has declared that the name goes to a new object.
	Final string `json:"final,omitempty"`

	// Trash names the entry from which a guest may return.
	Trash string `json:"trash,omitempty"`

	// Members are as in Definition. Unknown is set if the object was gone before records were kept.
	// Those of a guest are the entries that it has had, and its Entries those of them that have come back.
	Members []string `json:"members,omitempty"`
	Unknown bool     `json:"unknown,omitempty"`

	Entries []Entry  `json:"entries,omitempty"` // that stayed in user.cfg
	Secrets []Secret `json:"secrets,omitempty"`

	// Revoked are the Secrets of a user or token whose name an edit has added again, and Successor is the
	// only user that the deleting save has added. Both serve only "pveum user restore-secrets", so an
	// older release may drop them.
	Revoked   []Secret `json:"revoked,omitempty"`
	Successor Object   `json:"successor,omitempty"`
}

// A Secret is a password hash, a token's secret, a user's second factors or a realm's bind password.
type Secret struct {
	File  string `json:"file"`
	Owner string `json:"owner,omitempty"` // as File names it
	Value string `json:"value"`
	Moved bool   `json:"moved,omitempty"` // it was taken out of File
}

// ParseRecords reads AccessFile.
func ParseRecords(content []byte) (*Records, error) {
	r := &Records{}
	if len(bytes.TrimSpace(content)) == 0 {
		return r, nil
	}
	if err := json.Unmarshal(content, r); err != nil {
		return nil, fmt.Errorf("%s: %w", AccessFile, err)
	}
	r.List = slices.DeleteFunc(r.List, func(one *Record) bool { return one == nil })
	return r, nil
}

// Bytes returns the content of AccessFile.
func (r *Records) Bytes() []byte {
	content, _ := json.Marshal(r) // of strings and numbers, which never fails
	return append(content, '\n')
}

// Open returns the newest record of each object whose name no new object has taken.
func (r *Records) Open() map[Object]*Record {
	open := map[Object]*Record{}
	for _, one := range r.List {
		if one.Replaced == 0 {
			open[one.Object] = one
		}
	}
	return open
}

// IsReplacedSince reports whether a new object has taken the name of a deleted one at or after a Unix time.
func (r *Records) IsReplacedSince(o Object, since int64) bool {
	return slices.ContainsFunc(r.List, func(one *Record) bool { return one.Object == o && one.Replaced != 0 && one.Replaced >= since })
}

// Inherited returns the entries that an edit of user.cfg would bring back from a Unix time for an object
// that has been replaced since, with that object. NoAccess grants nothing, and may come back.
func (r *Records) Inherited(before, after string, since int64) map[Entry]Object {
	present, inherited := Entries(before), map[Entry]Object{}
	for e := range Entries(after) {
		if present[e] != 0 || e.IsNoAccess() {
			continue
		}
		for _, o := range e.Objects() {
			if r.IsReplacedSince(o, since) {
				inherited[e] = o
			}
		}
	}
	return inherited
}

// MarkUndone makes a save of user.cfg count as the undo of the deletions from an earlier version, so that
// passwords and second factors return. The keeper knows an undo by the digest of the whole file, which
// is another one if later changes are kept. It reports whether a record has changed.
func (r *Records) MarkUndone(earlier, saved string) (isChanged bool) {
	was, is, returning := Digest(earlier), Digest(saved), Defined(user.File, saved)
	for o, one := range r.Open() {
		if _, returns := returning[o]; returns && one.Version == was && was != is {
			one.Version, isChanged = is, true
		}
	}
	return isChanged
}

// DeclareNew makes sure that a save of a file is not taken for an old version that is put back,
// even if it has the same bytes.
func (r *Records) DeclareNew(file, before, after string) {
	was, is, version := Defined(file, before), Defined(file, after), Digest(after)
	for _, one := range r.List {
		_, existed := was[one.Object]
		_, exists := is[one.Object]
		isAdded := one.Replaced == 0 && exists && !existed
		if isAdded {
			one.Version, one.Final = "", one.LastVersion()
		}
		if (isAdded || one.Replaced != 0) && one.LastVersion() == version {
			one.Version, one.Final = "", ""
		}
	}
}

// LastVersion returns the digest of the last version of the file that defined the object, or "".
func (r *Record) LastVersion() string { return cmp.Or(r.Version, r.Final) }

// Confirm lets entries count for the objects that have their names now.
func (r *Records) Confirm(entries map[Entry]bool) {
	r.ConfirmForGuests(entries)
	for _, one := range r.List {
		one.Entries = slices.DeleteFunc(one.Entries, func(e Entry) bool { return entries[e] })
	}
}

// ConfirmFor is Confirm for one of the objects that entries name. They stay void if their role or guest is another one too.
func (r *Records) ConfirmFor(o Object, entries []Entry) {
	for _, one := range r.List {
		if one.Object == o {
			one.Entries = slices.DeleteFunc(one.Entries, func(e Entry) bool { return slices.Contains(entries, e) })
		}
	}
}

// TicketsFrom returns the time of the oldest valid ticket of a user or token. Older tickets were
// issued to an earlier one of that name, or in an earlier realm.
func (r *Records) TicketsFrom(id string) (from time.Time) {
	owners := holderObjects(id)
	for _, one := range r.List {
		if at := time.Unix(one.Replaced+1, 0); one.Replaced != 0 && slices.Contains(owners, one.Object) && at.After(from) {
			from = at
		}
	}
	return from
}
