package methods

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format"
	"etcpve/cfs/format/firewall"
)

// noted is a line with a note behind it.
func noted(line, comment string) string {
	if comment = strings.Join(strings.Fields(comment), " "); comment != "" {
		line += " # " + comment
	}
	return line
}

// remark is the note of a call, or the one of before.
func remark(c *method.Call, before string) string {
	if c.Has("comment") {
		return c.Values["comment"]
	}
	return before
}

// withoutHostPrefix is an address as it was sent, but without /32 or /128, as Proxmox VE shows it.
func withoutHostPrefix(address string) string {
	if strings.Contains(address, ":") {
		return strings.TrimSuffix(address, "/128")
	}
	return strings.TrimSuffix(address, "/32")
}

func alias(a firewall.Alias, digest string) method.Record {
	r := method.Record{"name": a.WrittenName, "cidr": withoutHostPrefix(a.WrittenAddress), "digest": digest}
	r.Put("comment", a.Comment)
	return r
}

func (s scope) listAliases(_ context.Context, c *method.Call) (any, error) {
	d, digest, err := s.read(c)
	if err != nil {
		return nil, err
	}
	all := []method.Record{}
	for _, a := range d.Aliases {
		all = append(all, alias(a, digest))
	}
	return all, nil
}

// aliasOf returns the alias that a call is about.
func aliasOf(d *firewall.Document, c *method.Call) (firewall.Alias, error) {
	a, found := d.Alias(c.Values["name"])
	if !found {
		return a, fmt.Errorf("no such alias '%s'", c.Values["name"])
	}
	return a, nil
}

func (s scope) oneAlias(_ context.Context, c *method.Call) (any, error) {
	d, digest, err := s.read(c)
	if err != nil {
		return nil, err
	}
	a, err := aliasOf(d, c)
	if err != nil {
		return nil, err
	}
	return alias(a, digest), nil
}

func (s scope) addAlias(ctx context.Context, c *method.Call) error {
	return s.edit(ctx, c, func(d *firewall.Document) (string, error) {
		if _, exists := d.Alias(c.Values["name"]); exists {
			return "", fmt.Errorf("alias '%s' already exists", c.Values["name"])
		}
		return d.Add("aliases", noted(c.Values["name"]+" "+c.Values["cidr"], c.Values["comment"]))
	})
}

func (s scope) setAlias(ctx context.Context, c *method.Call) error {
	return s.editAndRename(ctx, c, format.Alias, c.Values["name"], c.Values["rename"], func(d *firewall.Document) (string, error) {
		a, err := aliasOf(d, c)
		if err != nil {
			return "", err
		}
		name := a.WrittenName
		if to := c.Values["rename"]; to != "" {
			if _, exists := d.Alias(to); exists && !strings.EqualFold(to, name) {
				return "", fmt.Errorf("alias '%s' already exists", to)
			}
			name = to
		}
		return d.Splice(a.Line, 1, noted(name+" "+cmp.Or(c.Values["cidr"], a.WrittenAddress), remark(c, a.Comment)))
	})
}

func (s scope) removeAlias(ctx context.Context, c *method.Call) error {
	return s.edit(ctx, c, func(d *firewall.Document) (string, error) {
		a, err := aliasOf(d, c)
		return d.Delete(a.Line), err
	})
}

func (s scope) listSets(_ context.Context, c *method.Call) (any, error) {
	d, digest, err := s.read(c)
	if err != nil {
		return nil, err
	}
	all := []method.Record{}
	for _, set := range d.IPSets {
		r := method.Record{"name": set.Name, "digest": digest}
		r.Put("comment", set.Comment)
		all = append(all, r)
	}
	return all, nil
}

func (s scope) listGroups(_ context.Context, c *method.Call) (any, error) {
	d, digest, err := s.read(c)
	if err != nil {
		return nil, err
	}
	all := []method.Record{}
	for _, g := range d.Groups {
		r := method.Record{"group": g.Name, "digest": digest}
		r.Put("comment", g.Comment)
		all = append(all, r)
	}
	return all, nil
}

// sectionCalled returns where a group or a set begins, how many lines it has, and its note.
func sectionCalled(d *firewall.Document, kind, name string) (line, size int, comment string, found bool) {
	name = strings.ToLower(name)
	if kind == "group" {
		g, found := d.Group(name)
		return g.Line, len(g.Rules), g.Comment, found
	}
	set, found := d.IPSet(name)
	return set.Line, len(set.Entries), set.Comment, found
}

// addSection adds an empty group or set, or changes name and note of the one that is to be
// renamed, which may keep its name.
func (s scope) addSection(kind, parameter string) func(context.Context, *method.Call) error {
	return func(ctx context.Context, c *method.Call) error {
		change := func(d *firewall.Document) (string, error) { return named(d, c, kind, parameter) }
		return s.editAndRename(ctx, c, sectionKinds[kind], c.Values["rename"], c.Values[parameter], change)
	}
}

// named returns the text with the head of a section that a call asks for.
func named(d *firewall.Document, c *method.Call, kind, parameter string) (string, error) {
	name, old := c.Values[parameter], c.Values["rename"]
	_, _, _, exists := sectionCalled(d, kind, name)
	if exists && !strings.EqualFold(name, old) {
		return "", fmt.Errorf("%s '%s' already exists", kind, name)
	}
	if old == "" {
		return d.Begin(kind, noted("["+kind+" "+name+"]", c.Values["comment"]))
	}
	line, _, comment, found := sectionCalled(d, kind, old)
	if !found {
		return "", fmt.Errorf("%s '%s' does not exist", kind, old)
	}
	return d.Splice(line, 1, noted("["+d.Keyword(line)+" "+name+"]", remark(c, comment)))
}

func (s scope) removeSection(kind, parameter string) func(context.Context, *method.Call) error {
	return func(ctx context.Context, c *method.Call) error {
		name := c.Values[parameter]
		return s.edit(ctx, c, func(d *firewall.Document) (string, error) {
			line, size, _, found := sectionCalled(d, kind, name)
			switch {
			case !found:
				return "", fmt.Errorf("%s '%s' does not exist", kind, name)
			case size > 0 && !c.Bool("force"):
				return "", fmt.Errorf("%s '%s' is not empty", kind, name)
			}
			return d.Remove(line), nil
		})
	}
}

// references lists what rules can name: the names of the guest, of the cluster and of the SDN.
func (s scope) references(_ context.Context, c *method.Call) (any, error) {
	all := []method.Record{}
	add := func(kind, scope, name, ref, comment string) {
		if only := c.Values["type"]; only == "" || only == kind {
			r := method.Record{"type": kind, "scope": scope, "name": name, "ref": ref}
			r.Put("comment", comment)
			all = append(all, r)
		}
	}
	for _, from := range []struct {
		scope
		name string
	}{{s, "guest"}, {scope{domain: s.domain, kind: firewall.Cluster}, "dc"}} {
		if from.kind == firewall.Cluster && from.name == "guest" {
			continue
		}
		d, _, err := from.read(c)
		if err != nil {
			return nil, err
		}
		for _, a := range d.Aliases {
			add("alias", from.name, a.WrittenName, from.name+"/"+a.WrittenName, a.Comment)
		}
		for _, set := range d.IPSets {
			add("ipset", from.name, set.Name, "+"+from.name+"/"+set.Name, set.Comment)
		}
	}
	sets, err := s.visibleSDNSets(c)
	for _, set := range sets {
		add("ipset", "sdn", set.Name, "+sdn/"+set.Name, set.Comment)
	}
	return all, err
}
