package attachment

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/draft"
	"etcpve/cfs/layout/treefile"
)

// FormerNamesFile has the present name of each node that was renamed, so that older copies of the tree can be read.
const FormerNamesFile = "priv/renamed-nodes"

// formerNamesFormat is the number of that file's format.
const formerNamesFormat = 1

type formerNames struct {
	Format int               `json:"format"`
	Nodes  map[string]string `json:"nodes"`
}

func parseFormerNames(text string) (formerNames, error) {
	f := formerNames{Format: formerNamesFormat}
	if text != "" {
		if err := json.Unmarshal([]byte(text), &f); err != nil {
			return f, fmt.Errorf("%s: %w; remove the file if no copy of the tree has a node's old name", FormerNamesFile, err)
		}
	}
	if f.Format != formerNamesFormat {
		return f, fmt.Errorf("%s has format %d, and this version reads format %d", FormerNamesFile, f.Format, formerNamesFormat)
	}
	if f.Nodes == nil {
		f.Nodes = map[string]string{}
	}
	return f, nil
}

// FormerNames returns the present names of members by their old ones. A name that a member has again is left out.
func FormerNames(v *view.View) (map[string]string, error) {
	text, err := v.Text(FormerNamesFile)
	if err != nil || text == "" {
		return nil, err
	}
	f, e1 := parseFormerNames(text)
	m, e2 := v.Members()
	if errors.Is(e2, fs.ErrNotExist) { // a plain directory has none
		return f.Nodes, e1
	}
	for old, name := range f.Nodes {
		_, isInUse := m.Nodes[old]
		if _, isMember := m.Nodes[name]; isInUse || !isMember {
			delete(f.Nodes, old)
		}
	}
	return f.Nodes, errors.Join(e1, e2)
}

func noteFormerName(ctx context.Context, tree, old, name string) error {
	path := filepath.Join(tree, FormerNamesFile)
	if err := treefile.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return draft.Edit(ctx, path, 0o600, func(before string) (string, error) {
		f, err := parseFormerNames(before)
		if err != nil {
			return before, err
		}
		for earlier, now := range f.Nodes {
			if now == old {
				f.Nodes[earlier] = name
			}
		}
		f.Nodes[old] = name
		delete(f.Nodes, name)
		after, err := json.Marshal(f)
		return string(after) + "\n", err
	})
}
