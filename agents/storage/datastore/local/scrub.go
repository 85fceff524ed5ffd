package local

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/backend"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/cfs/layout/statefile"
)

// scrubFile has the directory of chunks with which the next scrub begins. Scrubs go round the
// directories, so that is the one that was checked longest ago.
const (
	scrubFile   = ".scrub-status"
	scrubFormat = 1
)

type scrubStatus struct {
	Format int `json:"format"`
	Next   int `json:"next"`
}

// A scrub reads at least scrubBytes, and enough to get round in scrubRuns. Chunks are spread evenly over the directories.
const (
	scrubBytes = 64 << 30
	scrubRuns  = 30
)

// maxUnreadable is how many read errors end a scrub. More are the fault of the disk or its connection, not of single chunks.
const maxUnreadable = 16

// A scrub is one run.
type scrub struct {
	store     Store
	say       func(format string, args ...any)
	usedSince time.Time

	chunks, unreadable int
	bytes              int64
	lost               map[datastore.Digest]bool
}

// Scrub implements datastore.Scrubber. It takes no lock, so that it keeps nobody from freeing space.
func (s Store) Scrub(ctx context.Context, collected time.Time, say func(format string, args ...any)) error {
	return s.scrub(ctx, collected, scrubBytes, say)
}

func (s Store) scrub(ctx context.Context, collected time.Time, minBytes int64, say func(format string, args ...any)) error {
	path := filepath.Join(s.dir, scrubFile)
	status, _, err := statefile.LoadOrZero[scrubStatus](path, scrubFormat)
	if err != nil {
		return err
	}
	say("Start verification of the chunks that were checked longest ago")
	run := &scrub{store: s, say: say, usedSince: collected.Add(-skew), lost: map[datastore.Digest]bool{}}
	next, err := run.readFrom(ctx, max(status.Next, 0)%chunkDirs, minBytes)
	say("Verified chunks: %d, %d bytes", run.chunks, run.bytes)
	if len(run.lost) > 0 { // also after a stop: they were set aside
		marking := backend.MarkNeeding(context.WithoutCancel(ctx), s, s.amend, maps.Clone(run.lost), say)
		err = errors.Join(fmt.Errorf("damaged chunks: %d; the next backup of their guests stores them again; check the disk of %s", len(run.lost), s.dir), err, marking)
	}
	text, _ := json.Marshal(scrubStatus{scrubFormat, next}) // numbers always encode
	saving := write(path, text)
	if backend.IsUnwritable(saving) {
		say("WARN: %s: %s", datastore.ErrNotRecorded, saving)
		return err
	}
	return errors.Join(err, saving)
}

// readFrom checks the directories from one on, and returns the first that it has not completed.
func (r *scrub) readFrom(ctx context.Context, next int, minBytes int64) (int, error) {
	for done := range chunkDirs {
		if done*scrubRuns >= chunkDirs && r.bytes >= minBytes {
			break
		}
		dir := chunkDir(r.store.dir, next)
		entries, err := os.ReadDir(dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return next, err
		}
		for _, e := range entries {
			if err := r.check(ctx, filepath.Join(dir, e.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return next, err
			}
		}
		next = (next + 1) % chunkDirs
	}
	return next, nil
}

// check sets a file aside if it is a damaged chunk. It skips garbage, which a read would make look used.
func (r *scrub) check(ctx context.Context, path string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	digest, notAChunk := blob.ParseDigest(filepath.Base(path))
	used, err := usedAt(path)
	if err != nil {
		return err
	}
	if notAChunk != nil || used.Before(r.usedSince) {
		return nil
	}
	data, err := os.ReadFile(path)
	if err == nil {
		err = blob.Check(data, digest, 0)
	}
	r.chunks++
	r.bytes += int64(len(data))
	if errors.Is(err, unix.EIO) { // which is how ZFS and Btrfs report a wrong checksum
		if r.unreadable++; r.unreadable > maxUnreadable {
			return fmt.Errorf("too many read errors: %w", err)
		}
	} else if !errors.Is(err, blob.ErrDamaged) {
		return err
	}
	r.say("WARN: chunk %s: %s", digest, err)
	r.lost[digest] = true
	return r.store.setAside(ctx, digest, data)
}
