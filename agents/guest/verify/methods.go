package verify

import (
	"context"
	"errors"
	"maps"
	"slices"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/view"
)

// Methods returns the methods that check the cluster and this node. askOther calls the latter on another node.
func (n Node) Methods(askOther AskFunc) []method.Method {
	return method.Table(nil,
		method.Method{At: "GET /etcpve/verify", Tool: "etcpve verify", For: method.Root, Columns: "kind vmid node text advice",
			Text: "Compare the files of all guests with the processes and volumes on the nodes, and list what differs.",
			Do:   func(ctx context.Context, _ *method.Call) (any, error) { return n.checkCluster(ctx, askOther) }},
		method.Method{At: "GET /etcpve/nodes/{node}/verify", For: method.Root, OnNode: true,
			Text: "Compare the files of guests with the processes and volumes on one node.",
			Do:   func(ctx context.Context, _ *method.Call) (any, error) { return n.Check(ctx) }},
	)
}

func (n Node) checkCluster(ctx context.Context, askOther AskFunc) ([]method.Record, error) {
	v := view.Of(n.Catalog.Tree)
	members, e1 := v.Members()
	guests, e2 := v.Guests()
	if err := errors.Join(e1, e2); err != nil {
		return nil, err
	}
	nodes := append(slices.Collect(maps.Keys(members.Nodes)), n.Catalog.Node)
	for _, g := range guests {
		nodes = append(nodes, g.Node)
	}
	slices.Sort(nodes)
	findings, err := collectLasting(ctx, slices.Compact(nodes), func(ctx context.Context, node string) (Report, error) {
		switch member, isMember := members.Nodes[node]; {
		case node == n.Catalog.Node:
			return n.Check(ctx)
		case !isMember:
			return Report{}, errors.New("it has guests, but is not a member of the cluster")
		case !member.Online:
			return Report{}, errors.New("it is offline")
		}
		return askOther(ctx, node)
	})
	all := []method.Record{}
	for _, f := range findings {
		r := method.Record{"kind": string(f.Kind), "text": f.Text, "advice": f.Advice}
		r.Put("node", f.Node)
		r.Put("volume", f.Volume)
		if f.VMID != 0 {
			r["vmid"] = int64(f.VMID)
		}
		all = append(all, r)
	}
	return all, err
}
