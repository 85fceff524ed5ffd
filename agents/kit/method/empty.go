package method

import (
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/schema"
)

// instructions are the parameters of updates that say how to update, and are no settings.
var instructions = []string{"check-connection", "delete", "moveto", "regenerate", "type"}

// ResolveEmpty makes an empty value of an optional parameter mean "not set", as clients expect.
// A method that takes a list of settings to delete finds the setting in that list, and any other POST
// does not see the parameter. The remaining methods get an empty value if it is a valid one, such as a comment.
// An empty digest stays: it may stand for a file that does not exist.
func (m *Method) ResolveEmpty(c *Call) {
	if m.TakesEmpty {
		return
	}
	list := m.Keys["delete"]
	updates := list != nil && list.Type != "boolean"
	keepsValid := !updates && !strings.HasPrefix(m.At, "POST ")
	for _, name := range slices.Sorted(maps.Keys(c.Values)) {
		rule := m.Keys[name]
		if c.Values[name] != "" || rule == nil || name == "digest" || !bool(rule.Optional) || keepsValid && rule.Type != "array" && rule.Check("") == nil {
			continue
		}
		delete(c.Values, name)
		delete(c.Lists, name)
		c.Given = slices.DeleteFunc(c.Given, func(given string) bool { return given == name })
		if updates && !slices.Contains(instructions, name) {
			c.deleteEmptied(name)
		}
	}
}

// deleteEmptied adds a setting to the list to delete. A list without parts stays in its place.
func (c *Call) deleteEmptied(name string) {
	deleted := schema.SplitList(c.Values["delete"])
	if !slices.Contains(deleted, name) {
		deleted = append(deleted, name)
	}
	if c.Lists == nil {
		c.Lists = map[string][]string{}
	}
	c.Values["delete"], c.Lists["delete"], c.Lists[name] = strings.Join(deleted, ","), deleted, []string{}
}

// Emptied reports whether a setting is in the list to delete because its value was empty.
func (c *Call) Emptied(name string) bool {
	parts, given := c.Lists[name]
	return given && len(parts) == 0
}
