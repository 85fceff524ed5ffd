// Package hamanager implements the ha-manager tool, with the output of Proxmox VE's. Its commands
// are the methods of agents/ha/methods.
package hamanager

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/ha/files"
	"etcpve/agents/ha/methods"
	"etcpve/agents/kit/method"
	"etcpve/agents/tools"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout/pvefs"
)

// New returns the tool for a cluster file system.
func New(root pvefs.Tree) *cli.Tool {
	t := tool{files.Tree{Root: root}}
	return tools.Face{Name: "ha-manager", Summary: "manage high availability", Methods: append(methods.Table(root, ""), methods.Orders(root)...),
		Own: []cli.Command{{Words: "status", Summary: "Show the HA status: quorum, the master, the local resource manager (LRM) of each node, and the resources.", Run: t.status,
			Options: schema.Keys{"verbose": schema.Bool().Help("Also print the full status files of the master and the LRMs.")}}},
		Aliases: map[string]string{"migrate": "crm-command migrate", "relocate": "crm-command relocate"},
		Ways: map[string]tools.Way{
			"config":               {Print: sections("sid", "")},
			"groupconfig":          {Print: sections("group", "group: ")},
			"crm-command migrate":  {Print: along("migrate")},
			"crm-command relocate": {Print: along("relocate")},
			"rules list": {Of: "rules config", Text: "List the IDs of the HA rules. JSON and YAML output includes all of their settings.",
				Print: func(c *cli.Call, answer any) error { return tools.Print(c, []string{"rule"}, answer) }},
		}}.Tool()
}

// sections prints records as sections with a title, which is the value of a key.
func sections(key, kind string) func(*cli.Call, any) error {
	return func(c *cli.Call, answer any) error {
		var b strings.Builder
		for _, r := range answer.([]method.Record) {
			fmt.Fprintf(&b, "%s%s\n", kind, r[key])
			for _, name := range slices.Sorted(maps.Keys(r)) {
				if name != key && name != "type" && name != "digest" {
					fmt.Fprintln(&b, strings.TrimRight("\t"+name+" "+text(r[name]), " "))
				}
			}
			fmt.Fprintln(&b)
		}
		_, err := io.WriteString(c.Out, b.String())
		return err
	}
}

// text is a value as the file has it.
func text(value any) string {
	if raw, ok := value.(json.RawMessage); ok {
		return string(raw)
	}
	return fmt.Sprint(value)
}

// along says what moves with a service.
func along(verb string) func(*cli.Call, any) error {
	return func(c *cli.Call, answer any) error {
		if text := methods.Along(verb, answer); text != "" {
			_, err := fmt.Fprintln(c.Out, text)
			return err
		}
		return nil
	}
}

// tool is ha-manager at a place.
type tool struct{ files.Tree }
