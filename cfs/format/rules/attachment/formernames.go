package attachment

import (
	"context"
	"errors"
	"io/fs"

	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// FormerNamesFile has the present name of each node that was renamed, so that older copies of the tree can be read.
const FormerNamesFile = "priv/renamed-nodes"

type formerNames struct {
	Nodes map[string]string `json:"nodes"`
}

var formerNamesRecord = pvefs.Record[formerNames]{Name: FormerNamesFile, Format: 1, Remedy: "remove the file if no copy of the tree has a node's old name"}

// FormerNames returns the present names of members by their old ones. A name that a member has again is left out.
func FormerNames(v *view.View) (map[string]string, error) {
	f, err := formerNamesRecord.Read(v)
	if len(f.Nodes) == 0 {
		return nil, err
	}
	m, err := v.Members()
	if errors.Is(err, fs.ErrNotExist) { // a copy of the tree has none
		return f.Nodes, nil
	}
	for old, name := range f.Nodes {
		_, isInUse := m.Nodes[old]
		if _, isMember := m.Nodes[name]; isInUse || !isMember {
			delete(f.Nodes, old)
		}
	}
	return f.Nodes, err
}

func noteFormerName(ctx context.Context, tree pvefs.Tree, old, name string) error {
	return formerNamesRecord.Edit(ctx, tree, func(f *formerNames) error {
		if f.Nodes == nil {
			f.Nodes = map[string]string{}
		}
		for earlier, now := range f.Nodes {
			if now == old {
				f.Nodes[earlier] = name
			}
		}
		f.Nodes[old] = name
		delete(f.Nodes, name)
		return nil
	})
}
