package files

import (
	"context"
	"os"
	"path/filepath"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/members"
)

// quorum tells whether files can be saved on this node. It takes no privilege: a refused
// save would tell the same.
func (d domain) quorum(context.Context, *method.Call) (any, error) {
	text, err := os.ReadFile(filepath.Join(d.Tree, ".members"))
	if err != nil {
		return nil, err
	}
	m, err := members.Parse(text)
	return method.Record{"quorate": method.Flag(!m.Cluster || m.Quorate)}, err
}
