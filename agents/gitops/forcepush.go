package gitops

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"

	"etcpve/agents/treesync"
	"etcpve/cfs/format/rules/merge"
)

// maxOwnPushes bounds state.OwnPushes.
const maxOwnPushes = 100

// An ownPush is the local changes that the cluster has pushed at once.
type ownPush struct {
	From string `json:"from"` // the commit before them
	To   string `json:"to"`
}

// findDroppedPushes returns the cluster's own pushes that a force push has taken out of the branch, newest first.
func (r *round) findDroppedPushes(ctx context.Context) ([]ownPush, error) {
	if len(r.state.OwnPushes) == 0 {
		return nil, nil
	}
	var hashes []string
	for _, push := range r.state.OwnPushes {
		hashes = append(hashes, push.To)
	}
	fetched, err := r.Fetch(ctx, hashes...)
	if kept := slices.Index(hashes, fetched.Since); kept >= 0 {
		return r.state.OwnPushes[:kept], err
	}
	return r.state.OwnPushes, err
}

// withoutDroppedPushes takes those changes out of the base of a merge. They are local changes again then:
// whoever forced the push may never have seen them.
func (r *round) withoutDroppedPushes(ctx context.Context, base treesync.Files) (treesync.Files, error) {
	base = maps.Clone(base)
	for _, push := range r.dropped {
		before, e1 := r.Read(ctx, push.From)
		after, e2 := r.Read(ctx, push.To)
		if err := errors.Join(e1, e2); err != nil || before.Files == nil || after.Files == nil {
			return base, err
		}
		maps.DeleteFunc(base, func(path string, _ []byte) bool { return before.Files[path] == nil && after.Files[path] != nil })
		for path, old := range before.Files {
			switch pushed, now := after.Files[path], base[path]; {
			case now == nil && pushed == nil:
				base[path] = old
			case now != nil && pushed != nil && !bytes.Equal(old, pushed):
				merged, _ := merge.File(path, string(pushed), string(now), string(old), merge.Current)
				base[path] = append([]byte{}, merged...)
			}
		}
	}
	return base, nil
}
