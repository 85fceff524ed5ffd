package user

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/text"
)

// Edit changes what content means and returns the new content. Lines whose
// meaning stays the same keep every byte, as do comments and unknown names.
func Edit(content string, change func(*Config) error) (string, error) {
	return edit(content, change, "user", "token", "group")
}

// EditKeepingGrants is Edit, but the ACL entries of deleted users and groups stay in the file.
func EditKeepingGrants(content string, change func(*Config) error) (string, error) {
	return edit(content, change, "token")
}

// edit also removes the ACL entries of deleted objects of some kinds.
func edit(content string, change func(*Config) error, revokedKinds ...string) (string, error) {
	before, after := Parse(content), Parse(content)
	if err := change(after); err != nil {
		return "", err
	}
	if err := checkNames(before, after); err != nil {
		return "", err
	}
	d := ParseDocument(content)
	old := map[string]entry{}
	for _, part := range before.entries() {
		for _, e := range part {
			old[e.id()] = e
		}
	}
	var changed []entry
	for _, part := range after.entries() {
		for _, e := range part {
			if !slices.Equal(old[e.id()].fields, e.fields) {
				changed = append(changed, e)
			}
			delete(old, e.id())
		}
	}
	for _, e := range changed {
		if err := e.check(); err != nil {
			return "", err
		}
	}
	d.dropIgnoredTokens(before, changed)
	d.set(changed)
	if len(old) > 0 {
		d.lines = slices.DeleteFunc(d.lines, func(l text.Line) bool {
			r, ok := record(l)
			_, lost := old[r.Kind+":"+r.Field(0)]
			return ok && lost
		})
		d.keepParentPools(after, old)
	}
	maps.DeleteFunc(old, func(_ string, e entry) bool { return !slices.Contains(revokedKinds, e.kind) })
	if err := d.regrant(before, after, gone(old)); err != nil {
		return "", err
	}
	return d.String(), nil
}

// keepParentPools writes a line for each pool that only the line of a removed pool within it has defined.
func (d *Document) keepParentPools(after *Config, removed map[string]entry) {
	for _, id := range slices.Sorted(maps.Keys(removed)) {
		name, isPool := strings.CutPrefix(id, "pool:")
		parent := path.Dir(name)
		if !isPool || after.Pools[parent] == nil {
			continue
		}
		if _, hasLine := d.places().named["pool:"+parent]; !hasLine {
			d.Set("pool", parent, "", "", "")
		}
	}
}

// checkNames returns a *text.ValueError for a new user, or a member of a group, whose name would be
// read back from a list as the names of others.
func checkNames(before, after *Config) (err error) {
	for name := range after.Users {
		if before.Users[name] == nil {
			err = cmp.Or(err, checkListed("userid", name))
		}
	}
	for group, g := range after.Groups {
		for name := range g.Users {
			if !orZero(before.Groups[group]).Users[name] {
				err = cmp.Or(err, checkListed("userid", name))
			}
		}
	}
	return err
}

func checkListed(key, name string) error {
	if FitsInList(name) {
		return nil
	}
	return &text.ValueError{Key: key, Reason: "a name must not contain ',', ';' or blanks"}
}

// dropIgnoredTokens removes the lines of tokens that had no effect for lack of a user, if that user or
// that token is being created. A new user would inherit such a token, and a new token would take its place
// before the user's line.
func (d *Document) dropIgnoredTokens(before *Config, changed []entry) {
	d.lines = slices.DeleteFunc(d.lines, func(l text.Line) bool {
		r, ok := record(l)
		if !ok || r.Kind != "token" {
			return false
		}
		owner, name, _ := CutToken(r.Field(0))
		u := before.Users[owner]
		return (u == nil || u.Tokens[name] == nil) && slices.ContainsFunc(changed, func(e entry) bool {
			return e.id() == "token:"+r.Field(0) || u == nil && e.id() == "user:"+owner
		})
	})
}

// check returns a *text.ValueError for a field that would be read back as several fields or lines.
func (e entry) check() (err error) {
	for _, field := range e.fields {
		err = cmp.Or(err, text.CheckValue(e.kind, field, ":"))
	}
	return err
}

func (e entry) id() string { return e.kind + ":" + e.fields[0] }

// gone returns those of removed entries who may be in access control lists, as
// they are written there.
func gone(removed map[string]entry) map[string]bool {
	who := map[string]bool{}
	for _, e := range removed {
		switch e.kind {
		case "user", "token":
			who[e.fields[0]] = true
		case "group":
			who["@"+e.fields[0]] = true
		}
	}
	return who
}

// regrant brings the access control lists from one meaning to another. Whoever
// is gone is taken out of them, but for a group's NoAccess, which still binds its last members.
func (d *Document) regrant(before, after *Config, gone map[string]bool) error {
	old, all := before.Grants(), after.Grants()
	fresh := New()
	for g, propagate := range all {
		if had, was := old[g]; was && had == propagate {
			delete(old, g)
			continue
		}
		if err := cmp.Or(text.CheckValue("path", g.Path, ":"), text.CheckValue("users", g.Who, ":,"), checkListed("users", g.Who), text.CheckValue("roles", g.Role, ":,")); err != nil {
			return err
		}
		fresh.Node(g.Path, true).Grant(g.Who, g.Role, propagate)
	}
	// What is left of the old ones is lost, or has another reach now.
	var lines []text.Line
	for _, l := range d.lines {
		r, ok := record(l)
		if !ok || r.Kind != "acl" {
			lines = append(lines, l)
			continue
		}
		left, changed := r.without(func(g Grant) bool {
			_, lost := old[g]
			outlivesHolder := g.Role == NoAccess && strings.HasPrefix(g.Who, "@")
			return lost || gone[g.Who] && !outlivesHolder
		})
		if !changed {
			lines = append(lines, l)
		}
		for _, e := range left {
			lines = append(lines, text.Line{Text: e.text(), End: cmp.Or(l.End, "\n")})
		}
	}
	d.lines = lines
	d.number()
	d.set(grants("", fresh.ACL))
	return nil
}

// without returns the lines that replace an access control list when some of its
// grants are lost, and whether any are.
func (r Record) without(lost func(Grant) bool) (left []entry, changed bool) {
	path, _ := NormalizePath(r.Field(1))
	roles := schema.SplitList(r.Field(3))
	for _, who := range schema.SplitList(r.Field(2)) {
		rest := slices.DeleteFunc(slices.Clone(roles), func(role string) bool { return lost(Grant{path, who, role}) })
		changed = changed || len(rest) < len(roles)
		if len(rest) == 0 {
			continue
		}
		same := slices.IndexFunc(left, func(e entry) bool { return e.fields[3] == strings.Join(rest, ",") })
		if same < 0 {
			left = append(left, entry{"acl", append([]string{r.Field(0), r.Field(1), who, strings.Join(rest, ",")}, r.extraFields()...)})
		} else {
			left[same].fields[2] += "," + who
		}
	}
	if !changed {
		return nil, false
	}
	return left, true
}
