package firewall

import (
	"strings"

	"etcpve/cfs/format/text"
)

// ownSets are IP sets that exist without being written down.
var ownSets = []string{"management", "blacklist"}

// IsBuiltin reports whether a names an alias or IP set that every cluster has, written down or not.
func (a Address) IsBuiltin() bool {
	return a.Where != InGuest && (a.Alias == "local_network" || contains(ownSets, a.Set))
}

// elsewhere reports whether a name with that prefix could be defined in
// another file than this one.
func (d *Document) elsewhere(where Where) bool {
	switch {
	case where == SDN, d.fragment:
		return true
	case where == InGuest:
		return false
	}
	return d.Scope != Cluster
}

// checkReferences names aliases, sets and groups that cannot exist. Names that
// another file may define are left to the firewall itself.
func (d *Document) checkReferences() {
	for _, rule := range d.Rules {
		d.checkNames(rule, false)
	}
	for _, g := range d.Groups {
		for _, rule := range g.Rules {
			d.checkNames(rule, true)
		}
	}
}

func (d *Document) checkNames(u Rule, inGroup bool) {
	if u.Invalid != nil {
		return
	}
	if u.Type == "group" && d.Scope == Cluster {
		if _, ok := d.Group(u.Action); !ok {
			d.missing(u, "action", "no such group '"+u.Action+"'")
		}
	}
	for _, end := range []struct {
		name, spec string
		*Address
	}{{"source", u.Source, u.from}, {"dest", u.Dest, u.to}} {
		if !end.isName() {
			continue
		}
		name, spec, a := end.name, end.spec, *end.Address
		if reason := d.unresolved(a, inGroup); reason != "" {
			d.missing(u, name, reason)
		} else if line := d.DefinedAt(a); line > u.Line {
			d.Warnings = append(d.Warnings, text.Error{File: d.File, Line: u.Line, Column: u.column(name), Key: name,
				Message: "'" + spec + "' is defined below this rule, which has no effect until it is defined above"})
		}
	}
}

func (d *Document) missing(u Rule, name, reason string) {
	e := text.Error{File: d.File, Line: u.Line, Column: u.column(name), Key: name, Message: reason}
	if u.Enabled {
		d.Problems = append(d.Problems, e)
	} else {
		d.Warnings = append(d.Warnings, e)
	}
}

// unresolved returns why a name can be defined nowhere, else "".
func (d *Document) unresolved(a Address, inGroup bool) string {
	switch {
	case a.Where == InGuest && (d.Scope != Guest || inGroup):
		return "only a guest's rules can refer to a guest's aliases and IP sets"
	case d.DefinedAt(a) > 0, d.elsewhere(a.Where), a.IsBuiltin(), contains(ownSets, a.Set):
		return ""
	case a.Set != "":
		return "no such IP set '" + strings.TrimPrefix(a.String(), "+") + "'"
	}
	return "no such alias or address '" + a.String() + "'"
}

// DefinedAt returns the first line on which this file defines a name, or 0.
func (d *Document) DefinedAt(a Address) int {
	if a.Where == SDN || a.Where == Datacenter && d.Scope != Cluster {
		return 0
	}
	if a.Set != "" {
		s, _ := d.IPSet(a.Set)
		return s.Since
	}
	alias, _ := d.Alias(a.Alias)
	return alias.Since
}
