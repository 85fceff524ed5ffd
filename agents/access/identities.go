package access

import (
	"context"
	"fmt"
	"maps"
	"strings"

	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

var identitiesRecord = pvefs.Record[Identities]{Name: "priv/realm-identities", Format: 1, Remedy: "delete it and sync again", OmitsNewline: true}

// Identities say which entries of their directories the synced users and groups are. They are kept
// apart from user.cfg, so that no version of that file gives a name to another entry.
type Identities struct {
	Realms map[string]RealmIdentities `json:"realms"`
}

// RealmIdentities are those of one realm. Their maps go by IdentityKey.
type RealmIdentities struct {
	UUIDs     map[string]string `json:"uuids,omitempty"` // as Entry.Identity gives them; also of deleted names
	Blocked   map[string]Block  `json:"blocked,omitempty"`
	Absentees []Absentee        `json:"absentees,omitempty"`
}

// A Block is why a user may do nothing, or a group grants nothing, whatever user.cfg says.
type Block string

// The reasons for a block.
const (
	BlockNamesake Block = "namesake" // another entry of the directory has the name
	BlockDisabled Block = "disabled" // the directory has disabled the account
	BlockVanished Block = "vanished" // the search that once found the user no longer does
)

// Explain returns the error for a blocked user or group of a realm.
func (b Block) Explain(o kept.Object, realm string) error {
	switch b {
	case BlockDisabled:
		return fmt.Errorf("user '%s' is disabled or expired in the directory", o.Name())
	case BlockVanished:
		return fmt.Errorf("user '%s' is no longer in the directory", o.Name())
	}
	return fmt.Errorf("%s '%s' is blocked, because its UUID in the directory has changed: if it is the same %[1]s, run 'pveum realm confirm %[3]s --%[1]ss %[2]s'; otherwise delete it and sync again",
		o.Type(), o.Name(), realm)
}

// An Absentee is a user or group that a sync has deleted without its permissions.
type Absentee struct {
	Object  kept.Object  `json:"object"`
	UUID    string       `json:"uuid,omitempty"`
	Since   int64        `json:"since"`             // Unix time
	Entries []kept.Entry `json:"entries,omitempty"` // that counted for it, and stay in user.cfg

	// A user's permissions must not return without what has restricted them.
	Disabled bool   `json:"disabled,omitempty"`
	Expire   int64  `json:"expire,omitempty"`
	Factors  string `json:"factors,omitempty"`
}

// IdentityKey is "ann" for the user ann@corp, and "group:staff-corp" for that group.
func IdentityKey(o kept.Object, realm string) string {
	if name, ok := strings.CutSuffix(o.Name(), "@"+realm); ok && o.Type() == kept.User {
		return name
	}
	return string(o)
}

// ReadIdentities returns those of a tree.
func ReadIdentities(tree pvefs.Tree) (Identities, error) { return identitiesRecord.Read(tree) }

// Realm returns a copy of one realm's identities, whose maps may be written.
func (all Identities) Realm(id string) RealmIdentities {
	r := RealmIdentities{map[string]string{}, map[string]Block{}, all.Realms[id].Absentees}
	maps.Copy(r.UUIDs, all.Realms[id].UUIDs)
	maps.Copy(r.Blocked, all.Realms[id].Blocked)
	return r
}

// EditIdentities changes those of one realm. They count against no user's limits.
func EditIdentities(ctx context.Context, tree pvefs.Tree, realm string, change func(*RealmIdentities) error) error {
	return identitiesRecord.Edit(pvefs.WithoutChecks(ctx), tree, func(all *Identities) error {
		r := all.Realm(realm)
		if err := change(&r); err != nil {
			return err
		}
		if all.Realms == nil {
			all.Realms = map[string]RealmIdentities{}
		}
		all.Realms[realm] = r
		return all.fit(tree)
	})
}

// fit forgets the names that user.cfg no longer has, if the file would be too large.
func (all Identities) fit(tree pvefs.Tree) error {
	if len(identitiesRecord.Encode(all)) <= layout.MaxFile {
		return nil
	}
	users, err := tree.ReadFile(user.File)
	if err != nil {
		return err
	}
	defined := kept.Defined(user.File, string(users))
	for realm, r := range all.Realms {
		isDefined := map[string]bool{}
		for o := range defined {
			isDefined[IdentityKey(o, realm)] = true
		}
		maps.DeleteFunc(r.UUIDs, func(key, _ string) bool { return !isDefined[key] })
		maps.DeleteFunc(r.Blocked, func(key string, _ Block) bool { return !isDefined[key] })
	}
	return nil
}

// blockedGroups returns a record for each, as if a new group had replaced it: its ACL entries then
// grant nothing, and still restrict its members.
func (all Identities) blockedGroups(users string) (records []*kept.Record) {
	byHolder := map[string]*kept.Record{}
	for _, r := range all.Realms {
		for key := range r.Blocked {
			if name, isGroup := strings.CutPrefix(key, string(kept.Group.Named(""))); isGroup {
				byHolder["@"+name] = &kept.Record{Object: kept.Group.Named(name), Replaced: 1}
			}
		}
	}
	if len(byHolder) == 0 {
		return nil
	}
	for e := range kept.Entries(users) {
		if g, _, _ := e.Grant(); byHolder[g.Who] != nil {
			byHolder[g.Who].Entries = append(byHolder[g.Who].Entries, e)
		}
	}
	for o, d := range kept.Defined(user.File, users) {
		if r := byHolder["@"+o.Name()]; r != nil && r.Object == o {
			r.Members, records = d.Members, append(records, r)
		}
	}
	return records
}
