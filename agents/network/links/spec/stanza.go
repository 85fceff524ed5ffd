package spec

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/interfaces"
)

// A line is one option of an interface.
type line struct {
	key, value string // the key has hyphens for underscores
	family     string // of its stanza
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

// derived are the settings of the parser that are not options, or that repeat others.
var derived = []string{"method", "method6", "address", "address6", "netmask", "netmask6", "comments", "comments6"}

func newStanza(name string, i *interfaces.Interface) *stanza {
	s := &stanza{Interface: i, name: name}
	for _, key := range slices.Sorted(maps.Keys(i.Set)) {
		if slices.Contains(derived, key) {
			continue
		}
		l := line{key: strings.ReplaceAll(key, "_", "-"), value: i.Set[key]}
		switch key {
		case "slaves":
			l.key = "bond-slaves"
		case "cidr", "cidr6":
			l.key = "address"
		case "gateway6":
			l.key = "gateway"
		}
		s.lines = append(s.lines, l)
	}
	for n, options := range [][]string{i.Options, i.Options6} {
		for _, text := range options {
			key := strings.Fields(text)[0]
			l := line{key: strings.ReplaceAll(key, "_", "-"), value: strings.TrimSpace(strings.TrimPrefix(text, key))}
			if n < len(i.Families) {
				l.family = i.Families[n]
			}
			s.lines = append(s.lines, l)
		}
	}
	return s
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

// method returns that of the stanza of a family.
func (s *stanza) method(family string) string {
	if family == interfaces.IPv6 {
		return cmp.Or(s.Set["method6"], "manual")
	}
	return cmp.Or(s.Set["method"], "manual")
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
var harmless = []string{"bridge-maxwait", "bridge-waitport", "bridge-ports-condone-regex", "bridge-disable-mac-learning", "uplink-id", "broadcast6", "dad-interval"}

// unused returns the options that had no effect.
func (s *stanza) unused() (ignored []*interfaces.Error) {
	for _, l := range s.lines {
		if !l.used && !slices.Contains(harmless, l.key) {
			ignored = append(ignored, &interfaces.Error{Interface: s.name, Key: l.key, Message: "is not supported on this interface, and is ignored"})
		}
	}
	return append(ignored, s.skipped...)
}
