package qm

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/agents/qemu/verbs"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/shellwords"
)

// states are the commands about what VMs do, and what they were made with.
func (p Node) states() []cli.Command {
	return []cli.Command{
		{Words: "status", Summary: "Show whether a VM is running.", Run: p.status, Args: vmid(),
			Options: schema.Keys{"verbose": schema.Bool().Help("Also show CPU, memory, disk and network usage.")}},
		{Words: "showcmd", Summary: "Show the QEMU command line that would start a VM.", Run: p.showcmd, Args: vmid(), Options: schema.Keys{
			"pretty":   schema.Bool().Help("Print each option on its own line."),
			"snapshot": schema.Named("pve-configid").Long(40).Help("Use the configuration stored in this snapshot."),
		}},
		{Words: "wait", Summary: "Wait until a VM has stopped.", Run: p.wait, Args: vmid(),
			Options: schema.Keys{"timeout": schema.Integer().Min(1).Help("Timeout in seconds.")}},
		{Words: "cleanup", Summary: "Wait until the agent has cleaned up after a VM that has stopped.", Run: p.cleanup,
			Args: and(cli.Param{Name: "clean-shutdown", Rule: schema.Bool().Must()}, cli.Param{Name: "guest-requested", Rule: schema.Bool().Must()})},
		{Words: "disk rescan", Summary: "Rescan the storages: update the disk sizes in VM configurations, and add unreferenced volumes as unused disks.", Run: p.rescan, Options: schema.Keys{
			"vmid":   method.VMID().Help("Rescan only the VM with this VMID."),
			"dryrun": schema.Bool().Help("Only show what would be done; change nothing."),
		}},
		{Words: "mtunnel", Summary: "Serve migration tunnel commands from another node on standard input. Migrations between etcpve nodes do not use this command.", Run: p.mtunnel},
	}
}

func (p Node) status(ctx context.Context, c *cli.Call) error {
	v, err := p.load(vmidOf(c))
	if err != nil {
		return err
	}
	o := p.view().Observe(ctx, v.VMID)
	if !c.Bool("verbose") {
		fmt.Fprintf(c.Out, "status: %s\n", o.Status)
		return nil
	}
	p.view().AllFigures(ctx, v, o, p.view().Samples()[v.VMID]).Print(c.Out, "")
	return nil
}

func (p Node) showcmd(ctx context.Context, c *cli.Call) error {
	v, err := p.load(vmidOf(c))
	if err != nil {
		return err
	}
	agent, err := p.reader()
	if err != nil {
		return err
	}
	command, err := agent.Command(ctx, v.VMID, c.Value("snapshot"))
	if err != nil {
		return err
	}
	separator := " "
	if c.Bool("pretty") {
		separator = " \\\n  "
	}
	// An option and its value stay together.
	line := shellwords.Quote(command.Binary)
	for i, arg := range command.Args {
		if i > 0 && !strings.HasPrefix(arg, "-") {
			line += " " + shellwords.Quote(arg)
		} else {
			line += separator + shellwords.Quote(arg)
		}
	}
	fmt.Fprintln(c.Out, line)
	return nil
}

// rescan looks at one VM, or at all of this node.
func (p Node) rescan(ctx context.Context, c *cli.Call) (failures error) {
	fmt.Fprintln(c.Out, "rescan volumes...")
	vmids, err := p.view().VMIDs()
	if err != nil {
		return err
	}
	if c.Has("vmid") {
		if vmids = []uint32{vmidOf(c)}; vmids[0] == 0 {
			return errors.New("vmid: expected a VMID, a number from 100 to 999999999")
		}
		if _, err := p.load(vmids[0]); err != nil {
			return err
		}
	}
	if c.Bool("dryrun") {
		fmt.Fprintln(c.Out, "NOTE: running in dry-run mode, won't write changes out!")
	}
	for _, vmid := range vmids {
		failures = errors.Join(failures, p.do(ctx, c, verbs.Rescan, vmid, map[string]string{"dryrun": c.Value("dryrun")}))
	}
	return failures
}
