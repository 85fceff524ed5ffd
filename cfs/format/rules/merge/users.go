package merge

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/user"
)

// users is the syntax of user.cfg. Each field of a line is a key, and so is each member of a list.
// Each role that somebody has on a path is an object.
type users struct{}

// userFields name the fields after the name, by the kind of line. Those in listFields are lists.
var (
	userFields = map[string][]string{
		"user":  {"enable", "expire", "firstname", "lastname", "email", "comment", "keys"},
		"token": {"expire", "privsep", "comment"},
		"group": {"member", "comment"},
		"pool":  {"comment", "guest", "storage", "network"},
		"role":  {"privilege"},
	}
	listFields = []string{"member", "guest", "storage", "network", "privilege"}
)

// Keys that are no fields: the name, and what a newer release has written after the known fields.
const (
	nameKey    = "name"
	furtherKey = "further fields"
)

func objectName(kind, name string) string { return kind + " '" + name + "'" }

func plain(s string) value { return value{meaning: s} }

func (users) read(content string) *document {
	d := newDocument()
	for _, r := range user.ParseDocument(content).Records() {
		if r.Kind == "acl" {
			for _, grant := range grantsOf(r) {
				*d.add(grant) = grant
			}
			continue
		}
		name, fields := objectName(r.Kind, r.Field(0)), userFields[r.Kind]
		if d.objects[name] != nil {
			name += " twice" // so that a text with a duplicate never equals a merged document
		}
		o := d.add(object{name: name, kind: r.Kind})
		o.set(nameKey, plain(r.Field(0)))
		for i, field := range fields {
			if !slices.Contains(listFields, field) {
				o.set(field, plain(r.Field(i+1)))
				continue
			}
			for _, member := range schema.SplitList(r.Field(i + 1)) {
				o.set(field+" "+member, plain(member))
			}
		}
		o.set(furtherKey, plain(strings.TrimRight(strings.Join(r.Fields[min(len(r.Fields), len(fields)+1):], ":"), ":")))
	}
	return d
}

// grantsOf returns an object for each pair of user and role in an acl line.
func grantsOf(r user.Record) (grants []object) {
	path, isValid := user.NormalizePath(r.Field(1))
	if !isValid {
		path = r.Field(1)
	}
	for _, who := range schema.SplitList(r.Field(2)) {
		for _, role := range schema.SplitList(r.Field(3)) {
			o := object{name: fmt.Sprintf("the role %s of %s on %s", role, who, path), kind: "acl"}
			for i, key := range grantKeys {
				o.set(key, plain([]string{r.Field(0), path, who, role}[i]))
			}
			grants = append(grants, o)
		}
	}
	return grants
}

// grantKeys are the fields of an acl line.
var grantKeys = []string{"propagate", "path", "who", "role"}

func (users) merge(m *merger) *document {
	m.grantsLess = func(object, key string, current, wanted value) Side {
		ours, theirs := extentOf(key, current.meaning), extentOf(key, wanted.meaning)
		if m.current.objects[object].get("role").meaning == "NoAccess" { // the further it reaches, the less is allowed
			ours, theirs = theirs, ours
		}
		switch {
		case ours < theirs:
			return Current
		case theirs < ours:
			return Wanted
		}
		return m.winner
	}
	result := m.mergeObjects()
	m.removeOrphans(result)
	m.keepRevocations(result)
	m.keepNamesakes(result)
	m.removeInheritance(result)
	m.keepOnePool(result)
	return result
}

// extentOf orders the values of a key by how much they allow. It is 0 for keys that allow nothing.
func extentOf(key, value string) int64 {
	isOn := value != "" && value != "0"
	switch {
	case key == "expire" && isOn:
		seconds, _ := strconv.ParseInt(value, 10, 64) // the commit refuses a bad number
		return seconds
	case key == "expire", key == "privsep" && !isOn, key == "enable" && isOn, key == "propagate" && isOn:
		return math.MaxInt64
	}
	return 0
}

// removeOrphans removes the tokens, memberships and roles of users, groups and roles that one side has removed.
// A group's NoAccess stays in the file, where it goes on binding the last members.
func (m *merger) removeOrphans(result *document) {
	isRemoved := func(kind, name string) bool {
		_, isBuiltin := user.Builtin(name)
		return m.base.objects[objectName(kind, name)] != nil && result.objects[objectName(kind, name)] == nil && name != user.Root && !(kind == "role" && isBuiltin)
	}
	isGone := func(who string) bool {
		owner, _, _ := user.CutToken(who)
		group, isGroup := strings.CutPrefix(who, "@")
		return isRemoved("user", who) || isRemoved("user", owner) || isRemoved("token", who) || isGroup && isRemoved("group", group)
	}
	for _, name := range slices.Clone(result.names) {
		o := result.objects[name]
		if m.current.objects[name] != nil && o.get("role").meaning == user.NoAccess && strings.HasPrefix(o.get("who").meaning, "@") {
			continue
		}
		switch o.kind {
		case "token", "acl":
			if isGone(o.get(nameKey).meaning) || isGone(o.get("who").meaning) || isRemoved("role", o.get("role").meaning) {
				result.remove(name)
				m.noteLoss(name, "")
			}
		case "group":
			for _, key := range o.keys {
				if strings.HasPrefix(key, "member ") && isGone(o.get(key).meaning) {
					result.removeKey(name, key)
					m.noteLoss(name, key)
				}
			}
		}
	}
}

// keepRevocations removes a role that one side has given somebody on a path in the place of another,
// if the other side has revoked all of their roles there. NoAccess grants nothing, and stays.
func (m *merger) keepRevocations(result *document) {
	holder := func(o *object) string { return o.get("who").meaning + " " + o.get("path").meaning }
	grants := func(d *document) map[string][]string {
		all := map[string][]string{}
		for name, o := range d.objects {
			if o.kind == "acl" && o.get("role").meaning != "NoAccess" {
				all[holder(o)] = append(all[holder(o)], name)
			}
		}
		return all
	}
	base, current, wanted, merged := grants(m.base), grants(m.current), grants(m.wanted), grants(result)
	for _, name := range slices.Clone(result.names) {
		h := holder(result.objects[name])
		isRevoked := base[h] != nil && (current[h] == nil || wanted[h] == nil)
		isReplaced := slices.ContainsFunc(base[h], func(old string) bool { return m.current.objects[old] == nil && m.wanted.objects[old] == nil })
		if isRevoked && isReplaced && slices.Contains(merged[h], name) {
			result.remove(name)
			m.noteLoss(name, "")
		}
	}
}

// personalFields describe who a user is.
var personalFields = []string{"firstname", "lastname", "email", "comment"}

// areNamesakes reports whether both sides have added a user of one name, and describe the person differently.
func (m *merger) areNamesakes(name string) bool {
	current, wanted := m.current.objects[name], m.wanted.objects[name]
	if m.base.objects[name] != nil || current == nil || current.kind != "user" || current.get(nameKey).meaning == user.Root || wanted == nil {
		return false
	}
	return slices.ContainsFunc(personalFields, func(field string) bool { return current.get(field).meaning != wanted.get(field).meaning })
}

// Namesakes returns the users whom both sides have added to user.cfg, and who may be different people.
func Namesakes(base, current, wanted string) (names []string) {
	m := &merger{base: users{}.read(base), current: users{}.read(current), wanted: users{}.read(wanted)}
	for _, name := range m.current.names {
		if m.areNamesakes(name) {
			names = append(names, m.current.objects[name].get(nameKey).meaning)
		}
	}
	return names
}

// WithoutUsers returns the text of user.cfg without some users, and their tokens, memberships and roles.
func WithoutUsers(content string, names []string) string {
	if len(names) == 0 {
		return content
	}
	all, rest := users{}.read(content), users{}.read(content)
	for _, name := range names {
		rest.remove(objectName("user", name))
	}
	(&merger{base: all, current: all, wanted: all}).removeOrphans(rest)
	return users{}.write(content, all, rest)
}

// keepNamesakes leaves such a user as the file has it now: the password belongs to that person.
func (m *merger) keepNamesakes(result *document) {
	for _, name := range result.names {
		if m.areNamesakes(name) {
			result.objects[name] = m.current.objects[name]
			m.conflicts = slices.DeleteFunc(m.conflicts, func(c Conflict) bool { return c.Object == name })
			m.conflicts = append(m.conflicts, Conflict{Object: name, Winner: Current})
		}
	}
}

// removeInheritance keeps the present holder of a name from getting the roles, tokens and groups of
// another: of a namesake, or of a deleted user or group that a rollback or undo would bring back.
func (m *merger) removeInheritance(result *document) {
	isReused := func(kind, name string) bool {
		o := objectName(kind, name)
		isAddedByBoth := name != user.Root && m.base.objects[o] == nil && m.current.objects[o] != nil && m.wanted.objects[o] != nil
		return isAddedByBoth && (m.winner == Current || m.areNamesakes(o))
	}
	isNewHolder := func(who string) bool {
		owner, _, _ := user.CutToken(who)
		group, isGroup := strings.CutPrefix(who, "@")
		return isReused("user", who) || isReused("user", owner) || isGroup && isReused("group", group)
	}
	for _, name := range slices.Clone(result.names) {
		o, now := result.objects[name], m.current.objects[name]
		isGrant := o.kind == "token" || o.kind == "acl" && o.get("role").meaning != "NoAccess"
		if isGrant && now == nil && isNewHolder(o.get(nameKey).meaning+o.get("who").meaning) {
			result.remove(name)
			m.noteLoss(name, "")
		}
		for _, key := range o.keys {
			if strings.HasPrefix(key, "member ") && now.get(key).meaning == "" && isNewHolder(o.get(key).meaning) {
				result.removeKey(name, key)
				m.noteLoss(name, key)
			}
		}
	}
}

// keepOnePool leaves a guest that the sides have put into different pools in that of the winner.
func (m *merger) keepOnePool(result *document) {
	pools := map[string][]string{}
	for _, name := range result.names {
		for _, key := range result.objects[name].keys {
			if strings.HasPrefix(key, "guest ") {
				pools[key] = append(pools[key], name)
			}
		}
	}
	for _, name := range result.names {
		for _, key := range result.objects[name].keys {
			if len(pools[key]) > 1 && choose(m.winner, m.current, m.wanted).objects[name].get(key).meaning == "" {
				result.removeKey(name, key)
				m.noteLoss(name, key)
			}
		}
	}
}

// removeKey leaves the values of the merged sides as they are, which the result shares.
func (d *document) removeKey(name, key string) {
	old := d.objects[name]
	o := &object{name: name, kind: old.kind}
	for _, other := range old.keys {
		if other != key {
			o.set(other, old.get(other))
		}
	}
	d.objects[name] = o
}

// noteLoss reports a conflict if one side has added an object or key that the result cannot have.
func (m *merger) noteLoss(name, key string) {
	has := func(d *document) bool {
		return d.objects[name] != nil && (key == "" || d.objects[name].get(key).meaning != "")
	}
	switch {
	case has(m.base):
	case has(m.current):
		m.conflicts = append(m.conflicts, Conflict{Object: name, Key: key, Winner: Wanted})
	default:
		m.conflicts = append(m.conflicts, Conflict{Object: name, Key: key, Winner: Current})
	}
}

func (u users) write(content string, from, to *document) string {
	d := user.ParseDocument(content)
	for kind := range userFields {
		d.Remove(kind, func(r user.Record) bool { return to.objects[objectName(kind, r.Field(0))] == nil })
	}
	d.Remove("acl", func(r user.Record) bool {
		return slices.ContainsFunc(grantsOf(r), func(grant object) bool { return !grant.equal(to.objects[grant.name]) })
	})
	left := u.read(d.String()) // an acl line may have had other grants too
	for _, name := range to.names {
		if o := to.objects[name]; !o.equal(left.objects[name]) {
			d.Set(o.kind, fieldsOf(o)...)
		}
	}
	return d.String()
}

// fieldsOf returns the fields of the line for an object.
func fieldsOf(o *object) (fields []string) {
	keys := append([]string{nameKey}, userFields[o.kind]...)
	if o.kind == "acl" {
		keys = grantKeys
	} else if o.get(furtherKey).meaning != "" {
		keys = append(keys, furtherKey)
	}
	for _, field := range keys {
		var members []string
		for _, key := range o.keys {
			if key == field || strings.HasPrefix(key, field+" ") {
				members = append(members, o.get(key).meaning)
			}
		}
		fields = append(fields, strings.Join(members, ","))
	}
	return fields
}
