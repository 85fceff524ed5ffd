package pull

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"etcpve/agents/kit/tunnel"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/index"
	"etcpve/agents/storage/datastore/manifest"
)

var errStillDamaged = errors.New("the copy is still damaged after its chunks were fetched again; remove it, but keep the original, because a pull copies only backups newer than the newest copy")

// repairAll repairs the copies that have failed a verification, if the source still has their originals.
func repairAll(ctx context.Context, from, to datastore.Store, originals, copies []datastore.Info, o Options, total *Count) (err error) {
	target, ok := to.(datastore.Repairer)
	if !ok {
		return nil
	}
	proof := target.Proof(o.Say)
	for _, damaged := range copies {
		if damaged.Verified != datastore.Failed || !o.wants(damaged.Snapshot) || ctx.Err() != nil {
			continue
		}
		at := slices.IndexFunc(originals, func(i datastore.Info) bool { return i.String() == damaged.String() })
		if at < 0 || originals[at].Verified == datastore.Failed {
			o.Say("%s: the copy is damaged, and the source has no intact original", damaged)
			continue
		}
		c := &copying{from: from, to: to, target: damaged.Snapshot, pace: tunnel.Paced(ctx, io.Discard, o.Limit)}
		failure := c.repair(ctx, originals[at].Snapshot, target, proof)
		total.Fetched += c.count.Fetched
		if failure != nil {
			o.Say("%s: repair: %s", damaged, failure)
			err = errors.Join(err, fmt.Errorf("%s: repair: %w", damaged, failure))
			continue
		}
		o.Say("%s: the damaged copy was repaired, %d bytes were fetched", damaged, c.count.Fetched)
		total.Repaired++
	}
	return err
}

// repair fetches the chunks of an original that the target lacks, and verifies the copy again.
func (c *copying) repair(ctx context.Context, original datastore.Snapshot, target datastore.Repairer, proof datastore.Proof) (err error) {
	if c.source, err = c.from.Open(ctx, original); err != nil {
		return err
	}
	defer c.source.Close()
	_, m, err := c.readManifest(ctx)
	if err != nil {
		return err
	}
	put := func(ctx context.Context, digest datastore.Digest, _ int, encoded []byte) error {
		return target.PutChunk(ctx, digest, encoded)
	}
	for _, f := range m.Files {
		if strings.HasSuffix(f.Name, ".blob") {
			continue
		}
		i, err := datastore.ReadIndex(ctx, c.source, f)
		if err == nil {
			err = i.Each(func(part index.Chunk) error { return c.chunk(ctx, put, part, f.Crypt == manifest.Encrypt) })
		}
		if err != nil {
			return fmt.Errorf("%s: %w", f.Name, err)
		}
	}
	sound, err := proof.Snapshot(ctx, c.target, "")
	if err == nil && !sound {
		return errStillDamaged
	}
	return err
}
