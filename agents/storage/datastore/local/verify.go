package local

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/index"
	"etcpve/agents/storage/datastore/manifest"
)

// mostBroken is how many damaged copies of a chunk are kept.
const mostBroken = 10

func broken(path string, n int) string { return fmt.Sprintf("%s.%d.bad", path, n) }

// A proof reads chunks once, however many backups have them.
type proof struct {
	store Store
	say   func(format string, args ...any)

	mu    sync.Mutex // guards known
	known map[datastore.Digest]bool
}

// Proof begins one. Say hears of all damage.
func (s Store) Proof(say func(format string, args ...any)) datastore.Proof {
	return &proof{store: s, say: say, known: map[datastore.Digest]bool{}}
}

// Snapshot reads all of a snapshot, and notes in it whether that is sound. A damaged chunk
// is moved aside, so that the next backup that has it writes it anew.
func (p *proof) Snapshot(ctx context.Context, n datastore.Snapshot, upid string) (sound bool, err error) {
	from, err := p.store.Open(ctx, n)
	if err != nil {
		return false, err
	}
	defer from.Close()
	text, err := readManifest(from.(source).dir)
	var m *manifest.Manifest
	if err == nil {
		m, err = manifest.Parse(text, nil)
	}
	if err != nil {
		p.say("%s: %s", n, err)
		return false, nil // where it would be noted
	}
	sound = true
	for _, f := range m.Files {
		err := p.file(ctx, from, f)
		if ctx.Err() != nil {
			return false, ctx.Err()
		}
		if err != nil {
			p.say("%s: %s: %s", n, f.Name, err)
			sound = false
		}
	}
	state := datastore.Sound
	if !sound {
		state = datastore.Failed
	}
	return sound, p.store.amend(ctx, n, "verify_state", manifest.Result{UPID: manifest.ServerUPID(upid), State: state})
}

// file reads one file of a snapshot.
func (p *proof) file(ctx context.Context, from datastore.Source, f manifest.File) error {
	if strings.HasSuffix(f.Name, ".blob") {
		data, err := from.File(ctx, f.Name)
		if err != nil {
			return err
		}
		if sum := (*blob.Key)(nil).Digest(data); sum.String() != f.Sum {
			return fmt.Errorf("%w: its checksum does not match the manifest", blob.ErrDamaged)
		}
		return nil
	}
	i, err := datastore.ReadIndex(ctx, from, f)
	if err != nil {
		return err
	}
	return p.chunks(ctx, i)
}

// chunks reads those of an index, and returns the first that is damaged.
func (p *proof) chunks(ctx context.Context, i *index.Index) error {
	var mu sync.Mutex // guards first and bad
	var first error
	bad := 0
	var group errgroup.Group
	group.SetLimit(runtime.GOMAXPROCS(0))
	err := i.Each(func(c index.Chunk) error {
		group.Go(func() error {
			err := p.chunk(c)
			if err == nil {
				return nil
			}
			mu.Lock()
			defer mu.Unlock()
			if bad++; first == nil {
				first = fmt.Errorf("%d bytes at %d: chunk %s: %w", c.Size(), c.Start, c.Digest, err)
			}
			return nil
		})
		return ctx.Err()
	})
	if err := errors.Join(group.Wait(), err); err != nil {
		return err
	}
	if bad > 1 {
		return fmt.Errorf("%d chunks are damaged, the first is %w", bad, first)
	}
	return first
}

// errKnown says that a chunk was found damaged before.
var errKnown = errors.New("damaged, as reported above")

func (p *proof) chunk(c index.Chunk) error {
	p.mu.Lock()
	good, known := p.known[c.Digest]
	p.mu.Unlock()
	if known {
		if good {
			return nil
		}
		return errKnown
	}
	path := p.store.chunk(c.Digest)
	data, err := os.ReadFile(path)
	if err == nil {
		err = blob.Check(data, c.Digest, c.Size())
	}
	if errors.Is(err, blob.ErrDamaged) {
		for n := range mostBroken {
			if _, e := os.Lstat(broken(path, n)); errors.Is(e, fs.ErrNotExist) {
				err = errors.Join(err, os.Rename(path, broken(path, n)))
				break
			}
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.known) < maxDone {
		p.known[c.Digest] = err == nil
	}
	return err
}
