package hostnet

import (
	"context"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/agents/network/links"
	"etcpve/agents/network/links/spec"
	"etcpve/cfs/format/lazyregexp"
)

// RuleCounts has the number of packet filter rules for IPv4 and IPv6 that name each interface.
type RuleCounts map[string]int

// Of returns the number of rules for an interface, with those for patterns such as eth+ and "eth*".
func (counts RuleCounts) Of(name string) (n int) {
	for pattern, count := range counts {
		if prefix := strings.TrimRight(pattern, "+*"); pattern == name || prefix != pattern && strings.HasPrefix(name, prefix) {
			n += count
		}
	}
	return n
}

var (
	// ruleInterfaces matches the interface, or set of interfaces, in a rule of iptables or nft.
	ruleInterfaces = lazyregexp.New(`\s(?:-[io]|[io]if(?:name)?(?: !=)?) (\{[^}]*\}|\S+)`)
	// sdnChain matches a line that is or begins a chain of the SDN, which follows the uplink by itself.
	sdnChain = lazyregexp.New(`^\s*(-A|chain) ETCPVE-SDN-`)
)

// CountFilterRules reads the kernel's rules with the programs that the machine has.
func CountFilterRules(ctx context.Context) RuleCounts {
	list := func(argv ...string) string {
		if _, err := exec.LookPath(argv[0]); err != nil {
			return ""
		}
		out, _ := host.System{}.Run(ctx, host.Command{Argv: argv}) // it fails on a kernel without that filter
		return string(out)
	}
	counts := countRules(list("iptables-save") + list("ip6tables-save"))
	for name, n := range countRules(list("nft", "list", "ruleset")) { // which may include those of iptables
		counts[name] = max(counts[name], n)
	}
	return counts
}

func countRules(listing string) RuleCounts {
	counts, isForPorts, isOfSDN := RuleCounts{}, false, false
	for line := range strings.Lines(listing) {
		switch words := append(strings.Fields(line), "", ""); words[0] {
		case "table":
			isForPorts = words[1] == "bridge" || words[1] == "netdev"
		case "chain", "-A":
			isOfSDN = sdnChain.MatchString(line)
		}
		if isForPorts || isOfSDN {
			continue
		}
		for _, m := range ruleInterfaces.FindAllStringSubmatch(line, -1) {
			for _, name := range strings.FieldsFunc(m[1], func(r rune) bool { return strings.ContainsRune(`{}", `, r) }) {
				counts[name]++
			}
		}
	}
	return counts
}

// rulesForPorts returns a warning for each port that rules name instead of its bridge or bond.
func rulesForPorts(ctx context.Context, links map[string]*spec.Link) (warnings []string) {
	var counts RuleCounts
	for _, name := range slices.Sorted(maps.Keys(links)) {
		master := links[links[name].Master]
		if master == nil || master.Kind == spec.VRF || len(master.Addresses)+len(master.DHCP) == 0 {
			continue
		}
		if counts == nil {
			counts = CountFilterRules(ctx)
		}
		if counts.Of(name) > counts.Of(master.Name) {
			warnings = append(warnings, fmt.Sprintf("%s: the packet filter has rules for this port, which match nothing; name %s in them", name, master.Name))
		}
	}
	return warnings
}

// flushedRules returns a warning for each rule of the file that the kernel has lost.
func (n Node) flushedRules(ctx context.Context, engine *links.Engine) (warnings []string) {
	missing, _ := engine.MissingRules(ctx) // the plan reports a record that cannot be read
	for _, rule := range missing {
		warnings = append(warnings, rule.String()+": the kernel has lost this rule; 'pvesh set /nodes/"+n.Name+"/network' restores it")
	}
	return warnings
}
