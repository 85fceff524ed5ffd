package datastore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"syscall"

	"etcpve/agents/storage"
	"etcpve/agents/storage/datastore/local"
	"etcpve/cfs/format/storageid"
	"etcpve/cfs/layout/pvefs"
	"etcpve/plugins/storage/dir"
)

// errMissing says that a storage's directory does not hold its datastore.
var errMissing = errors.New("the datastore is missing")

// checkIdentity fails with errMissing unless the directory holds a datastore that the storage may
// use. It reports whether that one has an identity, and this node has recorded it and where it is.
func checkIdentity(tree pvefs.Tree, c *storage.Config) (isRecorded bool, err error) {
	e, err := storage.RecordedIdentity(tree, pathOf(c))
	if err != nil {
		return false, err
	}
	missing := func(content, remedy string) error {
		return fmt.Errorf("%w: %s holds %s; mount the disk or share of storage '%s', or run 'pvesm init %[4]s' to %s", errMissing, pathOf(c), content, c.ID, remedy)
	}
	found, err := local.Identity(pathOf(c))
	isMounted, wasMounted := !isOnRootFileSystem(pathOf(c)), slices.Contains(e.MountedOn, hostname())
	switch {
	case errors.Is(err, local.ErrNoDatastore):
		return false, missing("none", "create an empty one there")
	case err != nil:
		return false, err
	case wasMounted && !isMounted:
		// One may lie below the mount point: from an earlier release, or from a time before the disk was mounted.
		return false, missing("another one, on the root file system", "use this one instead")
	case slices.Contains(e.Identities, found):
		return slices.Contains(e.Hosts, hostname()) && isMounted == wasMounted, nil
	case found != "" && len(e.Identities) > 0 && isExpected(e, c):
		return false, missing("another one", "use this one too")
	}
	return false, nil
}

func isOnRootFileSystem(path string) bool {
	var root, own syscall.Stat_t
	return syscall.Stat("/", &root) == nil && syscall.Stat(path, &own) == nil && root.Dev == own.Dev
}

// findOrCreate makes sure that the directory holds the storage's datastore. It creates one only
// for a storage that has just been added.
func (p Plugin) findOrCreate(ctx context.Context, c *storage.Config) error {
	isRecorded, missing := checkIdentity(p.Tree, c)
	if missing == nil && !isRecorded {
		_ = p.accept(ctx, c) // restores must work from a read-only datastore; the next activation tries again
	}
	if !errors.Is(missing, errMissing) {
		return missing
	}
	if err := forgetUnlessSaved(ctx, p.Tree, c); err != nil { // "pvesm add" activates before it saves
		return err
	}
	if err := ExpectExisting(ctx, p.Tree, func(saved *storage.Config) bool { return saved.ID == c.ID }); err != nil {
		return errors.Join(missing, err)
	}
	if e, err := storage.RecordedIdentity(p.Tree, pathOf(c)); err != nil || isExpected(e, c) {
		_, missing = checkIdentity(p.Tree, c) // another process may just have created it
		return cmp.Or(err, missing)
	}
	return p.Initialize(ctx, c)
}

// Initialize creates a datastore in the storage's directory unless there is one, and makes it one
// of the storage's. Those on other disks stay valid.
func (p Plugin) Initialize(ctx context.Context, c *storage.Config) error {
	if _, err := storage.EditIdentity(ctx, p.Tree, pathOf(c), ensureIdentity); err != nil { // so nothing is created without quorum
		return err
	}
	if err := activateDirectory(ctx, c, true); err != nil {
		return err
	}
	if err := local.Create(pathOf(c)); err != nil {
		return err
	}
	if isOnRootFileSystem(pathOf(c)) {
		if _, err := storage.EditIdentity(ctx, p.Tree, pathOf(c), forgetMount); err != nil {
			return err
		}
	}
	return p.accept(ctx, c)
}

// activateDirectory applies is_mountpoint and, with mayCreate, create-base-path.
func activateDirectory(ctx context.Context, c *storage.Config, mayCreate bool) error {
	plain := *c
	plain.Values = maps.Clone(c.Values)
	plain.Values["create-subdirs"] = "0" // those are for files
	if !mayCreate {
		plain.Values["create-base-path"] = "0"
	}
	return dir.Plugin{}.Activate(ctx, &plain)
}

func ensureIdentity(e *storageid.Entry) {
	if len(e.Identities) == 0 {
		e.Identities = []string{rand.Text()}
	}
}

// forgetMount lets this node use a datastore on its root file system, until it sees one elsewhere again.
func forgetMount(e *storageid.Entry) {
	e.MountedOn = slices.DeleteFunc(e.MountedOn, func(host string) bool { return host == hostname() })
}

// accept records the datastore in the directory as one of the storage's. A new identity is recorded
// before it is written, so nodes that do this at the same time write the same one.
func (p Plugin) accept(ctx context.Context, c *storage.Config) error {
	if err := activateDirectory(ctx, c, false); err != nil {
		return err
	}
	found, err := local.Identity(pathOf(c))
	if err != nil {
		return err
	}
	isMounted := !isOnRootFileSystem(pathOf(c))
	e, err := storage.EditIdentity(ctx, p.Tree, pathOf(c), func(e *storageid.Entry) {
		if found != "" {
			e.Identities = appendOnce(e.Identities, found)
		}
		ensureIdentity(e)
		e.Hosts = appendOnce(e.Hosts, hostname())
		if isMounted {
			e.MountedOn = appendOnce(e.MountedOn, hostname())
		}
	})
	if err != nil || found != "" {
		return err
	}
	return local.SetIdentity(pathOf(c), e.Identities[0])
}
