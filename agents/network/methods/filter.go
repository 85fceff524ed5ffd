package methods

import (
	"context"
	"fmt"

	"etcpve/agents/network/hostnet"
	"etcpve/agents/network/links/spec"
	"etcpve/cfs/format/interfaces"
	"etcpve/cfs/format/lazyregexp"
)

var (
	addsRule = lazyregexp.New(`\s(-A|-I|--append|--insert|(add|insert) rule|allow|deny)\s`)
	// masquerades matches a rule whose place in its chain hardly matters.
	masquerades = lazyregexp.New(`(?i)\s(masquerade|snat)\b`)
)

// checkFilterRules refuses to move the address of a port while the packet filter has rules for it that
// the bridge would not get, or not in their order. That opens the node or locks it.
func (d domain) checkFilterRules(ctx context.Context, f *interfaces.File, port, bridge string) error {
	count := hostnet.CountFilterRules
	if d.FilterRules != nil {
		count = d.FilterRules
	}
	rules := count(ctx)
	lacking := rules.Of(port) - rules.Of(bridge)
	if lacking <= 0 {
		return nil
	}
	rewritten, obstacle := rewrittenRules(f, port)
	switch {
	case obstacle != "":
		return fmt.Errorf("the packet filter's rules for %s cannot be given to %s in their order, because of the command '%s'; "+
			"first put a copy for %[2]s beside each command for %[1]s, and reboot", port, bridge, obstacle)
	case lacking > rewritten:
		return fmt.Errorf("the packet filter has rules for %s, which would match nothing once %s has its address; "+
			"first add the same rules for %[2]s where they come from, and load them ('iptables-save' and 'nft list ruleset' show them); "+
			"with nftables use iifname and oifname, because iif and oif need an interface that exists", port, bridge)
	}
	return nil
}

// rewrittenRules returns how many rules for a port the file's commands add. The obstacle is a command,
// at or after the first of them, whose rule the node cannot keep in its place.
func rewrittenRules(f *interfaces.File, port string) (count int, obstacle string) {
	orderMatters := false
	for _, command := range f.FilterCommands() {
		if !addsRule.MatchString(command) {
			continue
		}
		isNAT := masquerades.MatchString(command)
		if interfaces.Mentions(command, port) {
			count, orderMatters = count+1, orderMatters || !isNAT
		}
		if sequence, _ := spec.Reorder(spec.Command{Text: command}); sequence == "" && orderMatters && !isNAT {
			return count, command
		}
	}
	return count, ""
}
