package methods

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"etcpve/agents/kit/collection"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
)

// mappings are devices and directories of nodes by names of the cluster.
func (d domain) mappings() []method.Method {
	all := []method.Method{{At: "GET /cluster/mapping", Text: "List the types of resource mapping.", Below: "name"}}
	for _, k := range []collection.Collection{
		{File: "mapping/directory.cfg", Of: definitions.DirectoryMappings, Kind: "dir", Noun: "directory mapping"},
		{File: "mapping/pci.cfg", Of: definitions.PCIMappings, Kind: "pci", Noun: "PCI mapping"},
		{File: "mapping/usb.cfg", Of: definitions.USBMappings, Kind: "usb", Noun: "USB mapping"},
	} {
		k.Tree, k.ID, k.Check = d.Tree, "id", oncePerNode
		at, path := " /cluster/mapping/"+k.Kind, "/mapping/"+k.Kind
		add := k.Keys(false)
		add["map"] = required(add["map"]) // one that is nowhere is for the editor
		all = append(all,
			method.Method{At: "GET" + at, Text: "List the " + k.Noun + "s.", Do: d.listMappings(k), Below: "id", Columns: "id description",
				Keys: schema.Keys{"check-node": schema.Named("pve-node").Help("Check the mappings against this node and report any problems.")}},
			method.Method{At: "POST" + at, Text: "Add a " + k.Noun + ".", Do: method.Silent(k.Add), Needs: method.On(path, "Mapping.Modify"), Keys: k.Named(add)},
			method.Method{At: "GET" + at + "/{id}", Text: "Show a " + k.Noun + ".", Do: k.Show, Needs: []method.Need{{Or: seeMapping(k.Kind)}}},
			method.Method{At: "PUT" + at + "/{id}", Text: "Change a " + k.Noun + ".", Do: method.Silent(k.Set), Needs: method.On(path+"/{id}", "Mapping.Modify"), Keys: k.Keys(true)},
			method.Method{At: "DELETE" + at + "/{id}", Text: "Remove a " + k.Noun + ".", Do: method.Silent(k.Remove), Needs: method.On(path, "Mapping.Modify")},
		)
	}
	return method.Table(schema.Keys{"id": name()}, all...)
}

// name is what a thing with a section is called.
func name() *schema.Property {
	return schema.Named("pve-configid").Must().Help("The ID of this configuration entry.")
}

func required(rule *schema.Property) *schema.Property {
	changed := *rule
	return changed.Must()
}

// mappers are the privileges of which one lets a caller see a mapping.
var mappers = []string{"Mapping.Use", "Mapping.Modify", "Mapping.Audit"}

func seeMapping(kind string) (any []method.Need) {
	order := mappers
	if kind == "usb" {
		order = []string{"Mapping.Audit", "Mapping.Use", "Mapping.Modify"}
	}
	for _, privilege := range order {
		any = append(any, method.Need{Path: "/mapping/" + kind + "/{id}", Privileges: []string{privilege}})
	}
	return any
}

// oncePerNode refuses what a node cannot decide between.
func oncePerNode(s section.Section) error {
	if s.Type == "pci" { // a node may have several devices of which each guest gets one
		return nil
	}
	nodes := []string{}
	for _, entry := range s.All("map") {
		node := placeOf(entry)["node"]
		if slices.Contains(nodes, node) && s.Type == "dir" {
			return method.BadParameter(map[string]string{"map": fmt.Sprintf("node '%s' is listed twice", node)})
		}
		nodes = append(nodes, node)
	}
	return nil
}

// placeOf reads an entry of a mapping.
func placeOf(entry string) map[string]string {
	values := map[string]string{}
	for part := range strings.SplitSeq(entry, ",") {
		key, value, _ := strings.Cut(part, "=")
		values[strings.TrimSpace(key)] = value
	}
	return values
}

func (d domain) listMappings(k collection.Collection) func(context.Context, *method.Call) (any, error) {
	list := k.List(func(c *method.Call, id string) bool { return c.Can("/mapping/"+k.Kind+"/"+id, mappers...) })
	list = method.Completed(list, func(r method.Record) { r.Preset("description", "") })
	return func(ctx context.Context, c *method.Call) (any, error) {
		node := c.Values["check-node"]
		if node == "localhost" {
			node = d.Node
		}
		if node != "" && node != d.Node {
			c.Values["node"] = node
			return nil, method.ErrElsewhere
		}
		answer, err := list(ctx, c)
		if err != nil || node == "" {
			return answer, err
		}
		for _, r := range answer.([]method.Record) {
			checks := []method.Record{}
			entries, _ := r["map"].([]string) // a mapping may be nowhere
			if !slices.ContainsFunc(entries, func(e string) bool { return placeOf(e)["node"] == node }) {
				checks = append(checks, method.Record{"severity": "warning", "message": fmt.Sprintf("no mapping for node %s", node)})
			}
			for _, entry := range entries {
				if at := placeOf(entry); at["node"] == node && !there(k.Kind, at) {
					checks = append(checks, method.Record{"severity": "error", "message": fmt.Sprintf("device or directory '%s' does not exist on node %s", at["path"]+at["id"], node)})
				}
			}
			r["checks"] = checks
			if k.Kind == "usb" && len(checks) > 0 {
				r["error"] = checks[0]["message"]
			}
		}
		return answer, nil
	}
}

// there reports whether this node has what an entry names.
func there(kind string, at map[string]string) bool {
	exists := func(path string) bool { _, err := os.Stat(path); return err == nil }
	switch {
	case kind == "dir":
		return exists(at["path"])
	case kind == "pci":
		for part := range strings.SplitSeq(at["path"], ";") {
			if part != "" && !strings.Contains(part, ".") {
				part += ".0"
			}
			if !exists("/sys/bus/pci/devices/" + part) {
				return false
			}
		}
		return true
	case at["path"] != "":
		return exists("/sys/bus/usb/devices/" + at["path"])
	}
	return true // a device that may be plugged in anywhere
}
