package storage

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"etcpve/agents/storage/hang"
	"etcpve/agents/storage/mounts"
	"etcpve/cfs/format/storageid"
)

// A shared directory has a marker file with a random identity, which the cluster records. A node that does not
// find it sees another directory, usually the one below the mount point. It may read there, but adds nothing.

// HasMarker reports whether a storage is a shared directory.
func (c *Config) HasMarker() bool { return storageid.HasMarker(c.Type, c.Shared()) }

// CheckMarker refuses new data for a shared directory whose recorded marker this node does not find.
func (c Catalog) CheckMarker(ctx context.Context, s *Config) error {
	if !s.HasMarker() {
		return nil
	}
	reason, err := hang.Call(ctx, c.guardOf(s, c.Plugins[s.Type]), func(context.Context) (string, error) { return c.whyMarkerIsMissing(s) })
	if reason != "" {
		return fmt.Errorf("storage '%s' %s", s.ID, reason)
	}
	return err
}

// whyMarkerIsMissing returns a text that begins with mounts.Unwritable, or "".
func (c Catalog) whyMarkerIsMissing(s *Config) (string, error) {
	if !s.HasMarker() {
		return "", nil
	}
	path := storageid.MarkerPath(s.Path())
	recorded, err := RecordedIdentity(c.Tree, path)
	if err != nil {
		return "", err
	}
	if len(recorded.Identities) == 0 {
		return "", nil
	}
	found, err := IdentityInFile(path)
	if err != nil {
		return "", err
	}
	if slices.Contains(recorded.Identities, found) {
		return "", nil
	}
	return fmt.Sprintf("%s: node %s does not find the storage's marker %s; mount the share, or if it is mounted here, run 'pvesm init %s'", mounts.Unwritable, c.Node, path, s.ID), nil
}

// Mark makes the directory that this node sees the one of an active, shared storage.
func (c Catalog) Mark(ctx context.Context, s *Config) error {
	return c.recordMarker(ctx, s, func(e *storageid.Entry, found string) { e.Identities = []string{found} })
}

// markIfShare marks a shared directory that has no marker yet, if this node has it on a share. Any other
// file system may be the one below a share that is not mounted.
func (c Catalog) markIfShare(ctx context.Context, s *Config) error {
	if !s.HasMarker() {
		return nil
	}
	recorded, err := RecordedIdentity(c.Tree, storageid.MarkerPath(s.Path()))
	if err != nil {
		return err
	}
	if len(recorded.Identities) > 0 || !mounts.IsOnShare(s.Path()) || mounts.Read().WhyUnwritable(s.Path(), mounts.Writes) != "" {
		return nil
	}
	return c.recordMarker(ctx, s, func(e *storageid.Entry, found string) {
		if len(e.Identities) == 0 {
			e.Identities = []string{found}
		}
	})
}

// recordMarker creates the marker unless there is one, and only then records it, so no node misses it meanwhile.
func (c Catalog) recordMarker(ctx context.Context, s *Config, record func(e *storageid.Entry, found string)) error {
	path := storageid.MarkerPath(s.Path())
	if err := createMarker(path); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	found, err := IdentityInFile(path)
	if err != nil {
		return err
	}
	if found == "" {
		return fmt.Errorf("the marker %s is empty; remove it", path)
	}
	_, err = EditIdentity(ctx, c.Tree, path, func(e *storageid.Entry) { record(e, found) })
	return err
}

// createMarker fails if the file exists, so nodes that do this at the same time agree on its identity.
func createMarker(path string) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(rand.Text() + "\n")
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

// forgetMarker removes the record of a directory that no shared storage has any more. The file stays.
func (c Catalog) forgetMarker(ctx context.Context, s *Config) error {
	if !s.HasMarker() {
		return nil
	}
	path := storageid.MarkerPath(s.Path())
	all, _, err := ReadConfigs(c.Tree)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(all, func(other *Config) bool { return other.HasMarker() && storageid.MarkerPath(other.Path()) == path }) {
		return nil
	}
	_, err = EditIdentity(ctx, c.Tree, path, func(e *storageid.Entry) { *e = storageid.Entry{} })
	return err
}
