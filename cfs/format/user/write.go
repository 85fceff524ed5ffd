package user

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"etcpve/cfs/format/text"
)

// Write returns the canonical text of a configuration.
func Write(c *Config) string {
	var b strings.Builder
	for _, part := range c.entries() {
		for _, e := range part {
			b.WriteString(e.text() + "\n")
		}
		b.WriteByte('\n')
	}
	for _, e := range grants("", c.ACL) {
		b.WriteString(e.text() + "\n")
	}
	return b.String()
}

// An entry is one line of the canonical text.
type entry struct {
	kind   string
	fields []string // the first is the name, except in access control lists
}

// text returns the line. A pool gets the field for its networks only if it has some.
func (e entry) text() string {
	if e.kind == "pool" && len(e.fields) == networksField+1 && e.fields[networksField] == "" {
		e.fields = e.fields[:networksField]
	}
	return e.kind + ":" + strings.Join(e.fields, ":") + ":"
}

// entries returns all lines but those of access control lists, in the parts that
// an empty line ends: users with their tokens, groups, pools, roles.
func (c *Config) entries() (parts [4][]entry) {
	put := func(part int, kind string, fields ...string) { parts[part] = append(parts[part], entry{kind, fields}) }
	for _, name := range slices.Sorted(maps.Keys(c.Users)) {
		u := c.Users[name]
		put(0, "user", name, flag(u.Enable), strconv.FormatInt(u.Expire, 10),
			text.Encode(u.First), text.Encode(u.Last), u.Email, text.Encode(u.Comment), u.Keys)
		for _, id := range slices.Sorted(maps.Keys(u.Tokens)) {
			t := u.Tokens[id]
			put(0, "token", name+"!"+id, strconv.FormatInt(t.Expire, 10), flag(t.Privsep), text.Encode(t.Comment))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.Groups)) {
		g := c.Groups[name]
		put(1, "group", name, join(g.Users), text.Encode(g.Comment))
	}
	for _, name := range slices.Sorted(maps.Keys(c.Pools)) {
		p := c.Pools[name]
		var vms []string
		for _, vmid := range slices.Sorted(maps.Keys(p.VMs)) {
			vms = append(vms, strconv.Itoa(vmid))
		}
		put(2, "pool", name, text.Encode(p.Comment), strings.Join(vms, ","), join(p.Storages), join(p.Networks))
	}
	for _, name := range slices.Sorted(maps.Keys(c.Roles)) {
		put(3, "role", name, join(c.Roles[name]))
	}
	return parts
}

func flag(truth bool) string {
	if truth {
		return "1"
	}
	return "0"
}

func join(names map[string]bool) string {
	return strings.Join(slices.Sorted(maps.Keys(names)), ",")
}

// grants returns the lines of a node of the access control lists and of those
// below it. All who have the same roles with the same reach share a line.
func grants(path string, n *Node) (lines []entry) {
	shared := [2]map[string][]string{{}, {}} // by reach: list of roles → who
	add := func(prefix string, list map[string]map[string]bool) {
		for who, roles := range list {
			if prefix == "" && who == Root {
				continue
			}
			byReach := [2]map[string]bool{{}, {}}
			for role, propagate := range roles {
				reach := 0
				if propagate {
					reach = 1
				}
				byReach[reach][role] = true
			}
			for reach, names := range byReach {
				if len(names) > 0 {
					key := join(names)
					shared[reach][key] = append(shared[reach][key], prefix+who)
				}
			}
		}
	}
	add("@", n.Groups)
	add("", n.Users)
	add("", n.Tokens)
	name := path
	if name == "" {
		name = "/"
	}
	for reach, who := range shared {
		for _, roles := range slices.Sorted(maps.Keys(who)) {
			slices.Sort(who[roles])
			lines = append(lines, entry{"acl", []string{strconv.Itoa(reach), name, strings.Join(who[roles], ","), roles}})
		}
	}
	for _, child := range slices.Sorted(maps.Keys(n.Children)) {
		lines = append(lines, grants(path+"/"+child, n.Children[child])...)
	}
	return lines
}
