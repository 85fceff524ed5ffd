// Package firewall implements the pve-firewall tool, with the output of Proxmox VE's, and its
// command "test", which simulates the packets of a scenario directory.
package firewall

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"etcpve/agents/firewall/node"
	"etcpve/agents/firewall/trace"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout/pvefs"
)

// A Node is where the tool works.
type Node struct {
	Tree   pvefs.Tree // the cluster file system
	Node   string     // the local node
	RunDir string     // of the firewall's agent; default node.DefaultRun

	Running func(vmid uint32) map[string]string // as in node.Options
}

// New returns the tool for a place.
func New(p Node) *cli.Tool {
	return &cli.Tool{Name: "pve-firewall", Summary: "manage the firewall of a node and its guests", Commands: []cli.Command{
		{Words: "compile", Summary: "Compile the firewall configuration and print the resulting rules, and whether the rules in the kernel differ.", Run: p.compile},
		{Words: "localnet", Summary: "Print the management networks of the node and the rules for cluster traffic.", Run: p.localnet},
		{Words: "restart", Summary: "Reload the firewall configuration and correct any rules in the kernel that differ from it.", Run: p.start},
		{Words: "simulate", Summary: "Simulate a packet and show whether the configured rules accept or block it.", Run: p.simulate, Options: trace.Keys().With(schema.Keys{
			"verbose": schema.Bool().Else(0).Help("Print each rule that the packet matches."),
		})},
		{Words: "start", Summary: "Start the firewall after it was stopped.", Run: p.start, Options: schema.Keys{
			"debug": schema.Bool().Else(0).Help("Run in the foreground and keep the kernel's rules in sync with the configuration, as the firewall agent does."),
		}},
		{Words: "status", Summary: "Print whether the firewall is enabled and running.", Run: p.status},
		{Words: "stop", Summary: "Stop the firewall: remove all of its rules until it is started again or the node reboots.", Run: p.stop},
		{Words: "test", Summary: "Run the test packets in a directory against the firewall configuration in that directory.", Run: test,
			Args: []cli.Param{{Name: "directory", Rule: schema.Text().Must().Help("A directory that contains cluster.fw, host.fw, VMID.fw and the file tests.")}}},
	}}
}

// agent returns an agent that is not running.
func (p Node) agent(c *cli.Call) *node.Agent {
	return node.New(node.Options{Tree: p.Tree, Node: p.Node, Run: p.RunDir, Running: p.Running, Log: slog.New(slog.NewTextHandler(c.Err, nil))})
}

// start lets the firewall work again, and brings the kernel up to date at once
// whether or not an agent runs.
func (p Node) start(ctx context.Context, c *cli.Call) error {
	a := p.agent(c)
	if err := errors.Join(a.Switch.Start(), a.Fallback.Retry()); err != nil {
		return err
	}
	if c.Bool("debug") {
		return a.Run(ctx)
	}
	return a.Converge(ctx)
}

func (p Node) stop(ctx context.Context, c *cli.Call) error {
	a := p.agent(c)
	if err := a.Switch.Stop(); err != nil {
		return err
	}
	return a.Converge(ctx)
}

func (p Node) status(ctx context.Context, c *cli.Call) error {
	a := p.agent(c)
	d, pending, err := a.Pending(ctx)
	if err != nil {
		return err
	}
	enabled, running, changes := "disabled", "stopped", ""
	if d.Cluster != nil && d.Cluster.Enabled("enable", false) {
		enabled = "enabled"
	}
	if a.Switch.Running() && !d.Stopped {
		running = "running"
	}
	if len(pending) > 0 {
		changes = " (pending changes)"
	}
	fmt.Fprintf(c.Out, "Status: %s/%s%s\n", enabled, running, changes)
	return nil
}
