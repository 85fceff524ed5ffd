package local

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"etcpve/agents/kit/reserve"
	"etcpve/agents/kit/spill"
	"etcpve/agents/kit/wait"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/index"
)

// additions are the chunks that a session has created.
type additions struct {
	inFlight       atomic.Int64 // bytes that are being written
	hasLackedSpace atomic.Bool

	mu   sync.Mutex // guards what follows
	list spill.Buffer
	size int64 // of the list, in bytes
}

// An addition is an entry of the list.
type addition struct {
	Digest datastore.Digest
	UsedAt int64 // the chunk's first access time, in nanoseconds
}

// claimSpace fails unless a chunk fits outside the reserve, beside the others that are being written.
// Call release when it is written, and also after an error.
func (a *additions) claimSpace(dir string, bytes int) (release func(), err error) {
	err = reserve.Check(dir, a.inFlight.Add(int64(bytes)))
	if errors.Is(err, syscall.ENOSPC) {
		a.hasLackedSpace.Store(true)
	}
	return func() { a.inFlight.Add(-int64(bytes)) }, err
}

// note lists a new chunk. One that cannot be listed is left to the garbage collection.
func (a *additions) note(digest datastore.Digest, path string) {
	used, err := usedAt(path)
	if err != nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	entry := addition{digest, used.UnixNano()}
	if binary.Write(io.NewOffsetWriter(&a.list, a.size), binary.LittleEndian, entry) == nil {
		a.size += int64(binary.Size(entry))
	}
}

// clockTick is the time after which a local file system shows a later access time.
const clockTick = 20 * time.Millisecond

// removeAdded removes the chunks of a failed backup by the rules of the garbage collection, without its
// grace period. Other backups may run or begin meanwhile, so a chunk stays if
//
//   - an index has it,
//   - a backup that is still running may have met it, or
//   - somebody has marked it as used since it was written.
func (s Store) removeAdded(ctx context.Context, added *additions) error {
	added.mu.Lock()
	defer added.mu.Unlock()
	if added.size == 0 {
		return nil
	}
	wait.Pause(ctx, clockTick)
	began, err := s.probeAccessTimes()
	if err != nil {
		return err
	}
	c := &collection{store: s, ctx: ctx, oldest: began.Add(skew), needed: new(index.Known), isForDiscard: true}
	if err := c.mark(s.dir); err != nil {
		return err
	}
	list := io.NewSectionReader(&added.list, 0, added.size)
	for range added.size / int64(binary.Size(addition{})) {
		var entry addition
		if err := binary.Read(list, binary.LittleEndian, &entry); err != nil {
			return err
		}
		if err := c.removeIfUnused(entry); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return ctx.Err()
}

func (c *collection) removeIfUnused(entry addition) error {
	size, err := c.needed.Size(entry.Digest)
	if err != nil {
		return err
	}
	path := c.store.chunk(entry.Digest)
	used, err := usedAt(path)
	if err != nil {
		return err
	}
	isNeeded, isMarked, mayBeMet := size > 0, used.UnixNano() != entry.UsedAt, !used.Before(c.oldest.Add(-skew))
	if isNeeded || isMarked || mayBeMet {
		return nil
	}
	_, err = remove(path, used.Add(time.Nanosecond))
	return err
}
