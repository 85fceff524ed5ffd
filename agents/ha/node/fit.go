package node

import (
	"cmp"
	"sync"

	"etcpve/agents/guest/placement"
	"etcpve/agents/ha"
	"etcpve/agents/ha/crm"
	"etcpve/agents/kit/sample"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// A fitChecker answers the questions of one round. It reads each guest and node once, when first asked.
type fitChecker struct {
	root      pvefs.Tree
	tree      *view.View
	resources map[string]ha.Resource
	samples   func() (sample.Samples, error)
	needs     map[string]placement.Needs
	nodes     map[string]placement.Node
}

func (s crmStore) newFitChecker(resources map[string]ha.Resource) fitChecker {
	root := s.files.Root
	return fitChecker{root: root, tree: cmp.Or(s.files.View, view.Of(root)), resources: resources, needs: map[string]placement.Needs{}, nodes: map[string]placement.Node{},
		samples: sync.OnceValues(func() (sample.Samples, error) { return sample.Read(root) })}
}

// readNeeds gives a guest whose files cannot be read no needs: that must not keep HA from trying.
func readNeeds(tree *view.View, sid, node string) placement.Needs {
	g, err := guestOf(sid, node)
	if err != nil {
		return placement.Needs{}
	}
	needs, err := placement.ReadNeeds(tree, g)
	if err != nil {
		return placement.Needs{}
	}
	return needs
}

func (f fitChecker) needsOf(sid string) placement.Needs {
	if _, isRead := f.needs[sid]; !isRead {
		f.needs[sid] = readNeeds(f.tree, sid, f.resources[sid].Node)
	}
	return f.needs[sid]
}

func (f fitChecker) verdict(m crm.Move) placement.Verdict {
	n, isRead := f.nodes[m.Target]
	if !isRead {
		samples, _ := f.samples() // without them, no node is known to be full
		n = placement.ReadNode(f.root, m.Target, samples.Nodes[m.Target])
		f.nodes[m.Target] = n
	}
	for _, sid := range m.After {
		if f.resources[sid].Request == ha.WantStarted {
			n.Free -= f.needsOf(sid).Memory
		}
	}
	way := placement.Migration
	if m.IsRecovery {
		way = placement.Recovery
	}
	return placement.Check(f.needsOf(m.SID), m.Target, n, way)
}

func (f fitChecker) check(m crm.Move) crm.Fit {
	v := f.verdict(m)
	return crm.Fit{Obstacle: v.Obstacle(), LacksRoom: v.Shortages != nil}
}
