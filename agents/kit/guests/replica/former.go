package replica

import (
	"context"
	"maps"
	"slices"

	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// Former is what the nodes still have under the VMID that a guest had before it was renumbered. Those
// volumes are in the trash, until each node renames its own and moves them to the guest's record.
type Former struct {
	VMID   uint32              `json:"vmid"`
	Copies map[string]Copy     `json:"copies,omitempty"`
	Kept   map[string][]string `json:"kept,omitempty"`
	Pinned []PinnedState       `json:"pinned,omitempty"`
}

// On returns the part of one node. It is nil if there is none, as it is for a nil Former.
func (f *Former) On(node string) *Former {
	return f.filter(func(other string) bool { return other == node })
}

// Without returns the parts of all other nodes, or nil.
func (f *Former) Without(node string) *Former {
	return f.filter(func(other string) bool { return other != node })
}

func (f *Former) filter(stays func(node string) bool) *Former {
	if f == nil {
		return nil
	}
	part := Former{VMID: f.VMID, Copies: maps.Clone(f.Copies), Kept: maps.Clone(f.Kept)}
	maps.DeleteFunc(part.Copies, func(node string, _ Copy) bool { return !stays(node) })
	maps.DeleteFunc(part.Kept, func(node string, _ []string) bool { return !stays(node) })
	part.Pinned = slices.DeleteFunc(slices.Clone(f.Pinned), func(p PinnedState) bool { return !stays(p.Node) })
	if len(part.Copies)+len(part.Kept)+len(part.Pinned) == 0 {
		return nil
	}
	return &part
}

// Inherit gives a renumbered guest on a node the copies in the record of its last trash entry. It may be
// repeated. If the guest has moved or been replicated under its new VMID, they stay in the trash.
func Inherit(ctx context.Context, tree pvefs.Tree, vmid uint32, node string, left trash.Entry) error {
	text, err := view.Of(tree).Text(left.ReplicasPath())
	old, unreadable := fileOf(left.VMID).Parse([]byte(text))
	if err != nil || unreadable != nil || old.Node != node || old.IsBlank() {
		return err
	}
	_, err = Update(ctx, tree, vmid, func(r *Record) error {
		if !r.IsBlank() || !r.IsLiveOn(node) {
			return ErrUnchanged
		}
		r.Node, r.Former = node, &Former{VMID: left.VMID, Copies: old.Copies, Kept: old.Kept, Pinned: old.Pinned}
		return nil
	})
	return err
}
