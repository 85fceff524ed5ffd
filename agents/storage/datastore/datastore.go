// Package datastore defines the interface of a deduplicating backup store, in the formats and terms
// of Proxmox Backup Server: a datastore has snapshots, a snapshot has files, and large files are
// indexes of shared chunks.
//
// Create and Read write and read a snapshot on any implementation, local or remote.
package datastore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/index"
	"etcpve/agents/storage/datastore/manifest"
)

// A Snapshot names one backup: TYPE/ID is its group.
type Snapshot struct {
	Namespace string // "" is the root; others are a/b/c
	Type      string // vm, ct or host
	ID        string
	Time      time.Time // to the second
}

// String returns the name as storages show it: vm/100/2026-01-02T03:04:05Z.
func (s Snapshot) String() string {
	return fmt.Sprintf("%s/%s/%s", s.Type, s.ID, s.Time.UTC().Format(time.RFC3339))
}

// A Digest is a SHA-256: of a chunk's content, or of an index.
type Digest = blob.Digest

// UnknownSize is the size of an image that is read from a pipe. Its index grows as chunks are added.
const UnknownSize = -1

// ErrBusy says that somebody else works with a snapshot or its group.
var ErrBusy = errors.New("in use")

// ErrNotRecorded says that a verification has a result, which a read-only or full datastore could not keep.
var ErrNotRecorded = errors.New("the result was not recorded")

// A Store keeps snapshots.
type Store interface {
	// Snapshots returns those of a namespace that are finished: of the groups with an ID, or of
	// all for "".
	Snapshots(ctx context.Context, namespace, id string) ([]Info, error)

	// Begin makes a new snapshot, the newest of its group. Nobody else makes one
	// of that group until the session ends: ErrBusy.
	Begin(ctx context.Context, s Snapshot) (Session, error)

	// Open lets the files of a snapshot be read. It is not removed until Close.
	Open(ctx context.Context, s Snapshot) (Source, error)

	// Forget removes a snapshot. It refuses one that is protected or in use.
	Forget(ctx context.Context, s Snapshot) error

	// Log adds what was said while a snapshot was made, in its container. It can be
	// done once.
	Log(ctx context.Context, s Snapshot, encoded []byte) error

	SetNotes(ctx context.Context, s Snapshot, notes string) error
	Protect(ctx context.Context, s Snapshot, protected bool) error

	// Space returns the bytes there are in all, those that are used, and those that may be:
	// some file systems keep a part for root.
	Space(ctx context.Context) (total, used, available int64, err error)
}

// Further abilities, which not every store has: whoever needs one looks for it.
type (
	// A NamespaceLister knows its namespaces. The root, "", is always there.
	NamespaceLister interface {
		Namespaces(ctx context.Context) ([]string, error)
	}

	// A Namespacer also creates and removes them.
	Namespacer interface {
		NamespaceLister
		MakeNamespace(ctx context.Context, name string) error
		RemoveNamespace(ctx context.Context, name string) error // an empty one
	}

	// A GroupManager works on the group of a snapshot, whose time is ignored.
	GroupManager interface {
		// Groups returns those of a namespace, also the ones without snapshots.
		Groups(ctx context.Context, namespace string) ([]Snapshot, error)

		Owner(ctx context.Context, s Snapshot) (string, error)
		SetOwner(ctx context.Context, s Snapshot, owner string) error

		// ForgetGroup removes the group with its snapshots. Protected ones stay, and
		// that is an error.
		ForgetGroup(ctx context.Context, s Snapshot) error
	}

	// A Backfiller also takes a snapshot that is older than the newest of its group, unless it has that one.
	Backfiller interface {
		BeginOlder(ctx context.Context, s Snapshot) (Session, error)
	}

	// An EmptyExplainer tells where the backups may be that a user expects in an empty datastore.
	// The text is "" if the datastore is not empty, or nothing is known.
	EmptyExplainer interface {
		ExplainEmpty(ctx context.Context) string
	}

	// A Discarder is a session that can also remove the chunks that it has added, when it is aborted.
	Discarder interface {
		Discard(ctx context.Context) error
	}

	// A Holder knows whether it has a chunk that is sound, whoever it is of. Then the chunk
	// may be added to an index.
	Holder interface {
		Has(ctx context.Context, digest Digest, encrypted bool) (bool, error)
	}
)

// What a store can do that nobody else keeps in order. Say hears of it; its warnings begin with "WARN: ".
type (
	// A Keeper collects garbage and finds damage.
	Keeper interface {
		// Collect removes what no snapshot needs any more. Collected is when that was
		// done last.
		Collect(ctx context.Context, say func(format string, args ...any)) error
		Collected() time.Time

		// CollectNow is Collect without the grace period. It deletes nothing while a backup is being written.
		CollectNow(ctx context.Context, say func(format string, args ...any)) error

		// Proof begins to read snapshots.
		Proof(say func(format string, args ...any)) Proof
	}

	// A Scrubber looks for damage a part at a time.
	Scrubber interface {
		// Scrub reads the chunks that it has checked longest ago, of those that a garbage collection which began
		// at a time has found in use. It sets damaged ones aside, marks their snapshots, and fails then.
		Scrub(ctx context.Context, collected time.Time, say func(format string, args ...any)) error
	}

	// A Repairer also takes back the chunks that its snapshots have lost.
	Repairer interface {
		Keeper
		Holder
		PutChunk(ctx context.Context, digest Digest, encoded []byte) error
	}

	// A Proof finds damage.
	Proof interface {
		// Snapshot reads all of one, and notes the result in it, as that of a task.
		Snapshot(ctx context.Context, s Snapshot, upid string) (sound bool, err error)

		// MarkOthers marks all further snapshots as damaged that need a chunk which was found lost.
		MarkOthers(ctx context.Context) error
	}
)

// What was found when all chunks of a snapshot were read.
const (
	Sound  = "ok"
	Failed = "failed"
)

// An Info is what a list says of a snapshot.
type Info struct {
	Snapshot
	Size         int64           // of the content, before anything was shared
	Files        []manifest.File // from a server, without their checksums
	ManifestSize int64           // in bytes; 0 if a server does not tell
	Owner        string
	Notes        string
	Verified     string // Sound, Failed or ""
	VerifiedBy   string // the UPID of the task that found it, if known
	Fingerprint  string // of the key that it is encrypted with
	Protected    bool
}

// A Session writes the files of a new snapshot. Until Finish returns, no list has it.
type Session interface {
	// Previous returns a blob of the group's last snapshot in its container, or an
	// error that is fs.ErrNotExist.
	Previous(ctx context.Context, name string) ([]byte, error)

	// PreviousIndex is Previous for an index, which can be read until the session ends.
	// Its chunks may be added to a new index without being sent.
	PreviousIndex(ctx context.Context, name string) (*index.Index, error)

	// Blob stores a small file, which is in its container already.
	Blob(ctx context.Context, name string, encoded []byte) error

	// Index begins a large file: NAME.fidx of a size or of UnknownSize, or NAME.didx,
	// whose size shows at the end. With reuse, the entries of the last snapshot's index of that name
	// and checksum are there already, and only those that differ are to be added.
	Index(ctx context.Context, name string, size int64, reuse *Digest) (Index, error)

	// Finish makes the snapshot one like all others. Its manifest has been stored.
	Finish(ctx context.Context) error

	// Abort removes all of the snapshot. It is harmless after Finish.
	Abort(ctx context.Context) error
}

// An Index is a large file that is being written. Its methods may be called by several
// goroutines at a time, but for Close.
type Index interface {
	// Chunk stores a chunk, which is in its container already. Size is that of the
	// content. After a success, the caller may overwrite the container.
	Chunk(ctx context.Context, digest Digest, size int, encoded []byte) error

	// Add says which chunks are where. They were stored, or are known by PreviousIndex.
	Add(ctx context.Context, entries []Entry) error

	// Close ends it. The checksum is that of the finished index.
	Close(ctx context.Context, size int64, checksum Digest) error
}

// An Entry is the place of a chunk: where its content begins in the file, and how long it
// is.
type Entry struct {
	Offset int64
	Size   int
	Digest Digest
}

// A Source reads the files of a snapshot.
type Source interface {
	// File returns a blob in its container.
	File(ctx context.Context, name string) ([]byte, error)

	// Index returns an index. It and its chunks can be read until Close.
	Index(ctx context.Context, name string) (*index.Index, error)

	// Chunk returns a chunk in its container.
	Chunk(ctx context.Context, digest Digest) ([]byte, error)

	Close() error
}
