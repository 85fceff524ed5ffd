package serve

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"sync"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/index"
	"etcpve/agents/storage/datastore/manifest"
)

// Limits of a backup: how many indexes it may have, and how large a disk is, in bytes. That of
// a disk is in a temporary file while it is written, with 8 MiB for each TiB.
const (
	maxIndexes = 256
	maxDisk    = 64 << 40
)

// A writer is the session of one backup. An index may only have chunks that the caller has
// sent, or has shown to know by reading an index of the last backup: that there is a chunk
// proves nothing.
type writer struct {
	session datastore.Session
	known   knownChunks

	busy  sync.RWMutex // held by all calls; the last one and the end have it alone
	ended bool

	mu      sync.Mutex // guards what follows
	indexes map[int64]*writing
	last    int64 // number of an index
	files   int
}

// A writing is an index that is being written.
type writing struct {
	datastore.Index
	name  string
	fixed bool
	size  int64 // of a fixed one, as it was begun
	based bool  // on that of the last backup

	mu    sync.Mutex // guards what follows
	count int64      // entries
	short bool       // a chunk has come that is shorter than the others
}

func newWriter(s datastore.Session) *writer {
	return &writer{session: s, indexes: map[int64]*writing{}}
}

// finish is the call that ends a backup.
const finish = "POST /finish"

func (w *writer) handler() http.Handler {
	all := map[string]call{
		"GET /previous_backup_time": w.previousTime,
		"GET /previous":             w.previous,
		"POST /blob":                w.blob,
		"POST /speedtest":           discard,
		finish:                      w.finish,
	}
	for _, kind := range []string{"fixed", "dynamic"} {
		all["POST /"+kind+"_index"] = w.begin
		all["PUT /"+kind+"_index"] = w.add
		all["POST /"+kind+"_chunk"] = w.chunk
		all["POST /"+kind+"_close"] = w.close
	}
	return calls(all, w.guard)
}

// guard refuses what comes after the end, and has nothing be done beside it.
func (w *writer) guard(path string, do func() error) error {
	if path == finish {
		w.busy.Lock()
		defer w.busy.Unlock()
	} else {
		w.busy.RLock()
		defer w.busy.RUnlock()
	}
	if w.ended {
		return bad("the backup is already finished")
	}
	return do()
}

// end removes what is not finished, when the connection is gone.
func (w *writer) end(ctx context.Context) error {
	w.busy.Lock()
	defer w.busy.Unlock()
	w.ended = true
	return w.session.Abort(context.WithoutCancel(ctx))
}

func (w *writer) previousTime(r *http.Request, _ url.Values) (any, error) {
	encoded, err := w.session.Previous(r.Context(), manifest.Name)
	if err != nil {
		return nil, nil // there is none, or none that is of use
	}
	var everybody *blob.Key
	text, err := everybody.Decode(encoded)
	if err != nil {
		return nil, err
	}
	m, err := manifest.Parse(text, nil)
	if err != nil {
		return nil, err
	}
	return m.Time, nil
}

// previous sends a file of the last backup. Chunks of an index are known from then on.
func (w *writer) previous(r *http.Request, values url.Values) (any, error) {
	return w.known.send(r.Context(), values.Get("archive-name"), w.session.Previous, w.session.PreviousIndex)
}

func (w *writer) blob(r *http.Request, values url.Values) (any, error) {
	name := values.Get("file-name")
	if !datastore.ValidFile(name, ".blob") {
		return nil, bad("%q is not a valid name for a file in a backup", name)
	}
	encoded, err := container(r, values)
	if err == nil {
		err = blob.CheckSum(encoded)
	}
	if err == nil {
		err = w.session.Blob(r.Context(), name, encoded)
	}
	if err == nil {
		w.mu.Lock()
		w.files++
		w.mu.Unlock()
	}
	return nil, err
}

// begin begins an index, and returns its number.
func (w *writer) begin(r *http.Request, values url.Values) (any, error) {
	i := &writing{name: values.Get("archive-name"), fixed: r.URL.Path == "/fixed_index"}
	ending := ".didx"
	var reuse *blob.Digest
	if i.fixed {
		var err error
		if !values.Has("size") && !values.Has("reuse-csum") {
			i.size = datastore.UnknownSize
		} else if i.size, err = number(values, "size"); err != nil {
			return nil, err
		}
		if i.size > maxDisk {
			return nil, bad("%s: a disk of %d bytes is too large", i.name, i.size)
		}
		if values.Has("reuse-csum") {
			sum, err := digest(values, "reuse-csum")
			if err != nil {
				return nil, err
			}
			reuse, i.based = &sum, true
		}
		ending = ".fidx"
	}
	if !datastore.ValidFile(i.name, ending) {
		return nil, bad("%q is not a valid name for this index: expected NAME%s", i.name, ending)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.last == maxIndexes {
		return nil, bad("a backup can have at most %d disks and archives", maxIndexes)
	}
	var err error
	if i.Index, err = w.session.Index(r.Context(), i.name, i.size, reuse); err != nil {
		return nil, err
	}
	w.last++
	w.indexes[w.last] = i
	return w.last, nil
}

// find returns the index that a call is about.
func (w *writer) find(values url.Values) (int64, *writing, error) {
	id, err := number(values, "wid")
	if err != nil {
		return 0, nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.indexes[id] == nil {
		return 0, nil, bad("index writer %d is not open", id)
	}
	return id, w.indexes[id], nil
}

func (w *writer) chunk(r *http.Request, values url.Values) (any, error) {
	_, i, err := w.find(values)
	if err != nil {
		return nil, err
	}
	sum, err := digest(values, "digest")
	if err != nil {
		return nil, err
	}
	size, err := number(values, "size")
	if err != nil {
		return nil, err
	}
	if err := i.fits(size); err != nil {
		return nil, err
	}
	encoded, err := container(r, values)
	if err == nil {
		err = blob.Check(encoded, sum, int(size))
	}
	if err == nil {
		err = i.Chunk(r.Context(), sum, int(size), encoded)
	}
	if err != nil {
		return nil, err
	}
	i.mu.Lock()
	i.short = i.short || size < index.ChunkSize
	i.mu.Unlock()
	_, err = w.known.Add(sum, int(size))
	return sum.String(), err
}

// fits refuses chunks that an index cannot have. Those of a disk are equal but for the last.
func (i *writing) fits(size int64) error {
	most := int64(blob.MaxSize)
	if i.fixed {
		most = index.ChunkSize
	}
	if size == 0 || size > most {
		return bad("%s: a chunk must have 1 to %d bytes, got %d", i.name, most, size)
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.fixed && i.short && size < most {
		return bad("%s: only the last chunk may be shorter than the others", i.name)
	}
	return nil
}

// add says which chunks are where.
func (w *writer) add(r *http.Request, values url.Values) (any, error) {
	_, i, err := w.find(values)
	if err != nil {
		return nil, err
	}
	var digests []string
	var offsets []int64
	err = errors.Join(json.Unmarshal([]byte(values.Get("digest-list")), &digests), json.Unmarshal([]byte(values.Get("offset-list")), &offsets))
	if err != nil || len(digests) != len(offsets) {
		return nil, bad("got %d digests and %d offsets, which must be equally many: %w", len(digests), len(offsets), err)
	}
	entries := make([]datastore.Entry, len(digests))
	for n, text := range digests {
		sum, err := blob.ParseDigest(text)
		if err != nil {
			return nil, bad("%w", err)
		}
		size, err := w.known.Size(sum)
		if err != nil {
			return nil, err
		}
		if size == 0 {
			return nil, bad("%s: no such chunk: %s was not uploaded and is not in the previous backup", i.name, text)
		}
		if i.fixed && offsets[n] >= maxDisk {
			return nil, bad("%s: a disk of more than %d bytes is too large", i.name, offsets[n])
		}
		entries[n] = datastore.Entry{Offset: offsets[n], Size: size, Digest: sum}
	}
	i.mu.Lock() // entries of a stream have an order
	defer i.mu.Unlock()
	if err := i.Add(r.Context(), entries); err != nil {
		return nil, err
	}
	i.count += int64(len(entries))
	return nil, nil
}

// close ends an index. One that is not what the caller says is lost.
func (w *writer) close(r *http.Request, values url.Values) (any, error) {
	id, i, err := w.find(values)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	delete(w.indexes, id)
	w.mu.Unlock()
	count, err := number(values, "chunk-count")
	if err != nil {
		return nil, err
	}
	size, err := number(values, "size")
	if err != nil {
		return nil, err
	}
	sum, err := digest(values, "csum")
	if err != nil {
		return nil, err
	}
	if i.count != count {
		return nil, bad("%s: %d chunks were added, but the client announced %d", i.name, i.count, count)
	}
	if i.based {
		size = i.size // callers say how much they have sent
	}
	if err := i.Close(r.Context(), size, sum); err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.files++
	return nil, nil
}

// finish makes the backup one like all others.
func (w *writer) finish(r *http.Request, _ url.Values) (any, error) {
	switch {
	case len(w.indexes) > 0:
		return nil, bad("cannot finish the backup: %d indexes are still being written", len(w.indexes))
	case w.files == 0:
		return nil, bad("cannot finish the backup: it contains no files")
	}
	if err := w.session.Finish(r.Context()); err != nil {
		return nil, err
	}
	w.ended = true
	return nil, nil
}
