package firewall

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"etcpve/agents/firewall"
	"etcpve/agents/firewall/scenario"
	"etcpve/agents/firewall/trace"
	"etcpve/cfs/cli"
	fw "etcpve/cfs/format/firewall"
)

// compile prints the rule set, tool by tool.
func (p Node) compile(ctx context.Context, c *cli.Call) error {
	d, pending, err := p.agent(c).Pending(ctx)
	if err != nil {
		return err
	}
	for _, f := range d.Files {
		for _, problem := range f.Problems {
			fmt.Fprintln(c.Err, problem.Error())
		}
	}
	for _, problem := range d.Problems {
		fmt.Fprintln(c.Err, problem.Error())
	}
	if _, err := io.WriteString(c.Out, d.Rules.String()); err != nil {
		return err
	}
	if len(pending) == 0 {
		fmt.Fprintln(c.Out, "no changes")
		return nil
	}
	fmt.Fprintln(c.Out, "detected changes")
	for _, action := range pending {
		fmt.Fprintln(c.Out, "-", action)
	}
	return nil
}

// localnet prints what the presets for management and cluster traffic are.
func (p Node) localnet(ctx context.Context, c *cli.Call) error {
	d, _, err := p.agent(c).Pending(ctx)
	if err != nil {
		return err
	}
	host, _ := os.Hostname()
	fmt.Fprintf(c.Out, "local hostname: %s\n", cmp.Or(p.Node, host))
	if rings := d.Node.Rings; len(rings) > 0 {
		fmt.Fprintf(c.Out, "local IP address: %s\n", rings[0].Own)
	}
	for _, network := range d.Node.LocalNetworks {
		fmt.Fprintf(c.Out, "network auto detect: %s\n", network)
	}
	if alias, ok := localAlias(d.Cluster); ok {
		fmt.Fprintf(c.Out, "using user defined local_network: %s\n", alias)
	} else if len(d.Node.LocalNetworks) > 0 {
		fmt.Fprintf(c.Out, "using detected local_network: %s\n", d.Node.LocalNetworks[0])
	}
	if len(d.Node.Rings) > 0 {
		fmt.Fprintf(c.Out, "\naccepting corosync traffic from/to:\n")
	}
	for link, ring := range d.Node.Rings {
		for _, peer := range ring.Peers {
			fmt.Fprintf(c.Out, " - %s (link: %d)\n", peer, link)
		}
	}
	return nil
}

func localAlias(cluster *fw.Document) (string, bool) {
	if cluster == nil {
		return "", false
	}
	alias, ok := cluster.Alias("local_network")
	return alias.Address.String(), ok
}

// simulate sends one packet.
func (p Node) simulate(_ context.Context, c *cli.Call) error {
	d, err := p.agent(c).Compile()
	if err != nil {
		return err
	}
	q, err := trace.Map{Input: d.Input}.Question(c.Value)
	if err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "Test packet:\n\n")
	for _, line := range [][2]string{
		{"dest", c.Value("dest")}, {"dport", c.Value("dport")}, {"from", q.From.Name}, {"proto", q.Packet.Protocol},
		{"source", c.Value("source")}, {"sport", c.Value("sport")}, {"to", q.To.Name},
	} {
		if line[1] != "" {
			fmt.Fprintf(c.Out, "  %-8s: %s\n", line[0], line[1])
		}
	}
	fmt.Fprintln(c.Out)
	var tell firewall.Trace
	if c.Bool("verbose") {
		tell = func(chain string, r firewall.Rule) { fmt.Fprintf(c.Out, "%s: %s\n", chain, r) }
	}
	verdict, steps := trace.Send(d.Rules, q.Packet, q.From, q.To, tell)
	if tell != nil {
		for _, step := range steps {
			fmt.Fprintln(c.Out, step)
		}
	}
	fmt.Fprintf(c.Out, "ACTION: %s\n", verdict)
	return nil
}

// test prints what failed, and how many did.
func test(_ context.Context, c *cli.Call) error {
	s, err := scenario.Load(strings.TrimSuffix(c.Value("directory"), "/tests"))
	if err != nil {
		return err
	}
	passed, failed := 0, 0
	for _, r := range s.Run() {
		if r.Err == nil {
			passed++
			continue
		}
		failed++
		fmt.Fprintf(c.Out, "tests:%d: %s: %v\n", r.Test.Line, r.Test.Text, r.Err)
	}
	fmt.Fprintf(c.Out, "%d passed, %d failed\n", passed, failed)
	if failed > 0 {
		return &cli.Coded{Code: 1, Err: fmt.Errorf("%d of the firewall tests have failed", failed)}
	}
	return nil
}
