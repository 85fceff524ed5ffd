package methods

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/datacenter"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/rules/nextid"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/settings"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// optionsFile holds the settings of the whole cluster.
const optionsFile = "datacenter.cfg"

// optionKeys are the parameters that change the file.
func optionKeys() schema.Keys {
	keys := maps.Clone(definitions.Datacenter)
	keys["delete"] = schema.Named("pve-configid-list").Help("Names of the options to delete, separated by commas.")
	return keys
}

func (d domain) readOptions() (*settings.Document, error) {
	text, err := d.Tree.ReadFile(optionsFile)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return settings.Parse(string(text)), err
}

// plainly are the property strings that answers hold as they are written.
var plainly = []string{"bwlimit", "location", "replication"}

// options tells the settings, or the few that everybody needs.
func (d domain) options(_ context.Context, c *method.Call) (any, error) {
	file, err := d.readOptions()
	if err != nil {
		return nil, err
	}
	audit := c.Can("/", "Sys.Audit")
	r := method.Record{}
	for _, s := range file.Settings() {
		rule := definitions.Datacenter[s.Key]
		switch {
		case !audit && !slices.Contains([]string{"console", "tag-style", "token-policy"}, s.Key):
		case rule != nil && rule.Format.Keys != nil && !slices.Contains(plainly, s.Key):
			if values, err := rule.Format.Keys.Parse(rule.WithoutUnknownParts(s.Value)); err == nil {
				r[s.Key] = object(rule.Format.Keys, values)
			}
		case s.Key == "registered-tags":
			r[s.Key] = strings.Split(s.Value, ";")
		default:
			r[s.Key] = method.Typed(rule, s.Value)
		}
	}
	if audit {
		r["description"] = file.Description()
	}
	tags, err := d.tags(file, c)
	slices.Sort(tags)
	r["allowed-tags"] = tags
	return r, err
}

func object(keys schema.Keys, values schema.Values) method.Record {
	r := method.Object(keys, values)
	if list, ok := values["user-allow-list"]; ok {
		r["user-allow-list"] = strings.Split(list, ";")
	}
	return r
}

// tags are those that the caller may give to guests: the ones that are listed, and
// unless that is all, those of the guests that the caller sees.
func (d domain) tags(file *settings.Document, c *method.Call) ([]string, error) {
	access, _ := file.Get("user-tag-access")
	rules, err := definitions.Datacenter["user-tag-access"].Format.Keys.Parse(access)
	if err != nil {
		rules = schema.Values{"user-allow": "none"} // what is not understood grants nothing
	}
	all := map[string]bool{}
	add := func(tags []string) {
		for _, tag := range tags {
			all[tag] = true
		}
	}
	listed, privileged := schema.SplitList(rules["user-allow-list"]), c.Can("/", "Sys.Modify")
	registered, _ := file.Get("registered-tags")
	switch allow := rules["user-allow"]; {
	case privileged || allow == "" || allow == "free" || allow == "existing":
		add(listed)
		guests, err := guestkit.All(d.Tree)
		if err != nil {
			return nil, err
		}
		for _, g := range guests {
			if !privileged && !c.Can(fmt.Sprintf("/vms/%d", g.VMID), "VM.Audit") {
				continue
			}
			if text, err := d.Tree.ReadFile(g.Path()); err == nil { // else it moves
				parsed, _ := guest.Parse(g.Kind, g.VMID, string(text))
				add(parsed.Main.Tags())
			}
		}
	case allow == "list":
		add(listed)
	}
	for _, tag := range schema.SplitList(registered) {
		if all[tag] = privileged; !privileged {
			delete(all, tag)
		}
	}
	return slices.AppendSeq([]string{}, maps.Keys(all)), nil
}

// setOptions changes settings, and no other line.
func (d domain) setOptions(ctx context.Context, c *method.Call) error {
	return d.Tree.Edit(ctx, optionsFile, func(text string) (string, error) {
		file := settings.Parse(text)
		for _, key := range slices.Sorted(maps.Keys(c.Values)) {
			switch value := c.Values[key]; key {
			case "delete":
			case "description":
				file.Describe(value)
			default:
				if err := file.Set(key, value); err != nil {
					return "", err
				}
			}
		}
		for _, key := range schema.SplitList(c.Values["delete"]) {
			if key == "description" {
				file.Describe("")
			}
			file.Delete(key)
		}
		if r := nextid.RulesOf(datacenter.Parse(file.String())); r.Lower > r.Upper {
			return "", method.BadParameter(map[string]string{"next-id": fmt.Sprintf("lower (%d) <= upper (%d) boundary rule broken", r.Lower, r.Upper)})
		}
		return file.String(), nil
	})
}

// nextID finds a free VMID, or says whether one is.
func (d domain) nextID(_ context.Context, c *method.Call) (any, error) {
	guests, err := guestkit.All(d.Tree)
	if err != nil {
		return nil, err
	}
	taken := map[uint32]bool{}
	for _, g := range guests {
		taken[g.VMID] = true
	}
	rules, err := view.Of(d.Tree).NextID()
	if err != nil {
		return nil, err
	}
	if vmid, isGiven := layout.ParseVMID(c.Values["vmid"]); isGiven {
		if taken[vmid] {
			return nil, method.BadParameter(map[string]string{"vmid": fmt.Sprintf("VM %d already exists", vmid)})
		}
		if err := rules.Check(vmid); err != nil {
			return nil, method.BadParameter(map[string]string{"vmid": err.Error()})
		}
		return c.Values["vmid"], nil
	}
	deleted, err := trash.Of(view.Of(d.Tree)).VMIDs()
	if err != nil {
		return nil, err
	}
	for _, vmid := range deleted { // a new guest would keep the deleted one from being restored
		taken[vmid] = true
	}
	vmid, err := rules.Next(func(vmid uint32) bool { return taken[vmid] })
	if err != nil {
		return nil, err
	}
	return fmt.Sprint(vmid), nil // programs expect a text
}
