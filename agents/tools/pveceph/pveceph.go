// Package pveceph implements the pveceph tool. Most of its commands are the methods of agents/ceph/methods.
package pveceph

import (
	"context"
	"fmt"
	"maps"
	"strings"

	"etcpve/agents/ceph/methods"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/method/returns"
	"etcpve/agents/tools"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/schema"
)

// New returns the tool for a node.
func New(o methods.Options) *cli.Tool {
	all := methods.Table(o)
	t := tool{o, all}
	aliases := map[string]string{"lspools": "pool ls"}
	for _, noun := range []string{"mon", "mgr", "osd", "pool"} {
		aliases["create"+noun], aliases["destroy"+noun] = noun+" create", noun+" destroy"
	}
	return tools.Face{Name: "pveceph", Summary: "manage the Ceph cluster on the nodes", Node: o.Node, Methods: all, Aliases: aliases, Own: []cli.Command{
		{Words: "install", Summary: "Install Ceph from the node's package sources.", Run: t.install, Options: schema.Keys{
			"version":            schema.Matching(`[a-z]+`).Help("Install only if the package sources offer this release, such as reef."),
			"repository":         schema.Choice("enterprise", "no-subscription", "test", "manual").Help("Accepted for compatibility; the node's own package sources are used."),
			"allow-experimental": schema.Bool().Else(0).Help("Accepted for compatibility; has no effect."),
		}},
		{Words: "purge", Summary: "Remove what is left of Ceph on this node. With the last monitor, also remove the cluster's configuration and keys.", Run: t.purge, Options: schema.Keys{
			"crash": schema.Bool().Help("Also delete the crash reports."),
			"logs":  schema.Bool().Help("Also delete Ceph's logs."),
		}},
		{Words: "status", Summary: "Show the health, capacity and daemons of the Ceph cluster.", Run: t.status},
		{Words: "osd details", Summary: "Show the addresses, version and devices of an OSD.", Run: t.showOSD,
			Args:    []cli.Param{{Name: "osdid", Rule: schema.Text().Must().Help("The number of the OSD.")}},
			Options: cli.OutputKeys().With(schema.Keys{"verbose": schema.Bool().Else(0).Help("Also show the logical volume of each device.")})},
	}}.Tool()
}

type tool struct {
	methods.Options
	methods []method.Method
}

func (t tool) install(ctx context.Context, c *cli.Call) error {
	version, err := methods.Install(ctx, t.Options, c.Value("version"), c.Out)
	if err == nil {
		_, err = fmt.Fprintln(c.Out, "installed", version)
	}
	return err
}

func (t tool) purge(ctx context.Context, c *cli.Call) error {
	return methods.Purge(ctx, t.Options, c.Bool("crash"), c.Bool("logs"))
}

func (t tool) status(ctx context.Context, c *cli.Call) error {
	text, err := methods.StatusText(ctx, t.Options)
	if err == nil {
		_, err = fmt.Fprintln(c.Out, strings.TrimRight(text, " \n"))
	}
	return err
}

func (t tool) showOSD(ctx context.Context, c *cli.Call) error {
	const at = "GET /nodes/{node}/ceph/osd/{osdid}/"
	values := schema.Values{"node": t.Node, "osdid": c.Value("osdid")}
	answer, err := tools.Ask(ctx, method.Find(t.methods, at+"metadata"), values, c)
	if err != nil {
		return err
	}
	details := answer.(method.Record)
	devices := details["devices"].([]method.Record)
	columns := []string{"device", "dev_node", "physical_device", "type", "size", "support_discard"}
	if c.Bool("verbose") {
		columns = append(columns, "lv_path", "creation_time")
		for _, device := range devices {
			values["type"] = device["device"].(string)
			if volume, err := tools.Ask(ctx, method.Find(t.methods, at+"lv-info"), values, c); err == nil { // an OSD need not be on LVM
				maps.Copy(device, volume.(method.Record))
			}
		}
	}
	if c.Structured() {
		return tools.Print(c, nil, details)
	}
	parts := returns.Fields(method.Find(t.methods, at+"metadata"))
	c.Fields = parts["osd"].Properties
	if err := tools.Print(c, nil, details["osd"]); err != nil {
		return err
	}
	c.Fields = parts["devices"].Items.Properties
	return tools.Print(c, columns, devices)
}
