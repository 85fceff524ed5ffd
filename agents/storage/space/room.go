package space

import (
	"fmt"
	"time"

	"etcpve/agents/kit/reserve"
)

// A Kind is a kind of pool.
type Kind int

// The kinds.
const (
	Thin       Kind = iota // of LVM or ZFS
	FileSystem             // with its own reserve; see package reserve
	Ceph
)

// kinds has what differs between them. Pools that are cheap to measure are polled more often, so a copy can be faster.
var kinds = [...]struct {
	noun        string
	minInterval time.Duration // between two polls
	reserveTime time.Duration // that a program must need to write as much as the reserve
}{
	Thin:       {"thin pool", 100 * time.Millisecond, 2 * time.Second},
	FileSystem: {"file system", 20 * time.Millisecond, 400 * time.Millisecond},
	Ceph:       {"pool", 2 * time.Second, 2 * time.Second},
}

// Usage is the state of a pool. Sizes are in bytes.
type Usage struct {
	Kind       Kind
	Size, Free int64
	Own        int64   // allocated to the task's volumes
	Metadata   float64 // percent used
	Compresses bool    // data may allocate less than was written

	// IsOwnUnknown makes all that the pool has lost since the task first saw it count as the task's.
	IsOwnUnknown bool
}

// reserve is what tasks leave to the guests. For a pool it is 2 %, from 256 MiB to 8 GiB, but at most a tenth.
func (u Usage) reserve() int64 {
	if u.Kind == FileSystem {
		return reserve.Of(u.Size)
	}
	return min(max(u.Size/50, 256<<20), 8<<30, u.Size/10)
}

// room is how much the task's volumes may allocate in all.
func (u Usage) room() int64 { return max(u.Own+u.Free-u.reserve(), 0) }

// Room is the space that a storage has for new volumes. The zero value says that it is not known.
// Nodes send it to each other.
type Room struct {
	IsKnown bool
	Free    int64  // bytes
	Deficit int64  // bytes that must be freed before Free grows
	Note    string // why that differs from the storage's status

	IsThick    bool // every volume takes its whole size
	FillsDisks bool // a disk that is created and then copied to takes its whole size
	Compresses bool // data may take less than its size
}

// Room returns what a new task may allocate in a pool.
func (u Usage) Room() Room {
	if u.Metadata >= maxMetadata {
		return Room{IsKnown: true, Note: u.describeMetadata()}
	}
	return Room{IsKnown: u.Size > 0, Free: u.room(), Deficit: max(u.reserve()-u.Free, 0), Note: u.describeReserve(), Compresses: u.Compresses}
}

func (u Usage) describeMetadata() string {
	return fmt.Sprintf("the metadata of its thin pool is %.0f%% full", u.Metadata)
}

func (u Usage) describeReserve() string {
	return fmt.Sprintf("the %s has %d MiB, and keeps %d MiB free for its guests", kinds[u.Kind].noun, u.Size>>20, u.reserve()>>20)
}
