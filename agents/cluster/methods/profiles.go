package methods

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// profiles are the sections of profiles.cfg for one kind of guest. They are no collection.Collection,
// because a VM profile and a container profile may have the same name.
type profiles struct {
	tree pvefs.Tree
	kind layout.Kind
}

// profileMethods are for root alone, like the file: a profile can have args and hookscript.
func (d domain) profileMethods() (all []method.Method) {
	for _, kind := range []layout.Kind{layout.QEMU, layout.LXC} {
		p := profiles{d.Tree, kind}
		at, noun := " /etcpve/profiles/"+p.sectionType(), guest.ProfileNouns[kind]
		id := schema.Keys{"id": schema.Named("pve-configid").Must().Help("Name of the profile.")}
		all = append(all,
			method.Method{At: "GET" + at, Text: "List the " + noun + "s.", For: method.Root, Do: p.list, Columns: "id cores memory"},
			method.Method{At: "POST" + at, Text: "Create a " + noun + ".", For: method.Root, Do: method.Silent(p.add), Keys: p.keys().With(id)},
			method.Method{At: "PUT" + at + "/{id}", Text: "Change a " + noun + ", and with it the guests that use it.", For: method.Root, Do: method.Silent(p.change),
				Keys: p.keys().With(id).With(schema.Keys{"delete": schema.KeysToDelete()})},
			method.Method{At: "DELETE" + at + "/{id}", Text: "Delete a " + noun + " that no guest uses.", For: method.Root, Do: method.Silent(p.remove), Keys: id},
		)
	}
	return all
}

func (p profiles) sectionType() string { return guest.ProfileTypes[p.kind] }

func (p profiles) keys() schema.Keys { return guest.ProfileSections.Types[p.sectionType()].Properties }

func (p profiles) named(id string) func(section.Section) bool {
	return func(s section.Section) bool { return s.Type == p.sectionType() && s.ID == id }
}

func (p profiles) list(context.Context, *method.Call) (any, error) {
	text, err := p.tree.ReadFile(guest.ProfilesFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	all := []method.Record{}
	for _, s := range section.ParseDocument(string(text), "").Sections {
		if s.Type != p.sectionType() {
			continue
		}
		r := method.Record{"id": s.ID}
		for _, e := range s.Entries {
			if rule := p.keys()[e.Key]; rule != nil && rule.Type == "boolean" {
				r[e.Key] = method.Flag(s.IsTrue(e.Key)) // a key without a value is on
			} else {
				r[e.Key] = method.Typed(rule, e.Value)
			}
		}
		all = append(all, r)
	}
	return all, nil
}

// edit changes the file, if the profile that a call names exists or is new as expected.
func (p profiles) edit(ctx context.Context, c *method.Call, isNew bool, change func(*section.Document) error) error {
	if err := p.tree.MkdirAll(filepath.Dir(guest.ProfilesFile)); err != nil {
		return err
	}
	return p.tree.Edit(ctx, guest.ProfilesFile, func(text string) (string, error) {
		file, id := section.ParseDocument(text, ""), c.Values["id"]
		switch exists := slices.ContainsFunc(file.Sections, p.named(id)); {
		case exists && isNew:
			return "", fmt.Errorf("%s '%s' already exists", guest.ProfileNouns[p.kind], id)
		case !exists && !isNew:
			return "", fmt.Errorf("%s '%s' does not exist", guest.ProfileNouns[p.kind], id)
		}
		err := change(file)
		return file.String(), err
	})
}

func (p profiles) add(ctx context.Context, c *method.Call) error {
	return p.edit(ctx, c, true, func(file *section.Document) error {
		if err := file.Append(p.sectionType(), c.Values["id"]); err != nil {
			return err
		}
		return p.put(file, c)
	})
}

func (p profiles) change(ctx context.Context, c *method.Call) error {
	return p.edit(ctx, c, false, func(file *section.Document) error { return p.put(file, c) })
}

func (p profiles) remove(ctx context.Context, c *method.Call) error {
	return p.edit(ctx, c, false, func(file *section.Document) error {
		file.RemoveAll(p.named(c.Values["id"]))
		return nil
	})
}

// put writes the settings of a call into its profile. An empty value deletes its setting.
func (p profiles) put(file *section.Document, c *method.Call) error {
	changes := map[string][]string{}
	for _, key := range schema.SplitList(c.Values["delete"]) {
		if p.keys()[key] == nil {
			return method.BadParameter(map[string]string{"delete": fmt.Sprintf("no such option '%s'", key)})
		}
		changes[key] = nil
	}
	for key, value := range c.Values {
		switch {
		case p.keys()[key] == nil: // id and delete
		case value == "":
			changes[key] = nil
		default:
			changes[key] = []string{value}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		profile := file.Sections[slices.IndexFunc(file.Sections, p.named(c.Values["id"]))]
		if err := file.SetIn(profile, key, changes[key]...); err != nil {
			return err
		}
	}
	return nil
}
