package serve

import (
	"bytes"
	"context"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/index"
)

// knownChunks are those that the client of a session may name, with their sizes.
type knownChunks struct{ index.Known }

// send answers with a file of a snapshot. The chunks of an index are known from then on.
func (k *knownChunks) send(ctx context.Context, name string,
	readBlob func(context.Context, string) ([]byte, error), readIndex func(context.Context, string) (*index.Index, error),
) (any, error) {
	if !datastore.ValidFile(name, ".fidx", ".didx") {
		data, err := readBlob(ctx, name)
		return bytes.NewReader(data), err
	}
	i, err := readIndex(ctx, name)
	if err != nil {
		return bytes.NewReader(nil), err
	}
	return i.Stored(), k.AddAll(i)
}
