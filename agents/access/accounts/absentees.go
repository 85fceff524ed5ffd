package accounts

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"etcpve/agents/access"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout/pvefs"
)

// absenteeLife is how long an absentee without entries is remembered.
const absenteeLife = 30 * 24 * time.Hour

// A rollCall follows users and groups by their UUIDs through one sync.
//
// The file system voids the entries that a deleted user or group leaves in user.cfg, also for a new
// one of that name. A roll call confirms them if the new one is the same entry of the directory.
// It is saved before user.cfg and confirms afterwards, so the next sync finishes an interrupted one.
type rollCall struct {
	access.RealmIdentities
	sync   Sync
	listed people
	log    Log

	before  *user.Config
	factors user.Factors
	void    map[kept.Object][]kept.Entry // what earlier holders of each name have left in user.cfg
}

// newRollCall reads the state before a sync, and forgets the entries that were removed or confirmed since the last one.
func (a Accounts) newRollCall(s Sync, l access.Listing, content string, log Log) (*rollCall, error) {
	all, e1 := access.ReadIdentities(a.Tree)
	records, e2 := a.records()
	factorsText, e3 := a.Tree.ReadFile(user.FactorFile)
	factors, e4 := user.ParseFactors(string(factorsText))
	if err := cmp.Or(e1, e2, pvefs.IgnoreMissing(e3), e4); err != nil {
		return nil, err
	}
	r := &rollCall{RealmIdentities: all.Realm(s.Realm.ID), sync: s, log: log, before: user.Parse(content), factors: factors, void: map[kept.Object][]kept.Entry{}}
	r.listed = read(s.Realm, l, r.before.Users)
	r.listed.namesakes = r.listed.findNamesakes(r.RealmIdentities, content)
	for _, l := range records.Leftovers(content) {
		r.void[l.Of.Object] = append(r.void[l.Of.Object], l.Entry)
	}
	for i, one := range r.Absentees {
		r.Absentees[i].Entries = slices.DeleteFunc(one.Entries, func(e kept.Entry) bool { return !slices.Contains(r.void[one.Object], e) })
	}
	r.Absentees = slices.DeleteFunc(r.Absentees, func(one access.Absentee) bool {
		return len(one.Entries) == 0 && time.Since(time.Unix(one.Since, 0)) > absenteeLife
	})
	return r, nil
}

func (r *rollCall) isInScope(o kept.Object) bool {
	if o.Type() == kept.User {
		return r.sync.Users
	}
	return r.sync.Groups
}

func (r *rollCall) hasReturned(one access.Absentee) bool {
	return r.isInScope(one.Object) && one.UUID != "" && one.UUID == r.listed.uuids[one.Object]
}

// restrictReturned disables and expires returning users as they were.
func (r *rollCall) restrictReturned(c *user.Config) {
	for _, one := range r.Absentees {
		if u := c.Users[one.Object.Name()]; u != nil && r.before.Users[one.Object.Name()] == nil && r.hasReturned(one) {
			u.Enable, u.Expire = u.Enable && !one.Disabled, cmp.Or(u.Expire, one.Expire)
		}
	}
}

// reviewAbsentees logs what becomes of their entries, and returns those that the option acl removes.
func (r *rollCall) reviewAbsentees() (revoked map[kept.Entry]bool) {
	revoked = map[kept.Entry]bool{}
	stated := r.statedMemberships()
	for _, one := range r.Absentees {
		_, isListed := r.listed.uuids[one.Object]
		for _, e := range one.Entries {
			switch {
			case !r.isInScope(one.Object) || e.IsNoAccess() || stated[e]:
			case r.hasReturned(one):
				r.log.Printf("%s '%s' has returned, and is the holder of '%s' again", one.Object.Type(), one.Object.Name(), e)
			case r.sync.DropGrants:
				r.log.Printf("remove '%s'", e)
				revoked[e] = true
			case isListed:
				r.log.Printf("'%s' grants nothing, because the %s may be another one of that name; to confirm it, set it with pveum", e, one.Object.Type())
			}
		}
	}
	return revoked
}

// noteAbsentees adds the users and groups that the sync deletes without their permissions.
func (r *rollCall) noteAbsentees(before, after string) {
	if r.sync.DropGrants {
		return
	}
	own, remaining := map[kept.Object][]kept.Entry{}, kept.Defined(user.File, after)
	for _, e := range slices.Sorted(maps.Keys(kept.Entries(after))) {
		for _, o := range e.Objects() {
			if !slices.Contains(r.void[o], e) {
				own[o] = append(own[o], e)
			}
		}
	}
	for _, o := range slices.Sorted(maps.Keys(kept.Defined(user.File, before))) {
		if _, remains := remaining[o]; remains || o.Type() == kept.Token {
			continue
		}
		one := access.Absentee{Object: o, UUID: r.UUIDs[access.IdentityKey(o, r.sync.Realm.ID)], Since: time.Now().Unix(), Entries: own[o]}
		if u := r.before.Users[o.Name()]; u != nil {
			one.Disabled, one.Expire, one.Factors = !u.Enable, u.Expire, r.factors.Export(o.Name())
		}
		disabledByHand := one.Disabled && !r.sync.Disabled
		if one.Entries != nil || one.Factors != "" || one.Expire != 0 || disabledByHand {
			r.Absentees = append(r.Absentees, one)
		}
	}
}

// statedMemberships returns the void memberships of users that the directory states for those who have the names now.
func (r *rollCall) statedMemberships() map[kept.Entry]bool {
	stated := map[kept.Entry]bool{}
	for _, one := range r.Absentees {
		for _, e := range one.Entries {
			group, member, _ := strings.Cut(strings.TrimPrefix(string(e), "group:"), ":")
			if r.sync.Groups && r.listed.groups[group][member] {
				stated[e] = true
			}
		}
	}
	return stated
}

// finishRollCall gives those who have returned their second factors, and then their entries. Only now,
// when user.cfg has them as new objects, does it bind the names that the sync has added.
func (a Accounts) finishRollCall(ctx context.Context, r *rollCall, after string) error {
	returned := slices.DeleteFunc(slices.Clone(r.Absentees), func(one access.Absentee) bool { return !r.hasReturned(one) })
	if err := a.restoreFactors(ctx, returned); err != nil {
		return err
	}
	err := a.editRecords(ctx, func(records *kept.Records) {
		records.Confirm(r.statedMemberships())
		for _, one := range returned {
			records.ConfirmFor(one.Object, one.Entries)
		}
	})
	if err != nil {
		return err
	}
	r.noteIdentities(after)
	r.Absentees = slices.DeleteFunc(r.Absentees, r.hasReturned)
	return a.saveRollCall(ctx, r)
}

func (a Accounts) saveRollCall(ctx context.Context, r *rollCall) error {
	return access.EditIdentities(ctx, a.Tree, r.sync.Realm.ID, func(known *access.RealmIdentities) error {
		*known = r.RealmIdentities
		return nil
	})
}

func (a Accounts) restoreFactors(ctx context.Context, returned []access.Absentee) error {
	return a.Tree.Edit(pvefs.WithoutChecks(ctx), user.FactorFile, func(text string) (string, error) {
		return user.EditFactors(text, func(f user.Factors) (isChanged bool, err error) {
			for _, one := range returned {
				if name := one.Object.Name(); one.Factors != "" && len(f.Of(name)) == 0 {
					isChanged, err = true, cmp.Or(err, f.Import(name, one.Factors))
				}
			}
			return isChanged, err
		})
	})
}

// spareAbsentees takes the entries that wait for an absentee out of a set of stale ones. If they are
// unknown it spares all: stale entries grant nothing, and revoking access must not fail.
func (a Accounts) spareAbsentees(stale map[kept.Entry]bool) {
	if len(stale) == 0 {
		return
	}
	all, err := access.ReadIdentities(a.Tree)
	if err != nil {
		clear(stale)
	}
	for _, realm := range all.Realms {
		for _, one := range realm.Absentees {
			for _, e := range one.Entries {
				delete(stale, e)
			}
		}
	}
}
