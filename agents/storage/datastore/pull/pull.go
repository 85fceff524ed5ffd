// Package pull copies snapshots between datastores without decrypting them. It skips the chunks of a
// group's last snapshot and those of an interrupted attempt, and deletes nothing.
package pull

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"etcpve/agents/kit/tunnel"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/backend"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/index"
	"etcpve/agents/storage/datastore/manifest"
)

// Options say what is copied. All are optional but Say.
type Options struct {
	From, To string                        // namespaces
	Wants    func(datastore.Snapshot) bool // nil for all
	Say      func(format string, a ...any) // what becomes of each snapshot; warnings begin with "WARN: "

	// HasOtherSource reports whether the target is expected to get later snapshots of a group from elsewhere.
	HasOtherSource func(datastore.Snapshot) bool

	// Reached is for a target that gets snapshots of the same groups from other sources too. It has the time of
	// the newest snapshot that was copied from this source, by group, and Run updates it. What is newer than
	// that is copied even if the target has a later one, unless that is a backup server.
	// It may be empty, and is nil for the only source.
	Reached map[string]time.Time

	Older bool  // also copy what is older than the target's newest snapshot of its group
	Limit int64 // bytes per second that are fetched on average; 0 for no limit

	// CheckKey gets the fingerprint of the key of a snapshot that is to be copied, or "" if it is not
	// encrypted. An error refuses the snapshot.
	CheckKey func(s datastore.Snapshot, fingerprint string) error
}

func (o Options) wants(s datastore.Snapshot) bool { return o.Wants == nil || o.Wants(s) }

// A Count says what was copied: bytes of content, and those that had to be fetched.
type Count struct {
	Snapshots, Repaired int
	Bytes, Fetched      int64
}

// Run copies the snapshots that are newer than the last one of their group at the target. One
// that fails holds up the later ones of its group until the next run, unless it is damaged or
// refused: that would be for ever. Before that, Run repairs the copies that are known to be damaged.
func Run(ctx context.Context, from, to datastore.Store, o Options) (total Count, err error) {
	begin := to.Begin
	backfiller, takesOlder := to.(datastore.Backfiller)
	if o.Older && !takesOlder {
		return total, errors.New("older: a backup server takes only backups that are newer than its own")
	}
	fillsGaps := o.Reached != nil && takesOlder
	if o.Older || fillsGaps {
		begin = backfiller.BeginOlder
	}
	there, err := from.Snapshots(ctx, o.From, "")
	if err != nil {
		return total, fmt.Errorf("source: %w", err)
	}
	here, err := to.Snapshots(ctx, o.To, "")
	if err != nil {
		return total, fmt.Errorf("target: %w", err)
	}
	err = repairAll(ctx, from, to, there, here, o, &total)
	last, isCopied := map[string]time.Time{}, map[string]bool{}
	for _, i := range here {
		isCopied[i.String()] = true
		if group := i.Type + "/" + i.ID; i.Time.After(last[group]) && !o.Older {
			last[group] = i.Time
		}
	}
	slices.SortFunc(there, func(a, b datastore.Info) int {
		return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.ID, b.ID), a.Time.Compare(b.Time))
	})
	if fillsGaps {
		o.lowerToReached(there, isCopied, last)
	} else {
		o.warnOfBlockedGroups(there, isCopied, last)
	}
	failed := map[string]bool{}
	for _, i := range there {
		group := i.Type + "/" + i.ID
		if ctx.Err() != nil {
			return total, errors.Join(err, ctx.Err())
		}
		if failed[group] || isCopied[i.String()] || !i.Time.After(last[group]) || !o.wants(i.Snapshot) {
			continue
		}
		c := &copying{from: from, to: to, begin: begin, target: i.Snapshot, checkKey: o.CheckKey, pace: tunnel.Paced(ctx, io.Discard, o.Limit)}
		c.target.Namespace = o.To
		if e := c.run(ctx, i.Snapshot); e != nil {
			failed[group] = !datastore.Lost(e) && !errors.Is(e, index.ErrDamaged) && !errors.Is(e, errRefused)
			o.Say("%s: %s", i, e)
			err = errors.Join(err, fmt.Errorf("%s: %w", i, e))
			continue
		}
		o.Say("%s: %d bytes, of which %d were fetched", i, c.count.Bytes, c.count.Fetched)
		o.noteReached(i.Snapshot)
		total.Snapshots++
		total.Bytes += c.count.Bytes
		total.Fetched += c.count.Fetched
	}
	return total, err
}

// noteReached notes that the target has a snapshot of this source.
func (o Options) noteReached(s datastore.Snapshot) {
	if group := s.Type + "/" + s.ID; o.Reached != nil && s.Time.After(o.Reached[group]) {
		o.Reached[group] = s.Time
	}
}

// lowerToReached replaces the time of the target's newest snapshot of each group, in last, by that of the
// newest copy from this source. Reached remembers that one, so that what the target has pruned does not return.
func (o Options) lowerToReached(originals []datastore.Info, isCopied map[string]bool, last map[string]time.Time) {
	for _, i := range originals {
		if isCopied[i.String()] {
			o.noteReached(i.Snapshot)
		}
	}
	for group, newest := range last {
		if o.Reached[group].Before(newest) {
			last[group] = o.Reached[group]
		}
	}
}

// warningLife ends the warnings of a snapshot whose group has another source. A weekly job still gives one.
const warningLife = 8 * 24 * time.Hour

// warnOfBlockedGroups names the groups whose newest original is never copied, because the target has a
// later snapshot. The originals are sorted by group and time, and last has the target's newest of each group.
func (o Options) warnOfBlockedGroups(originals []datastore.Info, isCopied map[string]bool, last map[string]time.Time) {
	for n, i := range originals {
		isNewest := n+1 == len(originals) || originals[n+1].Type != i.Type || originals[n+1].ID != i.ID
		if later := last[i.Type+"/"+i.ID]; isNewest && later.After(i.Time) && !isCopied[i.String()] && o.wants(i.Snapshot) {
			level := "WARN: "
			if o.HasOtherSource != nil && o.HasOtherSource(i.Snapshot) && time.Since(i.Time) > warningLife && !later.After(time.Now()) {
				level = ""
			}
			o.Say(level+"%s, the newest backup of its group, is not copied: the target has a later one, of %s; 'pvesm pull --older' copies it", i, later.UTC().Format(time.RFC3339))
		}
	}
}

// A copying is of one snapshot.
type copying struct {
	from, to datastore.Store
	target   datastore.Snapshot
	source   datastore.Source
	session  datastore.Session
	known    index.Known // chunks that the target has
	count    Count

	begin    func(context.Context, datastore.Snapshot) (datastore.Session, error)
	checkKey func(datastore.Snapshot, string) error
	paceMu   sync.Mutex // guards pace
	pace     io.Writer  // a write waits for the bandwidth limit
}

var errRefused = errors.New("not copied")

// keyOf returns the fingerprint of a snapshot's key, or "" unless all its files are encrypted, except
// for the copy of the key that only the master key opens.
func keyOf(m *manifest.Manifest) string {
	isPlain := func(f manifest.File) bool { return f.Crypt != manifest.Encrypt && f.Name != "rsa-encrypted.key.blob" }
	if slices.ContainsFunc(m.Files, isPlain) {
		return ""
	}
	return cmp.Or(m.Unprotected.Fingerprint, "unknown")
}

// readManifest returns the manifest of the source as text, and parsed.
func (c *copying) readManifest(ctx context.Context) ([]byte, *manifest.Manifest, error) {
	encoded, err := c.source.File(ctx, manifest.Name)
	if err != nil {
		return nil, nil, err
	}
	text, err := (*blob.Key)(nil).Decode(encoded)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", manifest.Name, err)
	}
	m, err := manifest.Parse(text, nil)
	return text, m, err
}

func (c *copying) run(ctx context.Context, s datastore.Snapshot) (err error) {
	if c.source, err = c.from.Open(ctx, s); err != nil {
		return err
	}
	defer c.source.Close()
	text, m, err := c.readManifest(ctx)
	if err != nil {
		return err
	}
	if c.checkKey != nil {
		if err := c.checkKey(s, keyOf(m)); err != nil {
			return fmt.Errorf("%w: %w", errRefused, err)
		}
	}
	if c.session, err = c.begin(ctx, c.target); err != nil {
		return fmt.Errorf("target: %w", err)
	}
	defer func() { err = errors.Join(err, c.session.Abort(context.WithoutCancel(ctx))) }()
	for _, f := range m.Files {
		if err := c.file(ctx, f); err != nil {
			return fmt.Errorf("%s: %w", f.Name, err)
		}
	}
	// What was read and found sound there, was not read here.
	if text, err = manifest.Amend(text, "verify_state", nil); err == nil {
		err = c.session.Blob(ctx, manifest.Name, (*blob.Key)(nil).Encode(text))
	}
	if err != nil {
		return err
	}
	if err := c.session.Finish(ctx); err != nil {
		return err
	}
	if said, err := c.source.File(ctx, backend.LogFile); err == nil { // it may have none
		return c.to.Log(ctx, c.target, said)
	}
	return nil
}

// file copies a file, if it is what the manifest says.
func (c *copying) file(ctx context.Context, f manifest.File) error {
	c.count.Bytes += f.Size
	if strings.HasSuffix(f.Name, ".blob") {
		data, err := c.source.File(ctx, f.Name)
		if err != nil {
			return err
		}
		if sum := blob.Digest(sha256.Sum256(data)).String(); sum != f.Sum {
			return fmt.Errorf("%w: its checksum is %s, expected %s", blob.ErrDamaged, sum, f.Sum)
		}
		c.count.Fetched += int64(len(data))
		return c.session.Blob(ctx, f.Name, data)
	}
	i, err := datastore.ReadIndex(ctx, c.source, f)
	if err != nil {
		return err
	}
	return c.index(ctx, f, i)
}

// Chunks are fetched so many at a time, and listed in batches.
const (
	workers = 4
	batch   = 128
)

func (c *copying) index(ctx context.Context, f manifest.File, i *index.Index) error {
	if last, err := c.session.PreviousIndex(ctx, f.Name); err == nil { // else more is fetched
		if err := c.known.AddAll(last); err != nil {
			return err
		}
	}
	size := int64(0)
	if i.Fixed() {
		size = i.Size()
	}
	to, err := c.session.Index(ctx, f.Name, size, nil)
	if err != nil {
		return err
	}
	for start := 0; start < i.Len(); start += batch {
		entries := make([]datastore.Entry, 0, batch)
		work, ctx := errgroup.WithContext(ctx)
		work.SetLimit(workers)
		for n := start; n < min(start+batch, i.Len()); n++ {
			part, err := i.Chunk(n)
			if err != nil {
				return errors.Join(err, work.Wait())
			}
			entries = append(entries, datastore.Entry{Offset: part.Start, Size: part.Size(), Digest: part.Digest})
			work.Go(func() error { return c.chunk(ctx, to.Chunk, part, f.Crypt == manifest.Encrypt) })
		}
		if err := work.Wait(); err != nil {
			return err
		}
		if err := to.Add(ctx, entries); err != nil {
			return err
		}
	}
	sum, err := i.Sum()
	if err != nil {
		return err
	}
	return to.Close(ctx, i.Size(), sum)
}

// chunk has the target keep a chunk, which is fetched unless it is there.
func (c *copying) chunk(ctx context.Context, put func(context.Context, datastore.Digest, int, []byte) error, part index.Chunk, encrypted bool) error {
	if added, err := c.known.Add(part.Digest, part.Size()); !added || err != nil {
		return err // the target has it when this batch is done
	}
	if h, ok := c.to.(datastore.Holder); ok {
		if has, err := h.Has(ctx, part.Digest, encrypted); has || err != nil {
			return err
		}
	}
	encoded, err := c.source.Chunk(ctx, part.Digest)
	if err == nil {
		err = blob.Check(encoded, part.Digest, part.Size())
	}
	if err != nil {
		return fmt.Errorf("%d bytes at %d: %w", part.Size(), part.Start, err)
	}
	atomic.AddInt64(&c.count.Fetched, int64(len(encoded)))
	c.paceMu.Lock()
	_, err = c.pace.Write(encoded)
	c.paceMu.Unlock()
	if err != nil {
		return err
	}
	return put(ctx, part.Digest, part.Size(), encoded)
}
