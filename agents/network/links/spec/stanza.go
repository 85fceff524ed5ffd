package spec

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/interfaces"
)

// A line is one option of an interface.
type line struct {
	key, value string             // the key has hyphens for underscores
	from       *interfaces.Stanza // nil for a setting of the link as a whole
	used       bool
}

// A stanza has the options of one interface, and notes which of them were used or wrong.
type stanza struct {
	*interfaces.Interface
	name  string
	lines []line
	errs  []*interfaces.Error

	skipped []*interfaces.Error // valid options that cannot have an effect
}

// derived are the settings of the API's view that are not options of the link as a whole.
var derived = []string{"method", "address", "netmask", "cidr", "gateway", "broadcast", "comments"}

// newStanza joins all stanzas of an interface. The settings of the link come from the API's view,
// which has their defaults; addresses, commands and other options from the stanzas, in their order.
func newStanza(name string, i *interfaces.Interface) *stanza {
	s := &stanza{Interface: i, name: name}
	for _, key := range slices.Sorted(maps.Keys(i.Set)) {
		l := line{key: strings.ReplaceAll(key, "_", "-"), value: i.Set[key]}
		if key == "slaves" {
			l.key = "bond-slaves"
		}
		if !slices.Contains(derived, strings.TrimSuffix(key, "6")) {
			s.lines = append(s.lines, l)
		}
	}
	for _, from := range i.Stanzas {
		for _, o := range from.Lines {
			if !o.IsSetting() {
				s.lines = append(s.lines, line{key: o.Key, value: o.Value, from: from})
			}
		}
	}
	return s
}

// allIn returns the values of an option in one stanza of the file.
func (s *stanza) allIn(from *interfaces.Stanza, key string) (values []string) {
	for n, l := range s.lines {
		if l.key == key && l.from == from {
			s.lines[n].used, values = true, append(values, l.value)
		}
	}
	return values
}

// has reports whether the stanza has an option, without using it.
func (s *stanza) has(key string) bool {
	return slices.ContainsFunc(s.lines, func(l line) bool { return l.key == key })
}

// all returns the values of an option that may be repeated.
func (s *stanza) all(key string) (values []string) {
	for n, l := range s.lines {
		if l.key == key {
			s.lines[n].used, values = true, append(values, l.value)
		}
	}
	return values
}

// get returns the last value of an option, or "".
func (s *stanza) get(key string) string {
	if values := s.all(key); len(values) > 0 {
		return values[len(values)-1]
	}
	return ""
}

// list returns the names in an option.
func (s *stanza) list(key string) []string {
	return slices.DeleteFunc(interfaces.List(strings.Join(s.all(key), " ")), func(name string) bool { return name == "none" })
}

func (s *stanza) failf(key, format string, args ...any) {
	if strings.HasPrefix(key, "ovs-") { // as files usually spell them
		key = strings.ReplaceAll(key, "-", "_")
	}
	s.errs = append(s.errs, &interfaces.Error{Interface: s.name, Key: key, Message: fmt.Sprintf(format, args...)})
}

// check notes an error, and reports whether there was none.
func (s *stanza) check(key string, err error) bool {
	if err != nil {
		s.failf(key, "%v", err)
	}
	return err == nil
}

// harmless are options that only mean something to other tools, or that waiting for a port makes
// unnecessary.
var harmless = []string{"bridge-maxwait", "bridge-waitport", "bridge-ports-condone-regex", "bridge-disable-mac-learning", "uplink-id", "netmask", "broadcast", "dad-interval"}

// unused returns the options that had no effect.
func (s *stanza) unused() (ignored []*interfaces.Error) {
	for _, l := range s.lines {
		if !l.used && !slices.Contains(harmless, l.key) {
			ignored = append(ignored, &interfaces.Error{Interface: s.name, Key: l.key, Message: "is not supported on this interface, and is ignored"})
		}
	}
	return append(ignored, s.skipped...)
}
