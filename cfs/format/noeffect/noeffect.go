// Package noeffect lists the options that are accepted for compatibility with Proxmox VE and have
// no effect here, each with the reason.
//
// It owns that list and the text of the warning that a user of such an option gets. It never
// refuses anything.
package noeffect

import (
	"path"
	"slices"
	"strings"

	"etcpve/cfs/format/property"
)

// An Option is a key of a file or a parameter of a method that has no effect.
type Option struct {
	// In are the places that take it, separated by '|': names of files, and methods as "VERB PATH".
	// A '*' stands for one part of a name or a path.
	In string
	// Key is its name. "net.mtu" is the part "mtu" of net0, net1 and so on.
	Key    string
	Reason string
	// Values are those that ask for nothing, or for what happens anyway, separated by blanks.
	Values string
	// Unnamed says that the part may be written without its name, as in "migration: insecure".
	Unnamed bool
}

// Names of the files that exist once for each guest or node.
const (
	VM        = "qm.conf"
	Container = "pct.conf"
	Node      = "nodes/*/config"
)

// Matches reports whether the option is the key of a place.
func (o Option) Matches(place, key string) bool {
	if name, part, nested := strings.Cut(key, "."); nested {
		key = strings.TrimRight(name, "0123456789") + "." + part
	}
	return o.Key == key && slices.ContainsFunc(strings.Split(o.In, "|"), func(pattern string) bool {
		ok, _ := path.Match(pattern, place) // a test finds patterns that match nothing
		return ok
	})
}

// Warnings returns what to tell a user who gives a key this value in a place.
func Warnings(place, key, value string) (warnings []string) {
	for _, o := range Options {
		name, part, nested := strings.Cut(o.Key, ".")
		if !strings.HasPrefix(key, name) {
			continue
		}
		given, subject, asked := value, "has", key
		if nested {
			parts, _ := property.Split(value) // the schema refuses what is not a property string
			given, _ = parts.Get(part)
			if given == "" && o.Unnamed {
				given, _ = parts.Get("")
			}
			subject, asked = "option '"+part+"' has", key+"."+part
		}
		if given != "" && !slices.Contains(strings.Fields(o.Values), given) && o.Matches(place, asked) {
			warnings = append(warnings, subject+" no effect: "+o.Reason)
		}
	}
	return warnings
}
