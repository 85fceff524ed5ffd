// Package pveam implements the pveam tool for container templates, with the output of Proxmox VE's.
// Package agents/lxc/appliances lists and downloads them.
package pveam

import (
	"context"
	"fmt"
	"strings"

	"etcpve/agents/lxc/appliances"
	"etcpve/agents/storage"
	"etcpve/agents/tools"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/schema"
)

// A Node is where the tool works.
type Node struct {
	Catalog   storage.Catalog
	Templates appliances.Store
	TaskLogs  string
}

// New returns the tool for a place.
func New(n Node) *cli.Tool {
	storageID := cli.Param{Name: "storage", Rule: schema.Named("pve-storage-id").Must().Help("Name of the storage.")}
	return tools.Face{Name: "pveam", Summary: "manage container templates", Node: n.Catalog.Node, Methods: n.Templates.Methods(n.Catalog, n.TaskLogs), Own: []cli.Command{
		{Words: "available", Summary: "List the container templates that are available for download.", Run: n.available, Options: schema.Keys{
			"section": schema.Choice("system", "mail", "turnkeylinux").Help("List only the templates in this section."),
		}},
		{Words: "update", Summary: "Update the index of container templates that are available for download.", Run: func(ctx context.Context, c *cli.Call) error {
			return n.Templates.Update(ctx, func(format string, args ...any) { fmt.Fprintf(c.Out, format+"\n", args...) })
		}},
		{Words: "list", Summary: "List the container templates on a storage.", Args: []cli.Param{storageID}, Run: n.list},
		{Words: "remove", Summary: "Delete a container template from its storage.", Run: n.remove, Args: []cli.Param{
			{Name: "template_path", Rule: schema.Text().Long(255).Must().Help("Volume ID of the template, in the form STORAGE:vztmpl/NAME.")},
		}},
	}}.Tool()
}

func (n Node) available(_ context.Context, c *cli.Call) error {
	all, err := n.Templates.List()
	if err != nil {
		return err
	}
	if len(all) == 0 {
		fmt.Fprintln(c.Err, n.Templates.Advice())
	}
	for _, a := range all {
		if section := c.Value("section"); section != "" && section != a.Section {
			continue
		}
		if _, err := fmt.Fprintf(c.Out, "%-15s %-60s %s\n", a.Section, a.Name(), a.Architecture); err != nil {
			return err
		}
	}
	return nil
}

func (n Node) list(ctx context.Context, c *cli.Call) error {
	id := c.Value("storage")
	all, err := n.Catalog.List(ctx, id, storage.Vztmpl, 0)
	if err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "%-60s %-6s\n", "NAME", "SIZE")
	for _, i := range all {
		if _, err := fmt.Fprintf(c.Out, "%-60s %4.2fMB\n", id+":"+i.Name, float64(i.Size)/(1<<20)); err != nil {
			return err
		}
	}
	return nil
}

func (n Node) remove(ctx context.Context, c *cli.Call) error {
	name := c.Value("template_path")
	at, err := n.Catalog.Locate(name)
	if err != nil {
		return err
	}
	if at.Volume.Content != storage.Vztmpl || strings.HasPrefix(name, "/") {
		return fmt.Errorf("%s is not a container template", name)
	}
	return n.Catalog.Free(ctx, name)
}
