// Package about implements pveversion and pvereport. Their output follows Proxmox VE, because
// scripts parse it for the version. The data comes from agents/node/methods.
package about

import (
	"context"
	"fmt"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/method"
	"etcpve/agents/tools"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/schema"
)

// A Node is where the tools work.
type Node struct {
	Name    string
	Methods []method.Method
}

func (n Node) ask(ctx context.Context, c *cli.Call, below string) (any, error) {
	return tools.Ask(ctx, method.Find(n.Methods, "GET /nodes/{node}/"+below), schema.Values{"node": n.Name}, c)
}

// Version returns pveversion.
func Version(n Node) *cli.Tool {
	return &cli.Tool{Name: "pveversion", Summary: "show the version of a node", Commands: []cli.Command{{
		Summary: "Show the Proxmox VE release that this node is compatible with, the etcpve build and the running kernel.", Run: n.version,
		Options: schema.Keys{"verbose": schema.Bool().Help("Also list the versions of etcpve and of related packages.")},
	}}}
}

func (n Node) version(ctx context.Context, c *cli.Call) error {
	var system unix.Utsname
	if err := unix.Uname(&system); err != nil {
		return err
	}
	answer, err := n.ask(ctx, c, "apt/versions")
	if err != nil {
		return err
	}
	packages := answer.([]method.Record) // the agents are the first
	own, kernel := packages[0], unix.ByteSliceToString(system.Release[:])
	text := fmt.Sprintf("pve-manager/%s (running kernel: %s)\n", own["ManagerVersion"], kernel)
	if c.Bool("verbose") {
		text = fmt.Sprintf("pve-manager: %s (running version: %s)\netcpve: %s\nkernel: %s\n", own["Version"], own["ManagerVersion"], cli.Built().Version, kernel)
		for _, p := range packages[1:] {
			text += fmt.Sprintf("%s: %s\n", p["Package"], p["Version"])
		}
	}
	_, err = fmt.Fprint(c.Out, text)
	return err
}

// Report returns pvereport.
func Report(n Node) *cli.Tool {
	return &cli.Tool{Name: "pvereport", Summary: "print a report of a node's configuration", Commands: []cli.Command{{
		Summary: "Print a report of this node's setup, to attach to a support request.",
		Run: func(ctx context.Context, c *cli.Call) error {
			text, err := n.ask(ctx, c, "report")
			if err == nil {
				_, err = fmt.Fprint(c.Out, text)
			}
			return err
		},
	}}}
}
