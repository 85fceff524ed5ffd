package methods

import (
	"cmp"
	"context"
	"slices"

	"etcpve/agents/guest/placement"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/sample"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// placing is the method that shows the check which drains and HA use too.
func (d Domain) placing() method.Method {
	return method.Method{At: "GET /etcpve/nodes/{node}/{kind}/{vmid}/placement", Text: "List what keeps a guest from running on each of the other nodes.",
		Needs: method.OneOn("/vms/{vmid}", "VM.Audit", "VM.Migrate"), Do: d.About(placements), Keys: schema.Keys{
			"recovery": schema.Bool().Else(0).Help("Check a recovery after the loss of the guest's node, instead of a migration."),
		}}
}

// placements lists missing storages apart from the other obstacles, because a migration can choose others.
func placements(ctx context.Context, a *Asked) (any, error) {
	nodes, err := a.Domain.nodes()
	if err != nil {
		return nil, err
	}
	needs, err := a.readNeeds()
	if err != nil {
		return nil, err
	}
	haRules, e1 := placement.ReadHARules(view.Of(a.Domain.Tree), layout.Guest{VMID: a.Guest.VMID, Node: a.Node, Kind: a.Domain.Kind}, nodes)
	drains, e2 := placement.Drains(a.Domain.Tree, nodes)
	if err := cmp.Or(e1, e2); err != nil {
		return nil, err
	}
	way := placement.Migration
	if a.Bool("recovery") {
		way = placement.Recovery
	}
	rows, runs := []method.Record{}, a.Runs(ctx)
	for _, name := range slices.DeleteFunc(nodes, func(name string) bool { return name == a.Node }) {
		node := placement.ReadNode(a.Domain.Tree, name, sample.Node{})
		missing := placement.Check(needs, name, node, way).MissingStorages
		rest := needs
		rest.Storages = slices.DeleteFunc(slices.Clone(needs.Storages), func(s placement.Storage) bool { return slices.Contains(missing, s.ID) })
		v := placement.Check(rest, name, node, way)
		if way == placement.Migration && runs {
			v.Obstacles = append(v.Obstacles, a.liveObstacles(name)...)
		} else if way == placement.Migration {
			v = forStoppedGuest(v, rest, name, node)
		}
		if way == placement.Migration {
			haRules.Judge(&v, name)
		}
		if way == placement.Migration && drains[name] != "" {
			v.Warnings = append(v.Warnings, "is drained for maintenance, and sends the guests that run on it to other nodes")
		}
		rows = append(rows, method.Record{"node": name, "missing-storages": append([]string{}, missing...),
			"obstacles": append([]string{}, v.Obstacles...), "warnings": append([]string{}, v.Warnings...)})
	}
	return rows, nil
}

// liveObstacles keep a VM from a node only while it runs.
func (a *Asked) liveObstacles(target string) []string {
	if a.Domain.Kind != layout.QEMU {
		return nil
	}
	if why := a.Domain.WhyNotLive(view.Of(a.Domain.Tree), layout.Guest{VMID: a.Guest.VMID, Node: a.Node, Kind: a.Domain.Kind}, target); why != "" {
		return []string{"cannot take the VM: " + why}
	}
	return nil
}

// forStoppedGuest turns the obstacles that only keep a guest from starting into warnings.
func forStoppedGuest(v placement.Verdict, needs placement.Needs, name string, node placement.Node) placement.Verdict {
	needs.Prerequisites, needs.NextStart = placement.Prerequisites{}, nil
	toMove := placement.Check(needs, name, node, placement.Migration).Obstacles
	toStart := slices.DeleteFunc(v.Obstacles, func(text string) bool { return slices.Contains(toMove, text) })
	return placement.Verdict{Obstacles: toMove, Warnings: append(toStart, v.Warnings...)}
}
