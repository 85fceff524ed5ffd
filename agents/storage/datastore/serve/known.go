package serve

import (
	"context"
	"sync"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/index"
)

// knownChunks are those that the client of a session may name, with their sizes.
type knownChunks struct {
	mu    sync.Mutex // guards sizes
	sizes map[blob.Digest]uint32
}

func (k *knownChunks) add(digest blob.Digest, size int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.sizes == nil {
		k.sizes = map[blob.Digest]uint32{}
	}
	k.sizes[digest] = uint32(size)
}

func (k *knownChunks) size(digest blob.Digest) (size int, known bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	n, known := k.sizes[digest]
	return int(n), known
}

// send answers with a file of a snapshot. The chunks of an index are known from then on.
func (k *knownChunks) send(ctx context.Context, name string, read func(context.Context, string) ([]byte, error)) (any, error) {
	data, err := read(ctx, name)
	if err != nil || !datastore.ValidFile(name, ".fidx", ".didx") {
		return raw(data), err
	}
	i, err := index.Parse(data)
	if err != nil {
		return nil, err
	}
	for n := range i.Len() {
		k.add(i.Chunk(n).Digest, i.Chunk(n).Size())
	}
	return raw(data), nil
}
