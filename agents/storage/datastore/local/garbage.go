package local

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/backend"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/index"
	"etcpve/agents/storage/datastore/manifest"
	"etcpve/cfs/format/lazyregexp"
)

// Chunks are marked by the time of their last access, and removed when that is long ago.
// Whoever writes a backup marks those that it uses, so nobody has to wait for the other.
const (
	grace = 24 * time.Hour  // that a chunk is safe after its last use
	skew  = 5 * time.Minute // between clocks, and between a mark and its time
)

// Collected returns when garbage was collected last.
func (s Store) Collected() time.Time {
	info, err := os.Stat(filepath.Join(s.dir, backend.StatusFile))
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}

// Collect removes chunks that no backup needs. Backups may be made and read meanwhile.
func (s Store) Collect(ctx context.Context, say func(format string, args ...any)) error {
	return s.collectGarbage(ctx, nil, say)
}

// CollectNow also removes the chunks that were used recently. No backup can be made meanwhile.
func (s Store) CollectNow(ctx context.Context, say func(format string, args ...any)) error {
	held, err := s.excludeWriters()
	if err != nil {
		return err
	}
	defer held.Close()
	return s.collectGarbage(ctx, new(index.Known), say)
}

func (s Store) collectGarbage(ctx context.Context, needed *index.Known, say func(format string, args ...any)) error {
	soon, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	release, err := host.Flock(soon, filepath.Join(s.dir, ".gc-lock"))
	if err != nil {
		return fmt.Errorf("garbage collection is already running on this datastore: %w", errors.Join(datastore.ErrBusy, err))
	}
	defer release()
	began, err := s.probeAccessTimes()
	if err != nil {
		return err
	}
	c := &collection{store: s, ctx: ctx, oldest: time.Now().Add(-grace), needed: needed}
	say("Start GC phase1 (mark used chunks)")
	if err := c.mark(s.dir); err != nil {
		return err
	}
	lost := map[datastore.Digest]bool{}
	for digest, file := range c.missing {
		say("WARN: missing chunk %s, which %s needs", digest, file)
		lost[digest] = true
	}
	if err := backend.MarkNeeding(ctx, s, s.amend, lost, say); err != nil {
		say("WARN: not all backups that need these chunks are marked as damaged: %s", err) // the sweep is safe all the same
	}
	say("Start GC phase2 (sweep unused chunks)")
	if err := c.sweep(began, c.oldest.Add(-skew)); err != nil {
		return err
	}
	c.Print(say)
	text, err := json.Marshal(c.Garbage)
	if err != nil {
		return err
	}
	if err = write(filepath.Join(s.dir, backend.StatusFile), text); backend.IsUnwritable(err) {
		say("WARN: %s: %s", datastore.ErrNotRecorded, err)
		return nil
	}
	return err
}

// probeAccessTimes proves that the file system keeps the times that are set: else every chunk would
// look as if nobody had used it for long. It returns the present time by the file system's clock.
func (s Store) probeAccessTimes() (now time.Time, err error) {
	f, err := os.CreateTemp(filepath.Join(s.dir, chunks), "times"+temporary)
	if err != nil {
		return now, err
	}
	defer os.Remove(f.Name())
	if err := f.Close(); err != nil {
		return now, err
	}
	old := time.Now().Add(-48 * time.Hour)
	if err := os.Chtimes(f.Name(), old, time.Time{}); err != nil {
		return now, err
	}
	if used, err := usedAt(f.Name()); err != nil || used.Sub(old).Abs() > time.Minute {
		return now, errors.Join(fmt.Errorf("%s: the file system does not record access times (atime), so garbage collection is not possible", s.dir), err)
	}
	if err := touch(f.Name()); err != nil {
		return now, err
	}
	now, err = usedAt(f.Name())
	if err != nil || time.Since(now).Abs() > skew {
		return now, errors.Join(fmt.Errorf("%s: the file system's clock is wrong, or it does not record access times (atime), so garbage collection is not possible", s.dir), err)
	}
	return now, nil
}

func usedAt(path string) (time.Time, error) {
	var info unix.Stat_t
	err := unix.Lstat(path, &info)
	return time.Unix(info.Atim.Unix()), err
}

// A collection is one run.
type collection struct {
	backend.Garbage
	missing map[datastore.Digest]string // chunks that an index has, and the store has not

	store  Store
	ctx    context.Context
	oldest time.Time // use of a chunk that may belong to a backup that is being written

	// needed has the chunks of all indexes if there is no grace period, and is nil otherwise. Without
	// that margin, a step of the clock would make access times unsafe to go by.
	needed *index.Known

	// isForDiscard has mark only fill needed, and take every recent unfinished snapshot for one that is being written.
	isForDiscard bool

	parents []fs.FileInfo // the directories that are being marked, by which a loop of links is noticed

	group string // whose chunks are marked
	done  map[datastore.Digest]struct{}
}

// maxDone bounds the memory for chunks that are marked already.
const maxDone = 1 << 20

// mark marks the chunks of all indexes in a directory and below, wherever they are. If
// something is removed meanwhile, it looks again: what a new backup shares with the removed
// one may be in neither list. It follows symbolic links, as backups and restores do.
func (c *collection) mark(dir string) error {
	info, err := os.Stat(dir)
	if err != nil || slices.ContainsFunc(c.parents, func(parent fs.FileInfo) bool { return os.SameFile(parent, info) }) {
		return err
	}
	c.parents = append(c.parents, info)
	defer func() { c.parents = c.parents[:len(c.parents)-1] }()
	for again := true; again; {
		again = false
		entries, err := os.ReadDir(dir)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), ".") || dir == c.store.dir && e.Name() == "lost+found" {
				continue
			}
			path := filepath.Join(dir, e.Name())
			isDir, err := leadsToDir(path, e)
			switch {
			case c.ctx.Err() != nil:
				return c.ctx.Err()
			case err != nil: // not wrapped: a missing target would mean "look again"
				return fmt.Errorf("the link %s may lead to backups, but cannot be followed (%s): repair or remove it", path, err.Error())
			case isDir:
				if _, e := time.Parse(time.RFC3339, e.Name()); e == nil {
					err = c.writer(path)
				}
				if err == nil {
					err = c.mark(path)
				}
			case strings.HasSuffix(path, ".fidx"), strings.HasSuffix(path, ".didx"):
				err = c.markIndex(path)
			}
			if errors.Is(err, fs.ErrNotExist) {
				again = true
			} else if err != nil {
				return err
			}
		}
	}
	return nil
}

// leadsToDir reports whether the entry at a path is a directory, or a symbolic link to one.
func leadsToDir(path string, e fs.DirEntry) (bool, error) {
	if e.Type()&fs.ModeSymlink == 0 {
		return e.IsDir(), nil
	}
	info, err := os.Stat(path)
	return err == nil && info.IsDir(), err
}

// writer looks whether a snapshot is being written, and since when.
func (c *collection) writer(dir string) error {
	if _, err := os.Lstat(filepath.Join(dir, manifest.Name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := lock(dir, unix.LOCK_SH)
	isLocked := errors.Is(err, datastore.ErrBusy)
	if err == nil {
		err = f.Close()
	}
	if err != nil && !isLocked {
		return err
	}
	var info unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, dir, 0, unix.STATX_BTIME|unix.STATX_MTIME, &info); err != nil {
		return err
	}
	since := time.Unix(info.Mtime.Sec, 0)
	if info.Mask&unix.STATX_BTIME != 0 {
		since = time.Unix(info.Btime.Sec, 0)
	}
	mayRunElsewhere := c.isForDiscard && time.Since(since) < grace // not all shares show the locks of other nodes
	if !isLocked && !mayRunElsewhere {
		return nil // a crash has left it
	}
	for _, t := range []time.Time{since, nameTime(dir)} {
		if t.Before(c.oldest) {
			c.oldest = t
		}
	}
	return nil
}

func nameTime(dir string) time.Time {
	t, _ := time.Parse(time.RFC3339, filepath.Base(dir)) // the caller has seen that it is one
	return t
}

// markIndex marks the chunks of an index. Those that another snapshot of the group has had
// are marked already.
func (c *collection) markIndex(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	i, err := index.Open(f)
	if err != nil {
		return fmt.Errorf("%s: %w: remove the backup", path, err)
	}
	if c.isForDiscard {
		return c.needed.AddAll(i)
	}
	if c.needed != nil {
		if err := c.needed.AddAll(i); err != nil {
			return err
		}
	}
	c.Indexes++
	c.IndexedBytes += i.Size()
	if group := filepath.Dir(filepath.Dir(path)); group != c.group {
		c.group, c.done = group, map[datastore.Digest]struct{}{}
	}
	err = i.Each(func(chunk index.Chunk) error {
		digest := chunk.Digest
		if _, known := c.done[digest]; known {
			return nil
		}
		if len(c.done) < maxDone {
			c.done[digest] = struct{}{}
		}
		err := touch(c.store.chunk(digest))
		if errors.Is(err, fs.ErrNotExist) {
			if c.missing == nil {
				c.missing = map[datastore.Digest]string{}
			}
			c.missing[digest] = path
			err = c.markBroken(digest)
		}
		return err
	})
	return cmp.Or(err, c.ctx.Err())
}

// markBroken keeps what was moved aside as damaged, as long as somebody needs it.
func (c *collection) markBroken(digest datastore.Digest) error {
	for n := range mostBroken {
		if err := touch(broken(c.store.chunk(digest), n)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// chunkName is the form of names of chunks, and of those that were moved aside.
var chunkName = lazyregexp.New(`^[0-9a-f]{64}(\.\d\.bad)?$`)

// sweep removes chunks that were not used since a time. It makes the directories that are
// missing: a backup server makes none.
func (c *collection) sweep(began, since time.Time) error {
	for n := range chunkDirs {
		if err := c.ctx.Err(); err != nil {
			return err
		}
		dir := chunkDir(c.store.dir, n)
		entries, err := os.ReadDir(dir)
		if errors.Is(err, fs.ErrNotExist) {
			if err = makeSpareDir(dir); backend.IsUnwritable(err) {
				continue // a full datastore needs the sweep most
			}
		}
		if err != nil {
			return err
		}
		for _, e := range entries {
			if err := c.judge(filepath.Join(dir, e.Name()), began, since); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return nil
}

// aside ends the name of a chunk that is about to be removed.
const aside = ".gone"

// judge removes a file if it is garbage.
func (c *collection) judge(path string, began, since time.Time) error {
	if kept, was := strings.CutSuffix(path, aside); was { // a collection has ended here
		if _, err := os.Lstat(kept); errors.Is(err, fs.ErrNotExist) {
			return os.Rename(path, kept)
		}
		return os.Remove(path)
	}
	var info unix.Stat_t
	if err := unix.Lstat(path, &info); err != nil {
		return err
	}
	used := time.Unix(info.Atim.Unix())
	name := filepath.Base(path)
	if strings.Contains(name, temporary) && used.Before(since) {
		return os.Remove(path)
	}
	if !chunkName.MatchString(name) {
		return nil
	}
	bad := strings.HasSuffix(name, ".bad")
	switch gone, err := c.removeIfGarbage(path, used, since); {
	case err != nil:
		return err
	case gone && bad:
		c.RemovedBroken++
	case gone:
		c.Removed++
		c.RemovedBytes += info.Size
	case bad:
		c.Broken++
	default:
		c.Chunks++
		c.Bytes += info.Size
		if used.Before(began) {
			c.Pending++
			c.PendingBytes += info.Size
		}
	}
	return nil
}

// removeIfGarbage removes a chunk that was last used before a time or, without a grace period, that no index has.
func (c *collection) removeIfGarbage(path string, used, since time.Time) (gone bool, err error) {
	if c.needed == nil {
		if !used.Before(since) {
			return false, nil
		}
		return remove(path, since)
	}
	name, _, _ := strings.Cut(filepath.Base(path), ".")
	digest, err := blob.ParseDigest(name)
	if err != nil {
		return false, err
	}
	if size, err := c.needed.Size(digest); err != nil || size > 0 {
		return false, err
	}
	return true, os.Remove(path)
}

// remove removes a chunk, unless somebody has just found a use for it. Who looks for it
// meanwhile finds none, and writes it again.
func remove(path string, since time.Time) (gone bool, err error) {
	if err := os.Rename(path, path+aside); err != nil {
		return false, err
	}
	if used, err := usedAt(path + aside); err != nil || !used.Before(since) {
		return false, errors.Join(err, os.Rename(path+aside, path))
	}
	return true, os.Remove(path + aside)
}
