package s3

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"golang.org/x/sync/errgroup"

	"etcpve/agents/storage/datastore/backend"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/index"
)

// A page of a listing has up to 1000 keys, and costs about as much as 12 look-ups of one object.
const (
	keysPerPage    = 1000
	lookupsPerPage = 12
)

// firstDigits divide the chunks into parts that are listed at the same time.
const firstDigits = "0123456789abcdef"

// confirmChunks returns fs.ErrNotExist if the bucket lacks a chunk of the indexes. It lists chunks
// while that is cheaper than to look each up, which depends on the indexes' share of the bucket.
func (s *Store) confirmChunks(ctx context.Context, indexes []*index.Index) error {
	var wanted, seen index.Known
	for _, i := range indexes {
		if err := wanted.AddAll(i); err != nil {
			return err
		}
	}
	if wanted.Len() > int64(len(firstDigits)*lookupsPerPage) {
		listings, ctx := errgroup.WithContext(ctx)
		for _, digit := range firstDigits {
			listings.Go(func() error { return s.listWanted(ctx, backend.ChunkDir+"/"+string(digit), &wanted, &seen) })
		}
		if err := listings.Wait(); err != nil {
			return err
		}
	}
	for _, i := range indexes {
		err := backend.ForNewChunks(ctx, i, &seen, workers, func(ctx context.Context, digest blob.Digest) error {
			has, err := s.Has(ctx, digest, false)
			if err == nil && !has {
				err = fmt.Errorf("chunk %s: %w", digest, fs.ErrNotExist)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

var errTooSparse = errors.New("the listing costs more than the look-ups that it saves")

// listWanted adds the wanted chunks below a prefix to seen. It stops early if they are too few among the others.
func (s *Store) listWanted(ctx context.Context, prefix string, wanted, seen *index.Known) error {
	listed, found := 0, 0
	err := s.bucket.walk(ctx, prefix, func(o object) error {
		digest, err := blob.ParseDigest(path.Base(o.key))
		if err == nil && o.size > 0 && o.key == backend.ChunkPath(digest) {
			size, err := wanted.Size(digest)
			if size > 0 {
				found++
				_, err = seen.Add(digest, size)
			}
			if err != nil {
				return err
			}
		}
		if listed++; listed%keysPerPage == 0 && found < listed/keysPerPage*lookupsPerPage {
			return errTooSparse
		}
		return nil
	})
	if errors.Is(err, errTooSparse) {
		return nil
	}
	return err
}
