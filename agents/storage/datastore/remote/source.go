package remote

import (
	"context"
	"fmt"
	"net/url"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/index"
)

// A source reads a snapshot.
type source struct{ *connection }

// Open lets a snapshot be read.
func (s *Store) Open(ctx context.Context, n datastore.Snapshot) (datastore.Source, error) {
	c, err := s.connect(ctx, "reader", "proxmox-backup-reader-protocol-v1", n)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", n, err)
	}
	return source{c}, nil
}

// File returns a blob as the server has it.
func (s source) File(ctx context.Context, name string) ([]byte, error) {
	return s.get(ctx, "download", url.Values{"file-name": {name}}, blob.MaxEncoded)
}

// Index downloads an index.
func (s source) Index(ctx context.Context, name string) (*index.Index, error) {
	return s.getIndex(ctx, "download", url.Values{"file-name": {name}})
}

// Chunk returns a chunk of an index that was read.
func (s source) Chunk(ctx context.Context, digest datastore.Digest) ([]byte, error) {
	return s.get(ctx, "chunk", url.Values{"digest": {digest.String()}}, blob.MaxEncoded)
}
