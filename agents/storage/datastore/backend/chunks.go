package backend

import (
	"context"
	"errors"

	"golang.org/x/sync/errgroup"

	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/index"
)

// ForNewChunks adds the chunks of an index to a set, and calls do for those that it did not have, several at a time.
func ForNewChunks(ctx context.Context, i *index.Index, set *index.Known, workers int, do func(context.Context, blob.Digest) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(workers)
	err := i.Each(func(c index.Chunk) error {
		isNew, err := set.Add(c.Digest, c.Size())
		if isNew {
			group.Go(func() error { return do(ctx, c.Digest) })
		}
		return errors.Join(err, ctx.Err())
	})
	if failed := group.Wait(); failed != nil {
		return failed
	}
	return err
}
