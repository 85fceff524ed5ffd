package datastore

import (
	"bytes"
	"context"
	"crypto/rsa"
	"crypto/sha256"
	"fmt"
	"sync"

	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/index"
	"etcpve/agents/storage/datastore/manifest"
)

// A Backup writes the files of a new snapshot. Files may be written at the same time.
type Backup struct {
	origin   Store
	snapshot Snapshot
	session  Session
	key      *blob.Key
	zero     func() Digest      // of a chunk of a disk without anything
	previous *manifest.Manifest // of the group's last snapshot, if its chunks can be shared
	known    index.Known        // chunks that need not be sent
	isNew    bool               // the last snapshot is of another source, or may be

	mu    sync.Mutex // guards what follows
	list  manifest.Manifest
	last  map[string]*index.Index // of the last snapshot, by name; nil for none of use
	count Count
}

// A Count says what became of the bytes that were written.
type Count struct {
	Read   int64 // what the writer was given
	Zero   int64 // of these, chunks of nothing but zeros
	Reused int64 // chunks that the last snapshot has, or this one has twice
	Sent   int64 // what had to be stored, compressed
}

// Create begins a snapshot, encrypted if there is a key. Whoever calls it ends with
// Finish or Abort.
func Create(ctx context.Context, store Store, s Snapshot, key *blob.Key) (*Backup, error) {
	session, err := store.Begin(ctx, s)
	if err != nil {
		return nil, err
	}
	b := &Backup{origin: store, snapshot: s, session: session, key: key, last: map[string]*index.Index{},
		zero: sync.OnceValue(func() Digest { return key.Digest(zeros[:]) }),
		list: manifest.Manifest{Type: s.Type, ID: s.ID, Time: s.Time.Unix(), Files: []manifest.File{}}}
	if encoded, err := session.Previous(ctx, manifest.Name); err == nil {
		b.previous = b.sharing(encoded)
	}
	return b, nil
}

// sharing returns the last snapshot's manifest, or nil if its chunks are of no use: then
// everything is sent.
func (b *Backup) sharing(encoded []byte) *manifest.Manifest {
	text, err := b.key.Decode(encoded)
	if err != nil {
		return nil
	}
	m, err := manifest.Parse(text, b.key)
	if err != nil {
		return nil
	}
	return m
}

// mode is what the manifest says of files written with the key.
func (b *Backup) mode() string {
	if b.key == nil {
		return manifest.None
	}
	return manifest.Encrypt
}

// before returns the last snapshot's index of that name, nil if its chunks cannot be shared.
func (b *Backup) before(ctx context.Context, name string) *index.Index {
	b.mu.Lock()
	i, known := b.last[name]
	b.mu.Unlock()
	if known {
		return i
	}
	if i = b.fetch(ctx, name); i != nil || ctx.Err() == nil {
		b.mu.Lock()
		b.last[name] = i
		b.mu.Unlock()
	}
	return i
}

// fetch reads an index of the last snapshot.
func (b *Backup) fetch(ctx context.Context, name string) *index.Index {
	if b.previous == nil {
		return nil
	}
	f, ok := b.previous.File(name)
	if !ok || f.Crypt != b.mode() {
		return nil
	}
	i, err := b.session.PreviousIndex(ctx, name)
	if err != nil || i.Check(f.Sum) != nil {
		return nil
	}
	return i
}

// Last returns the checksum of a disk in the group's last snapshot, if a new one may be based
// on it.
func (b *Backup) Last(ctx context.Context, image string) (Digest, bool) {
	if b.before(ctx, image+".fidx") == nil {
		return Digest{}, false
	}
	f, _ := b.previous.File(image + ".fidx") // the index was checked against it
	sum, err := blob.ParseDigest(f.Sum)
	return sum, err == nil
}

// Blob writes a small file, such as qemu-server.conf.
func (b *Backup) Blob(ctx context.Context, name string, content []byte) error {
	return b.blob(ctx, name, b.key.Encode(content), b.mode())
}

// Label writes a small file whose name identifies the source. ReadLast then opens only a snapshot
// that has it too. Call it before any other method.
func (b *Backup) Label(ctx context.Context, name string, content []byte) error {
	if b.previous != nil {
		_, isSame := b.previous.File(name + ".blob")
		b.isNew = !isSame
	}
	return b.Blob(ctx, name, content)
}

// sealedKey is the file with the key of a backup for the owner of a master key.
const sealedKey = "rsa-encrypted.key"

// KeyFor adds the key itself, if there is one, for the owner of a master key: with that, the
// backup can be read when the key is lost.
func (b *Backup) KeyFor(ctx context.Context, master *rsa.PublicKey) error {
	if b.key == nil {
		return nil
	}
	sealed, err := b.key.SealFor(master)
	if err != nil {
		return err
	}
	var everybody *blob.Key
	return b.blob(ctx, sealedKey, everybody.Encode(sealed), manifest.None)
}

func (b *Backup) blob(ctx context.Context, name string, encoded []byte, mode string) error {
	if err := b.session.Blob(ctx, name+".blob", encoded); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	b.add(manifest.File{Name: name + ".blob", Crypt: mode, Size: int64(len(encoded)), Sum: Digest(sha256.Sum256(encoded)).String()})
	return nil
}

func (b *Backup) add(f manifest.File) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.list.Files = append(b.list.Files, f)
}

// Count returns what was written so far.
func (b *Backup) Count() Count {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.count
}

// Finish makes the snapshot one that is listed, with notes.
func (b *Backup) Finish(ctx context.Context, notes string) error {
	b.mu.Lock()
	list := b.list
	b.mu.Unlock()
	list.Unprotected.Notes = notes
	text, err := list.Encode(b.key)
	if err != nil {
		return err
	}
	var everybody *blob.Key // the manifest is never encrypted
	if err := b.session.Blob(ctx, manifest.Name, everybody.Encode(text)); err != nil {
		return fmt.Errorf("manifest: %w", err)
	}
	return b.session.Finish(ctx)
}

// Abort removes what was written. It is harmless after Finish.
func (b *Backup) Abort(ctx context.Context) error {
	if d, ok := b.session.(Discarder); ok {
		return d.Discard(ctx)
	}
	return b.session.Abort(ctx)
}

// zeros is what most of a new disk has.
var zeros [index.ChunkSize]byte

// digests names chunks. A disk's chunks of zeros are not hashed.
func (b *Backup) digests(contents ...[]byte) []Digest {
	all := make([]Digest, len(contents))
	var places []int
	var others [][]byte
	for n, content := range contents {
		if bytes.Equal(content, zeros[:]) {
			all[n] = b.zero()
		} else {
			places, others = append(places, n), append(others, content)
		}
	}
	for n, digest := range b.key.Digests(others) {
		all[places[n]] = digest
	}
	return all
}

// containers has buffers for chunks on their way to a store.
var containers = sync.Pool{New: func() any { return new([]byte) }}

// store has a chunk kept by an index, unless it is known already. Unchanged says that the last
// snapshot has it in the same place.
func (b *Backup) store(ctx context.Context, to Index, content []byte, digest Digest, unchanged bool) error {
	size, err := b.known.Size(digest)
	if err != nil {
		return err
	}
	known, sent := unchanged || size > 0, 0
	if !known {
		encoded := containers.Get().(*[]byte)
		*encoded = b.key.EncodeInto(*encoded, content)
		if err := to.Chunk(ctx, digest, len(content), *encoded); err != nil {
			return err
		}
		sent = len(*encoded)
		containers.Put(encoded)
	}
	if _, err := b.known.Add(digest, len(content)); err != nil {
		return err
	}
	isZero := bytes.HasPrefix(zeros[:], content)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.count.Read += int64(len(content))
	b.count.Sent += int64(sent)
	switch {
	case isZero:
		b.count.Zero += int64(len(content))
	case known:
		b.count.Reused += int64(len(content))
	}
	return nil
}

// batch is how many entries an index is told of at once.
const batch = 128

// entries gathers what to tell an index.
type entries struct {
	to Index

	mu      sync.Mutex // guards waiting
	waiting []Entry
}

func (e *entries) add(ctx context.Context, entry Entry) error {
	e.mu.Lock()
	e.waiting = append(e.waiting, entry)
	full := len(e.waiting) >= batch
	e.mu.Unlock()
	if full {
		return e.flush(ctx)
	}
	return nil
}

func (e *entries) flush(ctx context.Context) error {
	e.mu.Lock()
	told := e.waiting
	e.waiting = nil
	e.mu.Unlock()
	if len(told) == 0 {
		return nil
	}
	return e.to.Add(ctx, told)
}
