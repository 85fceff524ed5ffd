package tasks

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
	"etcpve/fixtures/generated"
)

func TestManualPageListsTheTypesAndKeysForUsers(t *testing.T) {
	var types []manualType
	for _, name := range Names() {
		if kind, _ := Find(name); !kind.Internal {
			types = append(types, newManualType(kind))
		}
	}
	shared := sharedKeys(types)
	want := ".Sh KEYS OF ALL TYPES\n" + keyList(CommonKeys()) + ".Sh TYPES\n"
	for _, kind := range types {
		want += kind.mdoc(shared)
	}
	generated.ManPart(t, "etcpve-tasks.5", "types", want+".Sh SHARED KEYS\n"+keyList(shared))
}

// A manualType is a type with the keys that etcpve-tasks(5) lists for it.
type manualType struct {
	Type
	listed   schema.Keys
	keysPage string // the page that has its other keys, such as "qm.conf 5"
}

// unlistedKeys are the beginnings of the descriptions of keys that a person has no reason to write.
var unlistedKeys = []string{"Internal.", "Accepted for compatibility", "A deprecated alias", "Not supported", "Only valid together with migratedfrom"}

func newManualType(t Type) manualType {
	m := manualType{Type: t, listed: t.RequestKeys()}
	var elsewhere schema.Keys
	switch hasSettings := m.listed["memory"] != nil; {
	case t.Name == "vzdump":
		m.keysPage, elsewhere = "vzdump 1", BackupKeys()
	case hasSettings && strings.HasPrefix(t.Name, "qm"):
		m.keysPage, elsewhere = "qm.conf 5", guest.Keys(layout.QEMU)
	case hasSettings:
		m.keysPage, elsewhere = "pct.conf 5", guest.Keys(layout.LXC)
	}
	maps.DeleteFunc(m.listed, func(key string, rule *schema.Property) bool {
		isElsewhere := elsewhere[key] != nil && elsewhere[key].Description == rule.Description
		return isElsewhere || slices.ContainsFunc(unlistedKeys, func(start string) bool { return strings.HasPrefix(rule.Description, start) })
	})
	if t.ID != nil {
		m.listed["id"] = t.ID
	}
	return m
}

// sharedKeys returns, for each key, its most frequent meaning, if several types have that.
func sharedKeys(types []manualType) schema.Keys {
	const fewestTypes = 2
	shared, uses, most := schema.Keys{}, map[string]int{}, map[string]int{}
	for _, t := range types {
		for key, rule := range t.listed {
			meaning := key + keyText(rule)
			uses[meaning]++
			if uses[meaning] >= fewestTypes && uses[meaning] > most[key] {
				optional := *rule
				optional.Optional = true // each type says whether it requires the key
				shared[key], most[key] = &optional, uses[meaning]
			}
		}
	}
	return shared
}

func (t manualType) mdoc(shared schema.Keys) string {
	text := ".Ss " + t.Name + "\n" + generated.Sentences(t.Text)
	if t.Access != "" {
		text += "Lock: " + string(t.Access) + ".\n"
	}
	undoneBy := slices.DeleteFunc(strings.Fields(t.UndoneBy), func(name string) bool {
		other, _ := Find(name)
		return other.Internal
	})
	if IsDestructive(t.Name, nil) {
		text += "Destructive.\n"
	} else if len(undoneBy) > 0 {
		text += "Undone by: " + strings.Join(undoneBy, ", ") + ".\n"
	}
	own := schema.Keys{}
	var names []string
	for _, key := range requiredFirst(t.listed) {
		switch rule := t.listed[key]; {
		case shared[key] == nil || keyText(shared[key]) != keyText(rule):
			own[key] = rule
		case bool(rule.Optional):
			names = append(names, "["+key+"]")
		default:
			names = append(names, key)
		}
	}
	if names != nil {
		text += "Shared keys: " + strings.Join(names, " ") + ".\n"
	}
	if t.keysPage != "" {
		text += "It also takes the settings of\n.Xr " + t.keysPage + " .\n"
	}
	return text + keyList(own)
}

func requiredFirst(keys schema.Keys) []string {
	var required, optional []string
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if keys[key].Optional {
			optional = append(optional, key)
		} else {
			required = append(required, key)
		}
	}
	return append(required, optional...)
}

func keyList(keys schema.Keys) string {
	if len(keys) == 0 {
		return ""
	}
	describe := func(key string) string {
		if keys[key].Optional {
			return keyText(keys[key])
		}
		return keyText(keys[key]) + "Required.\n"
	}
	return ".Bl -tag -width Ds -compact\n" + generated.Items(requiredFirst(keys), describe) + ".El\n"
}

// keyText returns what follows the name of a key in its list item.
func keyText(rule *schema.Property) string {
	text := "\n"
	if form := valueForm(rule); form != "" {
		text = " Ar " + form + "\n"
	}
	text += generated.Sentences(rule.Description)
	if rule.Default != nil {
		text += fmt.Sprintf("Default: %v.\n", rule.Default)
	}
	return text
}

// valueForm returns the values that a key takes, or "" for text.
func valueForm(rule *schema.Property) string {
	switch {
	case rule.Type == "boolean":
		return "0|1"
	case rule.Enum != nil && len(rule.Enum) <= 12:
		return strings.Join(rule.Enum, "|")
	case rule.Type == "integer" || rule.Type == "number":
		return rule.Type
	}
	return ""
}
