// Package forwardpolicy finds out whether another program has told the packet filter to drop what
// the node forwards, as Docker and ufw do. It never changes their rules.
package forwardpolicy

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"etcpve/agents/kit/host"
)

// maxAge is how long a Cache uses a listing.
const maxAge = 10 * time.Second

// A Cache reads the IPv4 filter table for many guests or VNets. The zero value is ready.
type Cache struct {
	mu     sync.Mutex // guards what follows
	policy Policy
	read   time.Time
}

// Policy returns the policy of the node. It drops nothing if iptables cannot tell.
func (c *Cache) Policy(ctx context.Context) Policy {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.read) > maxAge {
		c.policy, c.read = read(ctx), time.Now()
	}
	return c.policy
}

func read(ctx context.Context) Policy {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	list := func(chain ...string) string {
		out, _ := host.System{}.Run(ctx, host.Command{Argv: append([]string{"iptables", "--wait", "-S"}, chain...)})
		return string(out)
	}
	if !strings.HasPrefix(list("FORWARD"), dropLine) { // the whole table can be long
		return Policy{}
	}
	setting, _ := os.ReadFile("/proc/sys/net/bridge/bridge-nf-call-iptables") // it is missing without br_netfilter
	return Parse(list(), strings.TrimSpace(string(setting)) == "1")
}

const dropLine = "-P FORWARD DROP\n"

// A Policy is what becomes of forwarded packets that no rule of the firewall decides.
type Policy struct {
	drops, seesBridged bool
	exceptions         [][]string // the matches of the rules that accept
}

// Parse reads the output of iptables -S. SeesBridged says whether bridged packets pass the chain too.
func Parse(listing string, seesBridged bool) Policy {
	p := Policy{drops: strings.Contains(listing, dropLine), seesBridged: seesBridged}
	for line := range strings.Lines(listing) {
		rule, accepts := strings.CutSuffix(strings.TrimSpace(line), " -j ACCEPT")
		if words := strings.Fields(rule); accepts && len(words) >= 2 && isOperatorsChain(words[1]) {
			p.exceptions = append(p.exceptions, words[2:])
		}
	}
	return p
}

// isOperatorsChain reports whether a chain is one in which operators allow forwarding.
func isOperatorsChain(name string) bool {
	return name == "FORWARD" || name == "DOCKER-USER" || strings.HasPrefix(name, "ufw-") && strings.HasSuffix(name, "-forward")
}

// Drops returns why the guests of a bridge are cut off, and the remedy, or "". IsRouted says whether
// the node is their gateway. Any rule that accepts some of their packets counts as intended.
func (p Policy) Drops(bridge string, isRouted bool) string {
	dropsBridged := p.seesBridged && !p.accepts(bridge, true)
	dropsRouted := isRouted && !p.accepts(bridge, false)
	if !p.drops || !dropsBridged && !dropsRouted {
		return ""
	}
	return fmt.Sprintf("the policy of the iptables chain FORWARD is DROP, as Docker and ufw set it, and no rule accepts the traffic of %s; see etcpve-sdn(7)", bridge)
}

func (p Policy) accepts(bridge string, isBridged bool) bool {
	return slices.ContainsFunc(p.exceptions, func(words []string) bool {
		for i, word := range words {
			if word == "-i" && i+1 < len(words) {
				prefix, isPattern := strings.CutSuffix(words[i+1], "+")
				matches := bridge == prefix || isPattern && strings.HasPrefix(bridge, prefix)
				return matches != (i > 0 && words[i-1] == "!")
			}
		}
		if slices.Contains(words, "--physdev-is-bridged") {
			return isBridged
		}
		return len(words) == 0 || words[0] == "-s"
	})
}
