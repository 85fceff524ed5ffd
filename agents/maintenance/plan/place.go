package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"etcpve/agents/ha/schedule"
)

// sampleLag is for how long after its arrival a guest may be missing in the figures of its node.
const sampleLag = 30 * time.Second

// A placement chooses nodes for guests, and counts each on the node that it has chosen.
type placement struct {
	Desired
	nodes map[string]Node
	usage *schedule.Usage
}

func newPlacement(d Desired, o Observed) *placement {
	p := &placement{Desired: d, nodes: maps.Clone(o.Nodes)}
	sizes, loads := map[string]schedule.Node{}, map[string]schedule.Service{}
	for name, n := range o.Nodes {
		if n.Unavailable == "" {
			sizes[name], loads[name] = schedule.Node{Cores: float64(n.CPUs), Mem: n.Memory}, schedule.Service{CPU: n.BusyCPUs, Mem: n.Memory - n.Free, On: name}
		}
	}
	for _, g := range o.Guests {
		loads[g.String()] = schedule.Service{MaxCPU: float64(max(g.CPUs, 1)), MaxMem: g.Memory}
	}
	p.usage, _ = schedule.New(schedule.Dynamic, sizes, loads) // only the static mode can fail
	for _, m := range d.Records[d.Node].Guests {
		if g, exists := o.guest(m); exists && g.State != Stopped && o.Now.Sub(time.Unix(m.Arrived, 0)) < sampleLag {
			p.reserve(g, g.Node)
		}
	}
	return p
}

func (p *placement) reserve(g Guest, node string) {
	if n, isMember := p.nodes[node]; isMember {
		n.Free -= g.Memory
		p.nodes[node] = n
	}
	p.usage.Set(g.String(), schedule.Use{Node: node, Coming: true})
}

// place returns the best node for a guest, or why there is none. Only a guest that is to run needs room.
func (p *placement) place(g Guest, isToRun bool) (node, reason string) {
	node, reason = p.choose(g, isToRun)
	if node != "" && isToRun {
		p.reserve(g, node)
	}
	return node, reason
}

// choose prefers a node with a replica, which saves copying the disks, and then one that the rolling
// update has passed, because a VM cannot always move from a newer QEMU to an older one.
func (p *placement) choose(g Guest, isToRun bool) (node, reason string) {
	var fitting, refusals []string
	for _, name := range slices.Sorted(maps.Keys(p.nodes)) {
		if why := p.refusal(g, name, isToRun); name != g.Node && why == "" {
			fitting = append(fitting, name)
		} else if name != g.Node {
			refusals = append(refusals, name+" "+why)
		}
	}
	if fitting == nil {
		return "", "no node can take it: " + cmp.Or(strings.Join(refusals, ", "), "there is no other node")
	}
	scores := p.usage.Scores(g.String())
	rank := func(name string) (rank int) {
		if !slices.Contains(g.Copies, name) {
			rank += 2
		}
		if p.Update != nil && !slices.Contains(p.Records[name].Updated, p.Update.Name) {
			rank++
		}
		return rank
	}
	return slices.MinFunc(fitting, func(a, b string) int { return cmp.Or(rank(a)-rank(b), cmp.Compare(scores[a], scores[b])) }), ""
}

// refusal says why a node cannot take a guest, or "".
func (p *placement) refusal(g Guest, name string, isToRun bool) string {
	n, r := p.nodes[name], p.Records[name]
	switch {
	case n.Unavailable != "":
		return n.Unavailable
	case r.Draining || slices.Contains(p.Drained, name):
		return "is drained"
	case r.Update != nil:
		return "is being updated"
	case !slices.Contains(g.Nodes, name):
		return "lacks one of its storages"
	case g.Excluded[name] != "":
		return g.Excluded[name]
	case isToRun && !g.restartsToMove() && slices.Contains(g.OfflineOnly, name):
		return "has no replicated copy that can take its snapshots"
	}
	return n.missingResource(g, isToRun)
}

// missingResource names a storage, a bridge, CPUs or memory that a guest needs and the node lacks, or returns "".
func (n Node) missingResource(g Guest, isToRun bool) string {
	missing := slices.IndexFunc(g.Bridges, func(bridge string) bool { return !slices.Contains(n.Bridges, bridge) })
	inactive := slices.IndexFunc(g.Storages, func(id string) bool { return slices.Contains(n.InactiveStorages, id) })
	switch {
	case inactive >= 0:
		return "cannot activate the storage " + g.Storages[inactive]
	case n.ListsBridges && missing >= 0:
		return "has no bridge " + g.Bridges[missing]
	case isToRun && g.CPUs > n.CPUs:
		return fmt.Sprintf("has only %d CPUs", n.CPUs)
	case isToRun && g.Memory > n.Free:
		return fmt.Sprintf("has only %d of %d MiB free", max(n.Free, 0)>>20, g.Memory>>20)
	}
	return ""
}

// ChooseNode returns the best node for a guest that is on none yet, or why there is none.
func ChooseNode(d Desired, o Observed, g Guest) (node, reason string) {
	o.Guests = []Guest{g}
	return newPlacement(d, o).choose(g, true)
}
