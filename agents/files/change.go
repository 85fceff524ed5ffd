package files

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/privilege"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/hostfiles"
	"etcpve/cfs/format/interfaces"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

// mayWrite refuses a caller who may not change what a file says before into what it says
// after. A file that is not there is nil.
func (d domain) mayWrite(c *method.Call, name string, before *string, after string) error {
	if c.Root() || c.Shell() {
		return nil
	}
	if secret(name) {
		return nobody(name)
	}
	if g, ok := layout.GuestOf(name); ok {
		return method.Forbid(d.mayChange(c, g, before, after))
	}
	old := ""
	if before != nil {
		old = *before
	}
	o, err := d.mayWhole(c, name)
	if err == nil && path.Base(name) == hostfiles.Interfaces {
		return method.Forbid(interfaces.CheckUnprivileged(name, old, after))
	}
	if o == nil {
		return err
	}
	return d.mayReplace(c, *o, name, sections(name, old), sections(name, after))
}

// mayWhole judges a caller for a file whose rights are the same for all that is in it. Of any
// other it returns the object, whose things have rights of their own.
func (d domain) mayWhole(c *method.Call, name string) (*object, error) {
	o, ok := objectOf(name)
	switch {
	case !ok:
		return nil, nobody(name)
	case o.write != nil:
		return nil, d.may(c, o.write, o.values)
	case o.kinds == nil:
		return nil, d.use(c, name, "PUT "+o.at, o.values)
	}
	return &o, nil
}

// mayReplace judges each thing that comes, goes or changes. What belongs to none of them,
// such as a comment, is for those who may change any.
func (d domain) mayReplace(c *method.Call, o object, name string, before, after map[string]thing) error {
	every := maps.Clone(before)
	maps.Copy(every, after)
	judged := false
	for _, id := range slices.Sorted(maps.Keys(every)) {
		old, was := before[id]
		now, is := after[id]
		values := difference(old, now)
		if was && is && old.kind == now.kind && len(values) == 0 {
			continue
		}
		judged = true
		for _, one := range []struct {
			verb string
			kind string
			does bool
		}{{"DELETE", old.kind, was && (!is || old.kind != now.kind)}, {"POST", now.kind, is && (!was || old.kind != now.kind)}, {"PUT", now.kind, was && is && old.kind == now.kind}} {
			if !one.does {
				continue
			}
			at, named := o.thing(one.kind, id)
			if one.verb != "DELETE" {
				maps.Copy(named, values)
			}
			if err := d.use(c, name, d.place(one.verb, at), named); err != nil {
				return err
			}
		}
	}
	if judged {
		return nil
	}
	at, values := o.thing("", "")
	return d.use(c, name, "PUT "+at, values)
}

// place is where the method is that does something to a thing: most are added above the
// place that they get.
func (d domain) place(verb, at string) string {
	if verb == "POST" && method.Find(d.Methods(), "POST "+at) == nil {
		at, _, _ = strings.CutLast(at, "/")
	}
	return verb + " " + at
}

// mayChange judges a change of a guest's configuration, setting by setting, in all of its
// sections.
func (d domain) mayChange(c *method.Call, g layout.Guest, before *string, after string) error {
	now, problems := guest.Parse(g.Kind, g.VMID, after)
	j := d.Authorizer(c, g)
	if before == nil {
		if len(problems) > 0 || len(now.Snapshots)+len(now.Special)+now.Pending.Len() > 0 {
			return nobody(g.Path())
		}
		if err := j.Has(false, "VM.Allocate"); err != nil {
			return err
		}
		return j.Authorize(privilege.Change{After: now})
	}
	old, known := guest.Parse(g.Kind, g.VMID, *before)
	if err := guestkit.CheckLock(old); err != nil {
		return err
	}
	if !slices.Equal(strange(*before, known), strange(after, problems)) {
		return fmt.Errorf("%s: only root can change lines that are not recognized as settings", g.Path())
	}
	if err := d.mayConfigure(c, g); err != nil {
		return err
	}
	return j.Authorize(privilege.Change{Before: old, After: now})
}

// mayConfigure refuses a caller who may change no setting of a guest at all.
func (d domain) mayConfigure(c *method.Call, g layout.Guest) error {
	kind := map[layout.Kind]string{layout.QEMU: "qemu", layout.LXC: "lxc"}[g.Kind]
	values := schema.Values{"vmid": fmt.Sprint(g.VMID), "node": g.Node}
	return d.use(c, g.Path(), "PUT /nodes/{node}/"+kind+"/{vmid}/config", values)
}

// strange are the lines of a configuration that its reader does not take.
func strange(content string, problems []*guest.Problem) (all []string) {
	lines := text.Lines(content)
	for _, p := range problems {
		if n := p.Place.Line; n > 0 && n <= len(lines) {
			all = append(all, strings.TrimSpace(lines[n-1].Text))
		}
	}
	slices.Sort(all)
	return all
}
