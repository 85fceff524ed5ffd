package accounts

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/access"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/user"
)

// UserKeys are the rules of what is known of a user, by the names of the settings.
func UserKeys() schema.Keys {
	return schema.Keys{
		"comment":   schema.Text().Long(2048).Help("A free-form comment."),
		"email":     schema.Named("email-opt").Long(254).Help("The user's email address."),
		"enable":    schema.Bool().Else(1).Help("Enable the account. A disabled user cannot log in."),
		"expire":    schema.Integer().Min(0).Help("Expiry date of the account, in seconds since the Unix epoch; 0 means that it never expires."),
		"firstname": schema.Text().Long(1024).Help("First name."),
		"keys":      schema.Matching(`[0-9a-zA-Z!=]{0,4096}`).Secret().Help("The user's two-factor keys, for realms that enforce their own two-factor authentication."),
		"lastname":  schema.Text().Long(1024).Help("Last name."),
	}
}

// people are the users and groups of a directory as user.cfg can have them.
type people struct {
	realm   string
	users   map[string]Settings        // by name@realm
	groups  map[string]map[string]bool // by name-realm: members
	skipped []string                   // why who is left out

	uuids     map[kept.Object]string // as access.Entry.Identity gives them, or severalUUIDs
	disabled  map[kept.Object]bool
	namesakes map[kept.Object]bool // see findNamesakes
}

// severalUUIDs stands for those of a name that several entries have. It is never recorded.
const severalUUIDs = "several"

// userID returns the ID of a directory's user, and whether user.cfg can have it.
func userID(r access.RealmConfig, e access.Entry) (id string, ok bool) {
	id = e.First(r.UserAttribute()) + "@" + r.ID
	return id, user.IsUser(id) && user.FitsInList(id)
}

// speller returns a function that gives an ID the spelling which its user already has, if the
// realm ignores case.
func speller(r access.RealmConfig, known map[string]*user.User) func(id string) string {
	if r.Values["case-sensitive"] != "0" {
		return func(id string) string { return id }
	}
	spellings := map[string]string{}
	for _, id := range slices.Sorted(maps.Keys(known)) {
		if strings.HasSuffix(id, "@"+r.ID) {
			spellings[strings.ToLower(id)] = id
		}
	}
	return func(id string) string {
		if known[id] != nil {
			return id
		}
		folded := strings.ToLower(id)
		spellings[folded] = cmp.Or(spellings[folded], id)
		return spellings[folded]
	}
}

// read makes people of what a directory says. Known are the users of user.cfg.
func read(r access.RealmConfig, l access.Listing, known map[string]*user.User) people {
	p := people{realm: r.ID, users: map[string]Settings{}, groups: map[string]map[string]bool{}, uuids: map[kept.Object]string{}, disabled: map[kept.Object]bool{}}
	rules, sources, spell := UserKeys(), r.Sources(), speller(r, known)
	names := map[string]string{} // of users, by DN
	for _, e := range l.Users {
		id, ok := userID(r, e)
		if !ok {
			p.skip("'%s': '%s' is not a valid user name", e.DN, id)
			continue
		}
		id = spell(id)
		s := Settings{}
		for _, source := range sources {
			key, value := source.Setting, e.First(source.Attribute)
			if _, has := s[key]; has || value == "" || rules[key] == nil {
				continue
			}
			if err := rules[key].Check(value); err != nil {
				p.skip("user '%s': %s: %s", id, key, strings.TrimSpace(err.Error()))
				continue
			}
			s[key] = value
		}
		p.users[id], names[strings.ToLower(e.DN)] = s, id
		p.identify(kept.User.Named(id), e)
	}
	p.readGroups(r, l.Groups, names)
	return p
}

// identify notes which entry has the name of a user or group.
func (p *people) identify(o kept.Object, e access.Entry) {
	if _, isTaken := p.uuids[o]; isTaken {
		p.uuids[o] = severalUUIDs
		return
	}
	p.uuids[o], p.disabled[o] = e.Identity(), e.Disabled
}

func (p *people) skip(format string, a ...any) {
	p.skipped = append(p.skipped, fmt.Sprintf(format, a...))
}

// readGroups adds groups with their members, and with those of groups in them.
func (p *people) readGroups(r access.RealmConfig, groups []access.Entry, names map[string]string) {
	byDN := map[string]access.Entry{}
	for _, g := range groups {
		byDN[strings.ToLower(g.DN)] = g
	}
	for _, g := range groups {
		name := groupName(r, g)
		if schema.CheckFormat("pve-groupid", name) != nil {
			p.skip("'%s': '%s' is not a valid group name", g.DN, name)
			continue
		}
		members, seen := map[string]bool{}, map[string]bool{}
		for open := []access.Entry{g}; len(open) > 0; open = open[1:] {
			for _, member := range open[0].Members {
				dn := strings.ToLower(member)
				if id := names[dn]; id != "" {
					members[id] = true
				} else if inner, ok := byDN[dn]; ok && !seen[dn] {
					seen[dn] = true
					open = append(open, inner)
				}
			}
		}
		p.groups[name+"-"+r.ID] = members
		p.identify(kept.Group.Named(name+"-"+r.ID), g)
	}
}

// groupName is what the realm's attribute says, or the first part of the DN.
func groupName(r access.RealmConfig, g access.Entry) string {
	if attribute := r.Values["group_name_attr"]; attribute != "" {
		if name := g.First(attribute); name != "" {
			return name
		}
	}
	part, _, _ := strings.Cut(g.DN, ",")
	_, name, _ := strings.Cut(part, "=")
	return strings.TrimSpace(name)
}
