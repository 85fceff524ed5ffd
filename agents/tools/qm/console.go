package qm

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"etcpve/agents/qemu/live/monitor"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/schema"
)

// consoles are the commands that hold a conversation with the process of a VM or with the
// agent in it.
func (p Node) consoles() []cli.Command {
	return []cli.Command{
		{Words: "guest exec", Summary: "Run a program in the guest through the QEMU guest agent, and show its exit status and output.", Run: p.agentExec,
			Args: and(cli.Param{Name: "extra-args", Rule: schema.Text().Help("The program and its arguments."), Rest: true}), Options: schema.Keys{
				"synchronous": schema.Bool().Else(1).Help("Wait for the program to exit. With 0, print its process ID and return."),
				"timeout":     schema.Integer().Min(0).Help("Seconds to wait for the program to exit; 30 by default, and 0 means no timeout."),
				"pass-stdin":  schema.Bool().Else(0).Help("Forward standard input to the program, up to 1 MiB."),
			}},
		{Words: "monitor", Summary: "Open the interactive QEMU monitor of a VM.", Run: p.monitor, Args: vmid()},
		{Words: "terminal", Summary: "Connect to a serial port of a VM. Press Ctrl+O to disconnect.", Run: p.terminal, Args: vmid(), Options: schema.Keys{
			"iface":  schema.Choice("serial0", "serial1", "serial2", "serial3").Help("The serial port; by default, the first one that is configured."),
			"escape": schema.Text().Help("The escape character that disconnects, such as ^O."),
		}},
		{Words: "vncproxy", Summary: "Proxy a VM's VNC traffic over standard input and output. The password is read from the environment variable LC_PVE_TICKET.", Run: p.vncProxy, Args: vmid()},
		{Words: "nbdstop", Summary: "Stop the NBD server of a VM.", Run: p.nbdStop, Args: vmid()},
	}
}

// qmp holds a conversation with the QEMU of a VM that runs.
func (p Node) qmp(ctx context.Context, vmid uint32, talk func(*monitor.Monitor) error) error {
	if _, err := p.load(vmid); err != nil {
		return err
	}
	if !p.view().Observe(ctx, vmid).Runs() {
		return fmt.Errorf("VM %d not running", vmid)
	}
	m, err := monitor.Dial(ctx, cmdline.RunFile(p.RunDir, vmid, "qmp"))
	if err != nil {
		return err
	}
	defer m.Close()
	return talk(m)
}

func (p Node) hmp(ctx context.Context, vmid uint32, line string) (said string, err error) {
	err = p.qmp(ctx, vmid, func(m *monitor.Monitor) (err error) {
		said, err = m.Line(ctx, line)
		return err
	})
	return said, err
}

var quit = lazyregexp.New(`^\s*q(?:uit)?\s*$`)

// monitor passes lines to QEMU until quit or the end of input. The monitor is
// not held between two lines.
func (p Node) monitor(ctx context.Context, c *cli.Call) error {
	vmid := vmidOf(c)
	if _, err := p.hmp(ctx, vmid, "info status"); err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "Entering QEMU Monitor for VM %d - type 'help' for help\nqm> ", vmid)
	if c.In == nil {
		return nil
	}
	in := bufio.NewScanner(c.In)
	for in.Scan() && !quit.MatchString(in.Text()) {
		if strings.TrimSpace(in.Text()) != "" {
			said, err := p.hmp(ctx, vmid, in.Text())
			if err != nil {
				fmt.Fprintf(c.Out, "ERROR: %s\n", err)
			}
			fmt.Fprint(c.Out, said)
		}
		fmt.Fprint(c.Out, "qm> ")
	}
	return in.Err()
}

func (p Node) nbdStop(ctx context.Context, c *cli.Call) error {
	return p.qmp(ctx, vmidOf(c), func(m *monitor.Monitor) error { return m.Run(ctx, "nbd-server-stop", nil, nil) })
}

// terminal connects standard input and output with a serial port.
func (p Node) terminal(ctx context.Context, c *cli.Call) error {
	v, err := p.load(vmidOf(c))
	if err != nil {
		return err
	}
	port := c.Value("iface")
	for _, key := range []string{"serial0", "serial1", "serial2", "serial3"} {
		if port == "" && v.Main.Get(key) == "socket" {
			port = key
		}
	}
	if port == "" {
		return errors.New("unable to find a serial interface")
	}
	if v.Main.Get(port) != "socket" {
		return fmt.Errorf("serial interface '%s' is not configured", port)
	}
	if !p.view().Observe(ctx, v.VMID).Runs() {
		return fmt.Errorf("VM %d not running", v.VMID)
	}
	escape, name, err := escapeOf(c.Value("escape"))
	if err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "starting serial terminal on interface %s (press %s to exit)\n", port, name)
	return connect(ctx, c, cmdline.RunFile(p.RunDir, v.VMID, port), escape)
}

// vncProxy passes the VNC protocol on, after the password was set.
func (p Node) vncProxy(ctx context.Context, c *cli.Call) error {
	vmid := vmidOf(c)
	ticket := os.Getenv("LC_PVE_TICKET")
	if ticket == "" {
		return errors.New("LC_PVE_TICKET not set, VNC proxy without password is forbidden")
	}
	err := p.qmp(ctx, vmid, func(m *monitor.Monitor) error {
		// VNC takes eight characters of it.
		err := m.Run(ctx, "set_password", map[string]any{"protocol": "vnc", "password": ticket}, nil)
		if err != nil {
			return err
		}
		return m.Run(ctx, "expire_password", map[string]any{"protocol": "vnc", "time": "+30"}, nil)
	})
	if err != nil {
		return err
	}
	return connect(ctx, c, cmdline.RunFile(p.RunDir, vmid, "vnc"), 0)
}

func sortedKeys(m map[string]any) []string { return slices.Sorted(maps.Keys(m)) }

func numbers(n int) []int {
	all := make([]int, n)
	for i := range all {
		all[i] = i
	}
	return all
}

// printItems writes the items of a JSON list or object, a line each.
func printItems[K any](b *strings.Builder, open, end, indent string, items []K, item func(K)) {
	if len(items) == 0 {
		b.WriteString(open + end)
		return
	}
	b.WriteString(open + "\n")
	for i, k := range items {
		b.WriteString(indent + "   ")
		item(k)
		if i < len(items)-1 {
			b.WriteString(",")
		}
		b.WriteString("\n")
	}
	b.WriteString(indent + end)
}
