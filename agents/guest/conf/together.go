package conf

import (
	"context"
	"time"

	"etcpve/cfs/layout/txdir"
)

// Together commits all that do changes through its files at once. It may call do several times.
func (f Files) Together(ctx context.Context, what string, do func(Files) error) error {
	return f.Patiently(ctx, func() error {
		return txdir.Together(ctx, f.Tree, what, func(tree string) error {
			in := f
			in.Tree, in.Patience = tree, time.Nanosecond // a transaction does not come back with its daemon
			return do(in)
		})
	})
}
