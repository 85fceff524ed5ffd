package methods

import (
	"context"
	"fmt"
	"slices"

	"etcpve/agents/firewall"
	"etcpve/agents/firewall/trace"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/schema"
)

// A Compiler returns what the files of the local node's firewall say, and the rules that follow from them.
type Compiler func() (firewall.Input, *firewall.Ruleset, error)

// Simulation returns the method that sends a packet through the rules. It takes no port of a bridge as a zone, because
// that may be the port of a guest which the caller may not see.
func Simulation(compile Compiler) []method.Method {
	zone := func(text string) *schema.Property {
		return schema.Matching(`(host|outside|vm\d+(i\d+)?|ct\d+)`).Help(text)
	}
	keys := trace.Keys()
	keys["from"], keys["to"] = zone(keys["from"].Description).Else("outside"), zone(keys["to"].Description).Else("host")
	return method.Table(nil, method.Method{
		At: "GET /etcpve/nodes/{node}/firewall-trace", Text: "Simulate a packet, and list the rules that it matches.", OnNode: true, Keys: keys,
		Needs: slices.Concat(method.On("/", "Sys.Audit"), method.On("/nodes/{node}", "Sys.Audit")),
		Do:    compile.simulate,
	})
}

func (compile Compiler) simulate(_ context.Context, c *method.Call) (any, error) {
	input, rules, err := compile()
	if err != nil {
		return nil, err
	}
	q, err := trace.Map{Input: input}.Question(func(key string) string { return c.Values[key] })
	if err != nil {
		return nil, err
	}
	for _, zone := range []trace.Zone{q.From, q.To} {
		if zone.VMID == 0 {
			continue
		}
		if err := c.May(method.On(fmt.Sprint("/vms/", zone.VMID), "VM.Audit")[0]); err != nil {
			return nil, err
		}
	}
	matched := []string{}
	verdict, _ := trace.Send(rules, q.Packet, q.From, q.To, func(chain string, r firewall.Rule) { matched = append(matched, fmt.Sprintf("%s: %s", chain, r)) })
	return method.Record{"action": string(verdict), "rules": matched}, nil
}
