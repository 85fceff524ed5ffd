package kept

import (
	"slices"
	"strings"

	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/user"
)

// An Entry is one statement of user.cfg about objects that other lines define:
//
//	acl:1:/vms/100:ann@pve:PVEAuditor   one role of one user, token or @group on a path
//	group:admins:ann@pve                one membership
//	pool:web:nas                        one storage of a pool
//	pool:web:vnet/office/lan            one network of a pool
//	pool:web:/vms/100                   one guest of a pool
//	token:ann@pve!ci                    a token, which belongs to its user
type Entry string

// NoAccess is the role that only takes rights away.
const NoAccess = user.NoAccess

// ACL returns the entry that gives a role.
func ACL(g user.Grant, propagate bool) Entry {
	flag := "0"
	if propagate {
		flag = "1"
	}
	return Entry("acl:" + flag + ":" + g.Path + ":" + g.Who + ":" + g.Role)
}

// Membership returns the entry that puts a user into a group.
func Membership(group, member string) Entry { return Entry("group:" + group + ":" + member) }

// Grant returns what an ACL entry gives.
func (e Entry) Grant() (g user.Grant, propagate, ok bool) {
	f := strings.Split(string(e), ":")
	if len(f) != 5 {
		return g, false, false
	}
	return user.Grant{Path: f[2], Who: f[3], Role: f[4]}, f[1] == "1", true
}

// Entries returns the entries of user.cfg with their line numbers.
func Entries(content string) map[Entry]int {
	all := map[Entry]int{}
	for _, r := range user.ParseDocument(content).Records() {
		for _, e := range entriesOf(r) {
			all[e] = r.Line
		}
	}
	return all
}

func entriesOf(r user.Record) (all []Entry) {
	switch r.Kind {
	case "token":
		return []Entry{Entry("token:" + r.Field(0))}
	case "group":
		for _, member := range schema.SplitList(r.Field(1)) {
			all = append(all, Membership(r.Field(0), member))
		}
	case "pool":
		for _, vmid := range schema.SplitList(r.Field(2)) {
			all = append(all, PoolMember(r.Field(0), vmid))
		}
		for _, member := range schema.SplitList(r.Field(3) + "," + r.Field(4)) {
			all = append(all, Entry("pool:"+r.Field(0)+":"+member))
		}
	case "acl":
		path, _ := user.NormalizePath(r.Field(1))
		for _, who := range schema.SplitList(r.Field(2)) {
			for _, role := range schema.SplitList(r.Field(3)) {
				all = append(all, ACL(user.Grant{Path: path, Who: who, Role: role}, r.Field(0) != "" && r.Field(0) != "0"))
			}
		}
	}
	return all
}

// Objects returns the objects that an entry refers to. An entry of a user also refers to the
// user's realm, and one of a group NAME-REALM to the realm that a sync may have taken it from.
// For guests, see GrantsOn.
func (e Entry) Objects() []Object {
	if _, _, isGuest := e.poolMember(); isGuest {
		return nil
	}
	g, _, isACL := e.Grant()
	if !isACL {
		who := string(e[strings.LastIndex(string(e), ":")+1:])
		if strings.HasPrefix(string(e), "pool:") {
			if n, isNetwork := user.ParseNetwork(who); isNetwork {
				return []Object{vnetIn(n.Zone, n.VNet)}
			}
			return []Object{Storage.Named(who)}
		}
		if owner, _, isToken := user.CutToken(who); isToken {
			who = owner
		}
		return holderObjects(who)
	}
	all := holderObjects(g.Who)
	if _, builtIn := user.Builtin(g.Role); !builtIn {
		all = append(all, Role.Named(g.Role))
	}
	for prefix, t := range map[string]Type{"/pool/": Pool, "/access/groups/": Group, "/access/realm/": Realm, "/storage/": Storage} {
		if name, ok := strings.CutPrefix(g.Path, prefix); ok && !slices.Contains(all, t.Named(name)) {
			all = append(all, t.Named(name))
		}
	}
	return all
}

func holderObjects(who string) (all []Object) {
	if group, ok := strings.CutPrefix(who, "@"); ok {
		for i, c := range group {
			if c == '-' {
				all = append(all, Realm.Named(group[i+1:]))
			}
		}
		return append(all, Group.Named(group))
	}
	if owner, _, ok := user.CutToken(who); ok {
		all, who = append(all, Token.Named(who)), owner
	}
	return append(all, User.Named(who), Realm.Named(who[strings.LastIndex(who, "@")+1:]))
}

// memberLists has the fields that list members, for each kind of line, with what precedes a member in its entry.
var memberLists = map[string]map[int]string{"group": {1: ""}, "pool": {2: guestPath, 3: "", 4: ""}}

// Without returns user.cfg without some entries. All other lines keep every byte.
func Without(content string, drop map[Entry]bool) string {
	if len(drop) == 0 {
		return content
	}
	isDropped := func(e Entry) bool { return drop[e] }
	replaced := map[int]string{}
	for _, r := range user.ParseDocument(content).Records() {
		entries := entriesOf(r)
		if !slices.ContainsFunc(entries, isDropped) {
			continue
		}
		left := ""
		if lists, hasMembers := memberLists[r.Kind]; hasMembers {
			for field, prefix := range lists {
				isGone := func(member string) bool { return drop[Entry(r.Kind+":"+r.Field(0)+":"+prefix+member)] }
				if members := schema.SplitList(r.Field(field)); slices.ContainsFunc(members, isGone) {
					r.Fields[field] = strings.Join(slices.DeleteFunc(members, isGone), ",")
				}
			}
			left = r.Kind + ":" + strings.Join(r.Fields, ":") + "\n"
		} else {
			for _, e := range slices.DeleteFunc(entries, isDropped) {
				left += string(e) + ":\n"
			}
		}
		replaced[r.Line] = left
	}
	var b strings.Builder
	for _, l := range text.Lines(content) {
		if left, ok := replaced[l.Number]; ok {
			b.WriteString(left)
		} else {
			b.WriteString(l.Raw())
		}
	}
	return b.String()
}
