// Package capacity checks before a task writes whether its new volumes fit on their storages.
//
// It refuses only what is known not to fit, and package space guards the storages against the rest.
// A thin storage needs no space for zeros, so a source is read if neither its size nor its allocation fits.
package capacity

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"etcpve/agents/storage/space"
)

// A Need is a volume that a task is about to create and fill. Sizes are in bytes.
type Need struct {
	Storage    string
	Size       int64 // as the guest sees it; 0 for a directory without a limit
	KeepsHoles bool  // it is filled with files or from a stream, so space.Room.FillsDisks does not apply

	// Estimate guesses its data without reading it. It can only let a task pass. It may be nil.
	Estimate func(context.Context) (int64, error)
	// Count returns how much data it has at least. It is nil if that cannot be known.
	Count func(context.Context) (int64, error)
	// IsCountStored says that Count was measured on the same storage, and so also holds if that compresses.
	IsCountStored bool
}

// A Lack is the error for volumes that do not fit.
type Lack struct {
	Storage string
	Needed  int64
	Room    space.Room
}

func (l *Lack) Error() string {
	text := fmt.Sprintf("not enough space on storage '%s': %d MiB are needed, and %d MiB are available", l.Storage, (l.Needed+1<<20-1)>>20, l.Room.Free>>20)
	if l.Room.Note != "" {
		text += " (" + l.Room.Note + ")"
	}
	return text
}

// A RoomFinder returns the room of a storage.
type RoomFinder func(ctx context.Context, storageID string) (space.Room, error)

// Check returns a Lack for the first storage that is known to be too small. A storage or a source
// that fails refuses nothing, because the task reports that better when it uses them.
func Check(ctx context.Context, find RoomFinder, needs []Need) error {
	byStorage := map[string][]Need{}
	for _, n := range needs {
		byStorage[n.Storage] = append(byStorage[n.Storage], n)
	}
	for _, id := range slices.Sorted(maps.Keys(byStorage)) {
		room, err := find(ctx, id)
		if err != nil || !room.IsKnown {
			continue
		}
		if needed, fits := measure(ctx, room, byStorage[id]); !fits {
			return cmp.Or[error](ctx.Err(), &Lack{id, needed, room})
		}
	}
	return nil
}

// unlimited is more than any storage has, and can still be added up.
const unlimited = math.MaxInt64 >> 12

// measure tries ever more exact and more expensive figures, until one fits.
func measure(ctx context.Context, room space.Room, needs []Need) (needed int64, fits bool) {
	for _, data := range []func(Need, context.Context) int64{Need.mostData, Need.estimatedData, Need.leastData} {
		needed = 0
		for _, n := range needs {
			switch {
			case room.IsThick, room.FillsDisks && !n.KeepsHoles:
				needed += n.Size
			case !room.Compresses, n.IsCountStored:
				needed += data(n, ctx)
			}
		}
		if needed <= room.Free {
			return needed, true
		}
	}
	return needed, false
}

func (n Need) mostData(context.Context) int64 { return cmp.Or(n.Size, unlimited) }

func (n Need) estimatedData(ctx context.Context) int64 {
	if n.Estimate != nil {
		if bytes, err := n.Estimate(ctx); err == nil {
			return bytes
		}
	}
	return n.mostData(ctx)
}

func (n Need) leastData(ctx context.Context) int64 {
	if n.Count != nil {
		if bytes, err := n.Count(ctx); err == nil {
			return bytes
		}
	}
	return 0
}
