package s3

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/minio/minio-go/v7"

	"etcpve/agents/storage/datastore/blob"
)

// ObjectLock says for how long the server must keep the objects of a new backup.
type ObjectLock struct {
	Days       int  // 0 for no lock
	Governance bool // users with a special permission may lift the lock
}

// A retention is the lock of one object. The zero value is none.
type retention struct {
	Mode  minio.RetentionMode `json:"mode"`
	Until time.Time           `json:"until"`
}

// retentionKey is where the unprotected part of a manifest records the lock of all chunks and files
// of its snapshot.
const retentionKey = "object-lock"

// retentionAt returns the lock for a backup that begins at a time. The date is rounded up to a step
// of a quarter of the period, at least a day: a backup with the same date as its base need not
// extend the lock of the chunks that they share, which takes a request for each.
func (o ObjectLock) retentionAt(now time.Time) retention {
	if o.Days == 0 {
		return retention{}
	}
	const day = 24 * time.Hour
	step := time.Duration(max(o.Days/4, 1)) * day
	r := retention{minio.Compliance, now.UTC().Add(time.Duration(o.Days) * day).Truncate(step).Add(step)}
	if o.Governance {
		r.Mode = minio.Governance
	}
	return r
}

// covers reports whether r is at least as strong and as long as wanted.
func (r retention) covers(wanted retention) bool {
	isAsStrong := r.Mode == wanted.Mode || r.Mode == minio.Compliance
	return isAsStrong && !r.Until.Before(wanted.Until)
}

// recordedRetention returns what a manifest says under retentionKey.
func recordedRetention(encoded []byte) retention {
	var m struct{ Unprotected map[string]json.RawMessage }
	var r retention
	text, err := (*blob.Key)(nil).Decode(encoded)
	if err != nil || json.Unmarshal(text, &m) != nil || json.Unmarshal(m.Unprotected[retentionKey], &r) != nil {
		return retention{}
	}
	return r
}

// extendLock makes sure that an existing object is locked at least as wanted.
func (b bucket) extendLock(ctx context.Context, key string, wanted retention) error {
	set := func(r retention) error {
		return b.change(ctx, "lock", key, func() error {
			return b.client.PutObjectRetention(ctx, b.name, b.prefix+key, minio.PutObjectRetentionOptions{Mode: &r.Mode, RetainUntilDate: &r.Until})
		})
	}
	refused := set(wanted)
	if refusalOf(refused).Code == "" {
		return refused
	}
	// Servers refuse to shorten a lock or to change its mode, and the lock of a deleted object.
	var has retention
	err := b.request(ctx, "look up", key, func() error {
		info, err := b.client.StatObject(ctx, b.name, b.prefix+key, minio.StatObjectOptions{})
		has.Mode = minio.RetentionMode(info.Metadata.Get("X-Amz-Object-Lock-Mode"))
		has.Until, _ = time.Parse(time.RFC3339, info.Metadata.Get("X-Amz-Object-Lock-Retain-Until-Date")) // zero without a lock
		return err
	})
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return err
	case err != nil || has.Mode == "":
		return refused
	case has.covers(wanted):
		return nil
	case has.Mode == minio.Compliance:
		return set(retention{minio.Compliance, wanted.Until})
	}
	// A new version can have any lock.
	data, err := b.get(ctx, key)
	if err != nil {
		return err
	}
	return b.put(ctx, key, data, wanted)
}

// ErrNoObjectLock says that the options ask for locks, and that the bucket has none.
var ErrNoObjectLock = errors.New("does not have Object Lock enabled")

// CheckObjectLock refuses a bucket that cannot lock objects, if the options ask for locks. Some
// servers would accept the objects and ignore the lock.
func (s *Store) CheckObjectLock(ctx context.Context) error {
	if s.lock.Days == 0 {
		return nil
	}
	var state string
	err := s.bucket.request(ctx, "read the Object Lock settings of", "", func() (err error) {
		state, _, _, _, err = s.bucket.client.GetObjectLockConfig(ctx, s.bucket.name)
		return err
	})
	if refusalOf(err).Code == "NotImplemented" {
		return fmt.Errorf("object-lock: the bucket %s %w, which its server does not support; delete the option", s.bucket.name, ErrNoObjectLock)
	}
	if err == nil && state != "Enabled" || refusalOf(err).Code == "ObjectLockConfigurationNotFoundError" {
		return fmt.Errorf("object-lock: the bucket %s %w; enable it there, or delete the option", s.bucket.name, ErrNoObjectLock)
	}
	return err
}
