package accounts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/access"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout"
)

// A Sync brings users and groups of a directory into user.cfg.
type Sync struct {
	Realm         access.RealmConfig
	Others        []string // all realms, as their names may end alike
	Users, Groups bool     // what is brought
	Disabled      bool     // new users cannot log in yet

	// What is done where the directory has something no more: to users and groups, to
	// what is known of those that it still has, and to rights.
	DropEntries, DropProperties, DropGrants bool

	Preview bool // change nothing
}

// NewSync reads what is asked for: scope, enable-new, remove-vanished and dry-run. What is
// not said, the realm's definition says.
func NewSync(r access.RealmConfig, others []string, asked Settings) (Sync, error) {
	if r.Unknown != "" {
		return Sync{}, fmt.Errorf("realm '%s' is not synchronized: %s", r.ID, r.Unknown)
	}
	preset, err := definitions.Realms.Base["sync-defaults-options"].Format.Keys.Parse(r.Values["sync-defaults-options"])
	if r.Values["sync-defaults-options"] != "" && err != nil {
		return Sync{}, fmt.Errorf("realm '%s': sync-defaults-options: %w", r.ID, err)
	}
	say := Settings(preset)
	if say == nil {
		say = Settings{}
	}
	maps.Copy(say, asked)
	s, enable := Sync{Realm: r, Others: others}, true
	switch say["scope"] {
	case "both":
		s.Users, s.Groups = true, true
	case "users":
		s.Users = true
	case "groups":
		s.Groups = true
	default:
		return s, errors.New("scope: specify users, groups or both, either here or in the realm's 'sync-defaults-options'")
	}
	say.truth("enable-new", &enable)
	say.truth("dry-run", &s.Preview)
	s.Disabled = !enable
	for _, what := range say.list("remove-vanished") {
		s.DropEntries = s.DropEntries || what == "entry"
		s.DropProperties = s.DropProperties || what == "properties"
		s.DropGrants = s.DropGrants || what == "acl"
	}
	return s, nil
}

// apply changes a configuration to what a directory says, logs each change, and
// returns the users that are gone.
func (s Sync) apply(c *user.Config, p people, log Log) (gone map[string]bool) {
	for _, reason := range p.skipped {
		log.Printf("left out: %s", reason)
	}
	if s.Users {
		gone = s.applyUsers(c, p, log)
	}
	if s.Groups {
		s.applyGroups(c, p, log.Printf)
	}
	return gone
}

func (s Sync) applyUsers(c *user.Config, p people, log Log) (gone map[string]bool) {
	gone = map[string]bool{}
	lost := map[string]bool{} // who has left the directory
	for _, id := range slices.Sorted(maps.Keys(c.Users)) {
		if id[strings.LastIndex(id, "@")+1:] != s.Realm.ID || p.users[id] != nil {
			continue
		}
		lost[id] = true
		if s.DropEntries {
			log.Printf("remove user '%s'", id)
			delete(c.Users, id)
			gone[id] = true
		}
	}
	if s.DropGrants {
		revokeVanished(c, lost, log.Printf)
		dropUsersWithoutRoles(c.ACL, lost)
		endMemberships(c, lost, log.Printf)
	}
	for _, id := range slices.Sorted(maps.Keys(p.users)) {
		old, known := c.Users[id], p.users[id]
		if old == nil {
			u := &user.User{Enable: true, Groups: map[string]bool{}, Tokens: map[string]*user.Token{}}
			known.know(u)
			u.Enable = u.Enable && !s.Disabled
			c.Users[id] = u
			log.Printf("add user '%s'", id)
			continue
		}
		u := *old
		if s.DropProperties {
			u = user.User{Groups: old.Groups, Tokens: old.Tokens}
		}
		if known.know(&u); s.DropProperties {
			u.Enable = old.Enable
		}
		if u.Enable && !old.Enable {
			log.Warnf("enable user '%s', who was disabled, because the directory has an attribute for 'enable'", id)
		}
		if !same(*old, u) {
			log.Printf("update user '%s'", id)
			*old = u
		}
	}
	return gone
}

// know writes what a directory knows into a user.
func (s Settings) know(u *user.User) {
	s.person(u)
	_ = s.number("expire", &u.Expire) // which was checked
}

// same reports whether two users have the same settings.
func same(a, b user.User) bool {
	a.Groups, a.Tokens, b.Groups, b.Tokens = nil, nil, nil, nil
	return a.Enable == b.Enable && a.Expire == b.Expire && a.First == b.First && a.Last == b.Last &&
		a.Email == b.Email && a.Comment == b.Comment && a.Keys == b.Keys
}

func (s Sync) applyGroups(c *user.Config, p people, say func(string, ...any)) {
	lost := map[string]bool{} // groups that have left the directory, with an @ in front
	for _, name := range slices.Sorted(maps.Keys(c.Groups)) {
		if p.groups[name] != nil || !s.owns(name) {
			continue
		}
		lost["@"+name] = true
		if s.DropEntries {
			say("remove group '%s'", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.groups)) {
		old, members := c.Groups[name], p.groups[name]
		if old != nil && p.namesakes[kept.Group.Named(name)] { // it grants nothing, and restricts the members of both
			members = maps.Clone(members)
			maps.Copy(members, old.Users)
		}
		switch {
		case old == nil:
			say("add group '%s' with %d members", name, len(members))
			c.Groups[name] = &user.Group{Users: members}
		case !maps.Equal(old.Users, members) || s.DropProperties && old.Comment != "":
			say("update group '%s': %d members", name, len(members))
			if old.Users = members; s.DropProperties {
				old.Comment = ""
			}
		}
	}
	if s.DropGrants {
		revokeVanished(c, lost, say)
	}
	maps.DeleteFunc(c.Groups, func(name string, _ *user.Group) bool { return s.DropEntries && lost["@"+name] })
}

// owns reports whether a group's name ends with this realm's, and with no longer one.
func (s Sync) owns(group string) bool {
	if !strings.HasSuffix(group, "-"+s.Realm.ID) {
		return false
	}
	return !slices.ContainsFunc(s.Others, func(other string) bool {
		return len(other) > len(s.Realm.ID) && strings.HasSuffix(group, "-"+other)
	})
}

// revokeVanished takes all roles but NoAccess from users with their tokens, and from groups, which have an @ in front.
func revokeVanished(c *user.Config, lost map[string]bool, say func(string, ...any)) {
	isLost := func(g user.Grant) bool {
		owner, _, _ := user.CutToken(g.Who)
		return lost[g.Who] || lost[owner]
	}
	for _, g := range revokeGrants(c, isLost) {
		say("remove role '%s' of '%s' on %s", g.Role, g.Who, g.Path)
	}
}

// dropUsersWithoutRoles takes lost users off the paths on which they have no role left.
func dropUsersWithoutRoles(n *user.Node, lost map[string]bool) {
	maps.DeleteFunc(n.Users, func(id string, roles map[string]bool) bool { return lost[id] && len(roles) == 0 })
	for _, child := range n.Children {
		dropUsersWithoutRoles(child, lost)
	}
}

// endMemberships takes users out of the groups without a NoAccess entry. The others must still bind
// a user who returns to the directory.
func endMemberships(c *user.Config, lost map[string]bool, say func(string, ...any)) {
	denied := map[string]bool{}
	for g := range c.Grants() {
		if g.Role == user.NoAccess {
			denied[g.Who] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.Groups)) {
		for _, id := range slices.Sorted(maps.Keys(c.Groups[name].Users)) {
			switch {
			case !lost[id] || c.Users[id] == nil: // a deleted user leaves all groups
			case denied["@"+name]:
				say("keep user '%s' in group '%s', which has a NoAccess entry", id, name)
			default:
				say("remove user '%s' from group '%s'", id, name)
				delete(c.Groups[name].Users, id)
			}
		}
	}
}

// checkListing refuses a listing that would remove all users or all groups, as a mistyped filter does.
func (s Sync) checkListing(c *user.Config, p people) error {
	var hasGroups, hasMembers, keepsGroup bool
	for name, g := range c.Groups {
		if s.Groups && s.owns(name) {
			hasGroups, hasMembers, keepsGroup = true, hasMembers || len(g.Users) > 0, keepsGroup || p.groups[name] != nil
		}
	}
	switch removes := s.DropEntries || s.DropGrants; {
	case len(p.users) == 0 && (removes || hasMembers):
		return errors.New("the directory returned no users at all, so nothing was removed: check 'base_dn', 'filter' and 'user_attr'")
	case removes && hasGroups && !keepsGroup:
		return errors.New("the directory returned none of the realm's groups, so nothing was changed: check 'group_dn' and 'group_filter', or delete the groups with 'pveum group delete'")
	}
	return nil
}

// rewrite returns user.cfg after the sync, and the users that it deletes.
func (s Sync) rewrite(before string, r *rollCall) (after string, gone map[string]bool, err error) {
	if err := s.checkListing(r.before, r.listed); err != nil {
		return "", nil, err
	}
	edit := user.EditKeepingGrants
	if s.DropGrants {
		edit = user.Edit
	}
	after, err = edit(kept.Without(before, r.reviewAbsentees()), func(c *user.Config) error {
		gone = s.apply(c, r.listed, r.log)
		r.restrictReturned(c)
		for _, g := range c.Groups {
			maps.DeleteFunc(g.Users, func(id string, _ bool) bool { return gone[id] && s.DropGrants })
		}
		return nil
	})
	if err != nil {
		return "", nil, err
	}
	if len(after) > layout.MaxFile {
		return "", nil, fmt.Errorf("%s would grow to %d KiB, but the limit is %d KiB: use 'filter' to synchronize fewer users", user.File, len(after)>>10, layout.MaxFile>>10)
	}
	r.noteAbsentees(before, after)
	r.reportBlocks()
	r.noteIdentities(before)
	return after, gone, nil
}

// errPreview ends an edit without a save.
var errPreview = errors.New("only a preview")

// A Log is told what a sync changes, and what needs an administrator.
type Log struct{ Printf, Warnf func(format string, a ...any) }

// Sync changes user.cfg to what a directory says, in one save. Whoever gets the name of a removed
// user or group later inherits nothing.
func (a Accounts) Sync(ctx context.Context, s Sync, l access.Listing, log Log) error {
	var gone map[string]bool
	var r *rollCall
	var after string
	var lines []func() // of the last attempt to save
	later := func(write func(string, ...any)) func(string, ...any) {
		return func(format string, a ...any) { lines = append(lines, func() { write(format, a...) }) }
	}
	err := a.save(ctx, user.File, func(before string) (_ string, err error) {
		lines = nil
		if r, err = a.newRollCall(s, l, before, Log{later(log.Printf), later(log.Warnf)}); err != nil {
			return "", err
		}
		after, gone, err = s.rewrite(before, r)
		if err != nil || s.Preview {
			return "", cmp.Or(err, errPreview)
		}
		return after, a.saveRollCall(ctx, r)
	})
	if errors.Is(err, errPreview) {
		err = nil
	}
	for _, write := range lines {
		write()
	}
	if err != nil || s.Preview {
		return err
	}
	return errors.Join(a.forget(ctx, gone), a.finishRollCall(ctx, r, after))
}

// forget removes second factors and the secrets of tokens of users who are gone.
func (a Accounts) forget(ctx context.Context, gone map[string]bool) error {
	if len(gone) == 0 {
		return nil
	}
	err := a.factors(ctx, func(f user.Factors) (changed bool) {
		for name := range gone {
			changed = f.Remove(name, "") || changed
		}
		return changed
	})
	return errors.Join(err, a.Tree.Edit(ctx, user.TokenFile, func(text string) (string, error) {
		return user.ForgetSecrets(text, gone), nil
	}))
}
