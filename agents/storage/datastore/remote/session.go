package remote

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"

	"etcpve/agents/kit/endpoint"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/index"
)

// A session writes a snapshot.
type session struct{ *connection }

// Begin makes a snapshot. If the connection is lost, the server removes it.
func (s *Store) Begin(ctx context.Context, n datastore.Snapshot) (datastore.Session, error) {
	c, err := s.connect(ctx, "backup", "proxmox-backup-protocol-v1", n)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", n, err)
	}
	return session{c}, nil
}

// Previous returns a blob of the last snapshot.
func (s session) Previous(ctx context.Context, name string) ([]byte, error) {
	data, err := s.get(ctx, "previous", url.Values{"archive-name": {name}}, blob.MaxEncoded)
	return data, absent(err)
}

// PreviousIndex returns an index of the last snapshot.
func (s session) PreviousIndex(ctx context.Context, name string) (*index.Index, error) {
	i, err := s.getIndex(ctx, "previous", url.Values{"archive-name": {name}})
	return i, absent(err)
}

// absent makes fs.ErrNotExist of a refusal: the server does not say why it has no last
// snapshot that can be used.
func absent(err error) error {
	if _, ok := errors.AsType[*endpoint.Refused](err); ok {
		return fmt.Errorf("%w: %w", fs.ErrNotExist, err)
	}
	return err
}

// Blob sends a small file.
func (s session) Blob(ctx context.Context, name string, encoded []byte) error {
	return s.tell(ctx, "blob", url.Values{"file-name": {name}, "encoded-size": {strconv.Itoa(len(encoded))}}, encoded, nil)
}

// Finish ends the session.
func (s session) Finish(ctx context.Context) error {
	if err := s.tell(ctx, "finish", nil, nil, nil); err != nil {
		return err
	}
	return ended(s.Close())
}

// Abort ends it too, and the server removes what it has.
func (s session) Abort(context.Context) error { return ended(s.Close()) }

// ended ignores that the other end was quicker: nothing is expected any more.
func ended(error) error { return nil }

// An indexing is an index that the server writes.
type indexing struct {
	session
	kind  string // fixed, dynamic
	id    int
	added atomic.Int64 // entries
}

// Index begins an index.
func (s session) Index(ctx context.Context, name string, size int64, reuse *datastore.Digest) (datastore.Index, error) {
	i := &indexing{session: s, kind: "dynamic"}
	v := url.Values{"archive-name": {name}}
	if strings.HasSuffix(name, ".fidx") {
		i.kind = "fixed"
		v.Set("size", strconv.FormatInt(size, 10))
		if reuse != nil {
			v.Set("reuse-csum", reuse.String())
		}
	}
	return i, s.tell(ctx, i.kind+"_index", v, nil, &i.id)
}

// Chunk sends a chunk, and returns when the server has it.
func (i *indexing) Chunk(ctx context.Context, digest datastore.Digest, size int, encoded []byte) error {
	return i.tell(ctx, i.kind+"_chunk", url.Values{"wid": {strconv.Itoa(i.id)}, "digest": {digest.String()}, "size": {strconv.Itoa(size)},
		"encoded-size": {strconv.Itoa(len(encoded))}}, encoded, nil)
}

// batch is how many entries are told at once.
const batch = 128

// Add says which chunks are where.
func (i *indexing) Add(ctx context.Context, entries []datastore.Entry) error {
	for len(entries) > 0 {
		n := min(len(entries), batch)
		said := struct {
			ID      int      `json:"wid"`
			Digests []string `json:"digest-list"`
			Offsets []int64  `json:"offset-list"`
		}{ID: i.id}
		for _, e := range entries[:n] {
			said.Digests, said.Offsets = append(said.Digests, e.Digest.String()), append(said.Offsets, e.Offset)
		}
		body, err := json.Marshal(said)
		if err == nil {
			err = i.answered(ctx, http.MethodPut, i.kind+"_index", nil, "application/json", body, nil)
		}
		if err != nil {
			return err
		}
		i.added.Add(int64(n))
		entries = entries[n:]
	}
	return nil
}

// Close has the server compare what it wrote.
func (i *indexing) Close(ctx context.Context, size int64, checksum datastore.Digest) error {
	return i.tell(ctx, i.kind+"_close", url.Values{"wid": {strconv.Itoa(i.id)}, "chunk-count": {strconv.FormatInt(i.added.Load(), 10)},
		"size": {strconv.FormatInt(size, 10)}, "csum": {checksum.String()}}, nil, nil)
}
