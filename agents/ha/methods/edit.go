package methods

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"etcpve/agents/ha"
	"etcpve/agents/ha/files"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/resources/rules"
	"etcpve/cfs/format/rules/hacheck"
	"etcpve/cfs/format/rules/refs"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// sid completes a VMID to a service id, and makes sure that the guest exists.
func (d domain) sid(c *method.Call) (string, error) {
	home, err := d.Homes()
	if err != nil {
		return "", err
	}
	given := c.Values["sid"]
	for _, sid := range []string{given, "vm:" + given, "ct:" + given} {
		if home(sid) != "" {
			return sid, nil
		}
	}
	return "", fmt.Errorf("service '%s': no such guest", given)
}

// vmid is the id of a service's section.
func vmid(sid string) string { return sid[strings.IndexByte(sid, ':')+1:] }

func (d domain) add(ctx context.Context, c *method.Call) error {
	sid, err := d.sid(c)
	if err != nil {
		return err
	}
	kind, id, _ := strings.Cut(sid, ":")
	if asked := c.Values["type"]; asked != "" && asked != kind {
		return fmt.Errorf("service '%s' is not of type '%s'", sid, asked)
	}
	d.warnOfRecovery(c, sid)
	return d.edit(ctx, files.Resources, func(file *section.Document) error {
		if err := file.Add(kind, id); err != nil {
			return fmt.Errorf("service '%s' is already an HA resource", sid)
		}
		return put(file, id, c, "sid")
	}, d.newResources)
}

func (d domain) set(ctx context.Context, c *method.Call) error {
	id := vmid(c.Values["sid"])
	if request := ha.Request(c.Values["state"]); request != "" && request != ha.WantDisabled && request != ha.WantIgnored {
		sid, _ := d.sid(c) // a failure costs only the warning
		status, _ := d.Status()
		d.warnIfStuck(c, sid, status)
	}
	return d.edit(ctx, files.Resources, func(file *section.Document) error { return put(file, id, c, "sid") }, d.newResources)
}

// newResources is the judge of the guests that a change puts under HA.
func (d domain) newResources(file *section.Document) (all []string) {
	for _, e := range hacheck.Resources(view.Of(d.Root), file.String(), true) {
		all = append(all, e.Message)
	}
	return all
}

func (d domain) remove(ctx context.Context, c *method.Call) error {
	id := vmid(c.Values["sid"])
	var kind string
	err := d.edit(ctx, files.Resources, func(file *section.Document) error {
		s, found := file.Section(id)
		if kind = s.Type; !found {
			return nil
		}
		return file.Remove(id)
	})
	if err == nil && kind == "" { // some clients know the first words, others the last
		return fmt.Errorf("cannot delete service '%s', not HA managed: no such resource", c.Values["sid"])
	}
	if err != nil || c.Values["purge"] != "" && !c.Bool("purge") {
		return err
	}
	_, err = refs.Remove(ctx, d.Root, format.Object{Kind: format.HAResource, ID: id})
	return err
}

// drop removes a section. Clients know one that is gone already by these words.
func drop(file *section.Document, id, noun string) error {
	if _, found := file.Section(id); !found {
		return fmt.Errorf("no such %s '%s'", noun, id)
	}
	return file.Remove(id)
}

func (d domain) addGroup(ctx context.Context, c *method.Call) error {
	id := c.Values["group"]
	return d.edit(ctx, files.Groups, func(file *section.Document) error {
		if err := file.Add("group", id); err != nil {
			return err
		}
		return put(file, id, c, "group")
	})
}

func (d domain) setGroup(ctx context.Context, c *method.Call) error {
	return d.edit(ctx, files.Groups, func(file *section.Document) error { return put(file, c.Values["group"], c, "group") })
}

func (d domain) removeGroup(ctx context.Context, c *method.Call) error {
	id := c.Values["group"]
	text, err := d.Read(files.Resources)
	if err != nil {
		return err
	}
	if user := format.Scan(files.Resources, text).Blocker(format.Object{Kind: format.HAGroup, ID: id}); user != nil {
		service, _ := section.ParseDocument(text, "").Section(user.Owner)
		return fmt.Errorf("group '%s' is used by service '%s:%s'", id, service.Type, service.ID)
	}
	return d.edit(ctx, files.Groups, func(file *section.Document) error { return drop(file, id, "ha group") })
}

// A judge says what is wrong with a file.
type judge func(*section.Document) []string

// edit edits a file and refuses a change that makes something wrong that was not
// wrong before.
func (d domain) edit(ctx context.Context, name string, change func(*section.Document) error, judges ...judge) error {
	judges = append([]judge{mistakes(name)}, judges...)
	return d.Edit(ctx, name, func(file *section.Document) error {
		before := map[string]bool{}
		for _, j := range judges {
			for _, complaint := range j(file) {
				before[complaint] = true
			}
		}
		if err := change(file); err != nil {
			return err
		}
		for _, j := range judges {
			for _, complaint := range j(file) {
				if !before[complaint] {
					return errors.New(complaint)
				}
			}
		}
		return nil
	})
}

// mistakes are what a save of the file would be refused for, without their places.
func mistakes(name string) judge {
	return func(file *section.Document) (all []string) {
		refused, _ := format.Check(name, []byte(file.String()))
		for _, e := range refused {
			if e.Key != "" {
				e.Message = e.Key + ": " + e.Message
			}
			all = append(all, e.Message)
		}
		return all
	}
}

// aside are parameters that are no keys of a section, beside its name.
var aside = []string{"delete", "digest", "type"}

// put writes the settings of a call into a section. The parameter called name is none.
func put(file *section.Document, id string, c *method.Call, name string) error {
	if want := c.Values["digest"]; want != "" && want != layout.Digest(file.String()) {
		return errors.New("detected modified configuration - file changed by other user? Try again")
	}
	for _, key := range schema.SplitList(c.Values["delete"]) {
		if err := file.Set(id, key); err != nil {
			return err
		}
	}
	for _, key := range c.Names() {
		if key == name || slices.Contains(aside, key) {
			continue
		}
		var values []string
		// A rule that has the key at all is switched off.
		if key != "disable" || c.Bool(key) {
			values = append(values, c.Values[key])
		}
		if err := file.Set(id, key, values...); err != nil {
			return method.Misplaced(err)
		}
	}
	return nil
}

func (d domain) addRule(ctx context.Context, c *method.Call) error {
	id := c.Values["rule"]
	if err := ofKind(c); err != nil {
		return err
	}
	return d.editRules(ctx, func(file *section.Document) error {
		if err := file.Add(c.Values["type"], id); err != nil {
			return err
		}
		return put(file, id, c, "rule")
	})
}

func (d domain) setRule(ctx context.Context, c *method.Call) error {
	id := c.Values["rule"]
	if err := ofKind(c); err != nil {
		return err
	}
	return d.editRules(ctx, func(file *section.Document) error {
		if s, found := file.Section(id); found && s.Type != c.Values["type"] {
			return fmt.Errorf("rule '%s' is of type '%s'", id, s.Type)
		}
		return put(file, id, c, "rule")
	})
}

func (d domain) removeRule(ctx context.Context, c *method.Call) error {
	return d.editRules(ctx, func(file *section.Document) error { return drop(file, c.Values["rule"], "ha rule") })
}

// editRules edits the rules and refuses what makes them contradict each other.
func (d domain) editRules(ctx context.Context, change func(*section.Document) error) error {
	nodes, err := d.Nodes()
	if err != nil {
		return err
	}
	return d.edit(ctx, files.Rules, change, func(file *section.Document) (all []string) {
		parsed, _ := rules.Parse(file.String()) // mistakes are refused already
		findings, _ := rules.Check(parsed, nodes)
		for _, f := range findings {
			all = append(all, fmt.Sprintf("rule '%s': %s", f.Rule, f.Reason))
		}
		return all
	})
}

// ofKind refuses options that rules of a kind don't have.
func ofKind(c *method.Call) error {
	kind := c.Values["type"]
	for _, key := range c.Names() {
		if _, known := definitions.HARules.Property(kind, key); !known && key != "rule" && !slices.Contains(aside, key) {
			return fmt.Errorf("rules of type '%s' have no option '%s'", kind, key)
		}
	}
	return nil
}
