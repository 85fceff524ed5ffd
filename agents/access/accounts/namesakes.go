package accounts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"etcpve/agents/access"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout/pvefs"
)

// findNamesakes returns the users and groups of user.cfg whose names the directory lists with other UUIDs than the recorded ones.
func (p people) findNamesakes(known access.RealmIdentities, content string) map[kept.Object]bool {
	namesakes := map[kept.Object]bool{}
	for o := range kept.Defined(user.File, content) {
		recorded := known.UUIDs[access.IdentityKey(o, p.realm)]
		if listed, isListed := p.uuids[o]; isListed && recorded != "" && listed != recorded {
			namesakes[o] = true
		}
	}
	return namesakes
}

// explainNamesake says why a name is blocked, and what to do.
func (p people) explainNamesake(o kept.Object) error {
	if p.uuids[o] == severalUUIDs {
		return fmt.Errorf("%s '%s' is blocked, because several entries of the directory have its name: exclude all but one with the realm's filters", o.Type(), o.Name())
	}
	return access.BlockNamesake.Explain(o, p.realm)
}

// bind gives a name to the entry that the directory lists under it, if any.
func (p people) bind(known *access.RealmIdentities, o kept.Object) {
	key := access.IdentityKey(o, p.realm)
	delete(known.UUIDs, key)
	delete(known.Blocked, key)
	if uuid := p.uuids[o]; uuid != "" && uuid != severalUUIDs {
		known.UUIDs[key] = uuid
	}
	if p.disabled[o] {
		known.Blocked[key] = access.BlockDisabled
	}
}

// noteIdentities blocks the namesakes, and binds the other listed names of a user.cfg.
func (r *rollCall) noteIdentities(content string) {
	for o := range kept.Defined(user.File, content) {
		if r.listed.namesakes[o] {
			r.Blocked[access.IdentityKey(o, r.listed.realm)] = access.BlockNamesake
		} else if _, isListed := r.listed.uuids[o]; isListed {
			r.listed.bind(&r.RealmIdentities, o)
		}
	}
}

// reportBlocks warns of each namesake, and logs the users whom the directory has disabled or enabled since the last sync.
func (r *rollCall) reportBlocks() {
	for _, o := range slices.Sorted(maps.Keys(r.listed.uuids)) {
		wasDisabled := r.Blocked[access.IdentityKey(o, r.listed.realm)] == access.BlockDisabled
		hadVanished := r.Blocked[access.IdentityKey(o, r.listed.realm)] == access.BlockVanished
		switch {
		case r.listed.namesakes[o]:
			r.log.Warnf("%v", r.listed.explainNamesake(o))
		case !r.sync.Users && r.before.Users[o.Name()] == nil:
		case r.listed.disabled[o] && !wasDisabled:
			r.log.Printf("block user '%s', who is disabled or expired in the directory", o.Name())
		case !r.listed.disabled[o] && wasDisabled:
			r.log.Printf("unblock user '%s', who is enabled in the directory again", o.Name())
		case hadVanished:
			r.log.Printf("unblock user '%s', who is in the directory again", o.Name())
		}
	}
}

// ConfirmNamesakes gives names of user.cfg, with their permissions, to the entries that a directory
// lists under them now, and returns them. The settings are users and groups, or all.
func (a Accounts) ConfirmNamesakes(ctx context.Context, realm access.RealmConfig, l access.Listing, s Settings) (confirmed []kept.Object, _ error) {
	content, err := a.Tree.ReadFile(user.File)
	if err := pvefs.IgnoreMissing(err); err != nil {
		return nil, err
	}
	listed, isAll := read(realm, l, user.Parse(string(content)).Users), false
	s.truth("all", &isAll)
	err = access.EditIdentities(ctx, a.Tree, realm.ID, func(known *access.RealmIdentities) error {
		asked := map[kept.Object]bool{}
		if isAll {
			asked = listed.findNamesakes(*known, string(content))
		}
		for _, t := range []kept.Type{kept.User, kept.Group} {
			for _, name := range s.list(string(t) + "s") {
				asked[t.Named(name)] = true
			}
		}
		if len(asked) == 0 && !isAll {
			return errors.New("specify 'users', 'groups' or 'all'")
		}
		confirmed = slices.Sorted(maps.Keys(asked))
		for _, o := range confirmed {
			if key := access.IdentityKey(o, realm.ID); cmp.Or(known.UUIDs[key], string(known.Blocked[key])) == "" {
				return fmt.Errorf("no sync has recorded the %s '%s'", o.Type(), o.Name())
			}
			if listed.uuids[o] == severalUUIDs {
				return listed.explainNamesake(o)
			}
			listed.bind(known, o)
		}
		return nil
	})
	return confirmed, err
}
