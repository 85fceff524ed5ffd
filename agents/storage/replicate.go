package storage

import (
	"context"
	"io"
)

// ReplicationPrefix begins the names of the snapshots that replication jobs make.
const ReplicationPrefix = "__replicate_"

// A SnapshotID tells a snapshot from others of the same name. It stays the same in every copy.
type SnapshotID struct {
	Name string `json:"name"`
	ID   string `json:"id"`
}

// A Replicator sends the difference between two snapshots to a storage of the same type.
type Replicator interface {
	// Replicates reports whether the other methods work for a volume.
	Replicates(v Volume) bool
	// SnapshotIDs returns the complete snapshots of a volume, the oldest first.
	SnapshotIDs(ctx context.Context, c *Config, v Volume) ([]SnapshotID, error)
	// SendSnapshot writes a snapshot as the changes since base, or whole for "".
	SendSnapshot(ctx context.Context, c *Config, v Volume, base, name string, to io.Writer) error
	// ReceiveSnapshot adds a snapshot to a volume, which it creates if base is "". It leaves no part
	// of the snapshot after a failure. What the volume itself holds is undefined until Revert.
	ReceiveSnapshot(ctx context.Context, c *Config, v Volume, base, name string, from io.Reader) error
	// Revert returns a volume to a snapshot. Newer snapshots may be deleted.
	Revert(ctx context.Context, c *Config, v Volume, name string) error
	// IsLinear reports whether Revert and ReceiveSnapshot delete the snapshots that are newer than their base.
	IsLinear() bool
}

// An Identifier tells a volume from a later one of the same name, where its file or device does not.
type Identifier interface {
	Identity(ctx context.Context, c *Config, v Volume) (string, error)
}

// Replicator returns a volume with the Replicator of its storage, or nil if it has none.
func (c Catalog) Replicator(text string) (Located, Replicator) {
	at, err := c.Locate(text)
	if r, ok := at.Plugin.(Replicator); err == nil && ok && r.Replicates(at.Volume) {
		return at, r
	}
	return at, nil
}
