package access

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"etcpve/cfs/format/user"
)

// A Verdict says what an entry of the ACL does for a caller.
type Verdict string

// The verdicts.
const (
	Allowed  Verdict = "allowed"
	Refused  Verdict = "denied"   // it is NoAccess, or something else takes all its privileges away
	Inactive Verdict = "inactive" // it would allow, if the caller were not disabled, expired or blocked
)

// A Reach is one role by which a user or token reaches a guest, or is kept from it.
type Reach struct {
	Caller  Caller
	Verdict Verdict
	Reason  string // what the other fields do not say; may be ""

	Role      string
	Path      string // of the entry; "" for root, who needs none
	Group     string // that the entry names; "" if it names the user or token
	Propagate bool

	// Privileges are those of the role that concern guests and that the caller has in effect, sorted and joined by commas.
	Privileges string
}

// concernsGuests reports whether a privilege on a guest's path is of any use. Permissions.Modify grants the others.
func concernsGuests(privilege string) bool {
	return strings.HasPrefix(privilege, "VM.") || privilege == "Permissions.Modify"
}

// Callers returns all users, each followed by its tokens, in the order of their names.
func (r Rules) Callers() (all []Caller) {
	for _, name := range slices.Sorted(maps.Keys(r.Users)) {
		all = append(all, Caller{User: name})
		for _, token := range slices.Sorted(maps.Keys(r.Users[name].Tokens)) {
			all = append(all, Caller{User: name, Token: token})
		}
	}
	return all
}

// Reaches returns a function that tells how some callers reach a guest. Its results are shared: nobody may change them.
// Guests that no entry names have the same answer as the others of their pool, so it is worked out once.
func (r Rules) Reaches(callers []Caller) func(vmid uint32) []Reach {
	byPool := map[string][]Reach{}
	return func(vmid uint32) (all []Reach) {
		path, pool := "/vms/"+strconv.Itoa(int(vmid)), r.VMs[int(vmid)]
		isNamedInLimit := r.limit != nil && (r.limit.Node(path, false) != nil || len(r.deletedPools[path]) > 0)
		isNamed := r.Node(path, false) != nil || isNamedInLimit
		if known, ok := byPool[pool]; ok && !isNamed {
			return known
		}
		named := r.usersNamedAlong(path, "/pool/"+pool)
		for _, c := range callers {
			if c.User == user.Root || named[c.User] {
				all = append(all, r.reachesOf(c, path)...)
			}
		}
		if !isNamed {
			byPool[pool] = all
		}
		return all
	}
}

// usersNamedAlong returns the users whom an entry on or above one of some paths names: themselves, by a
// group, or by one of their tokens. No other user but root has a role there.
func (r Rules) usersNamedAlong(paths ...string) map[string]bool {
	named := map[string]bool{}
	add := func(n *user.Node) {
		for name := range n.Users {
			named[name] = true
		}
		for token := range n.Tokens {
			name, _, _ := user.CutToken(token)
			named[name] = true
		}
		for name := range n.Groups {
			if group := r.Groups[name]; group != nil {
				for member := range group.Users {
					named[member] = true
				}
			}
		}
	}
	add(r.ACL)
	for _, path := range paths {
		node := r.ACL
		for part := range strings.SplitSeq(path[1:], "/") {
			if node = node.Children[part]; node == nil {
				break
			}
			add(node)
		}
	}
	return named
}

// reachesOf takes the verdicts from Privileges and Active, which decide requests, and only looks up where they come from.
func (r Rules) reachesOf(c Caller, path string) (all []Reach) {
	holder, reason := c, ""
	if t := r.token(c); t != nil && !t.Privsep {
		holder, reason = owner(c), "the token has all privileges of its user"
	}
	entries := r.decidingEntries(holder, path)
	if len(entries) == 0 {
		return nil
	}
	has, inactivity := r.Privileges(c, path), r.Active(c)
	for _, e := range entries {
		offered := slices.DeleteFunc(slices.Sorted(slices.Values(r.Role(e.Role))), func(p string) bool { return !concernsGuests(p) })
		if len(offered) == 0 && e.Role != noAccess {
			continue
		}
		e.Caller, e.Verdict, e.Reason = c, Allowed, cmp.Or(reason, e.Reason)
		granted := slices.DeleteFunc(slices.Clone(offered), func(p string) bool { _, ok := has[p]; return !ok })
		e.Privileges = strings.Join(granted, ",")
		if len(granted) < len(offered) {
			e.Reason = r.explainLoss(c, path, offered)
		}
		switch {
		case len(granted) == 0:
			e.Verdict = Refused
		case inactivity != nil:
			e.Verdict, e.Reason = Inactive, inactivity.Error()
		}
		all = append(all, e)
	}
	return all
}

// explainLoss says why a caller lacks some of the privileges that a role offers.
func (r Rules) explainLoss(c Caller, path string, offered []string) string {
	if t := r.token(c); t != nil && t.Privsep {
		owners := r.Privileges(owner(c), path)
		if slices.ContainsFunc(offered, func(p string) bool { _, ok := owners[p]; return !ok }) {
			return "the token's user lacks privileges of this role"
		}
	}
	return "an entry that names a deleted group, role or pool takes privileges away"
}

// decidingEntries returns the entries behind the roles that pooled returns.
func (r Rules) decidingEntries(c Caller, path string) (all []Reach) {
	if c == Root {
		return []Reach{{Role: administrator, Reason: user.Root + " has all privileges"}}
	}
	roles := r.pooled(c, path, r.poolsOf(path))
	paths := []string{path}
	for _, pool := range r.poolsOf(path) {
		paths = append(paths, "/pool/"+pool)
	}
	for _, path := range paths {
		parts := strings.Split(path[1:], "/")
		_, node, depth := r.decidingLevel(c, parts)
		r.visitEntries(node, c, depth == len(parts), func(group, role string, propagate bool) {
			if _, counts := roles[role]; counts {
				all = append(all, Reach{Role: role, Path: "/" + strings.Join(parts[:depth], "/"), Group: group, Propagate: propagate})
			}
		})
	}
	order := func(a, b Reach) int {
		return cmp.Or(cmp.Compare(a.Path, b.Path), cmp.Compare(a.Group, b.Group), cmp.Compare(a.Role, b.Role))
	}
	slices.SortFunc(all, order)
	return slices.CompactFunc(all, func(a, b Reach) bool { return order(a, b) == 0 }) // an entry on / is above the pool too
}
