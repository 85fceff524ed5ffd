package datastore

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"

	"etcpve/agents/storage"
	"etcpve/cfs/format/storageid"
	"etcpve/cfs/layout/pvefs"
)

func pathOf(c *storage.Config) string { return filepath.Clean(c.Path()) }

func hostname() string {
	name, _ := os.Hostname() // uname does not fail
	return name
}

// isExpected reports whether the datastore of a storage must already exist on this node.
func isExpected(e storageid.Entry, c *storage.Config) bool {
	if c.Shared() {
		return len(e.Hosts) > 0
	}
	return slices.Contains(e.Hosts, hostname())
}

func appendOnce(list []string, item string) []string {
	if slices.Contains(list, item) {
		return list
	}
	return append(list, item)
}

// savedDatastores returns the storages of this type in storage.cfg.
func savedDatastores(tree pvefs.Tree) ([]*storage.Config, error) {
	all, _, err := storage.ReadConfigs(tree)
	return slices.DeleteFunc(all, func(c *storage.Config) bool { return c.Type != "datastore" }), err
}

// forgetUnlessSaved removes the entry of a path that no datastore in storage.cfg has.
func forgetUnlessSaved(ctx context.Context, tree pvefs.Tree, c *storage.Config) error {
	saved, err := savedDatastores(tree)
	if err != nil || slices.ContainsFunc(saved, func(other *storage.Config) bool { return pathOf(other) == pathOf(c) }) {
		return err
	}
	_, err = storage.EditIdentity(ctx, tree, pathOf(c), func(e *storageid.Entry) { *e = storageid.Entry{} })
	return err
}

// isSavedSinceStart reports whether storage.cfg has changed since this node's pmxcfs started.
func isSavedSinceStart(tree pvefs.Tree) (bool, error) {
	info, err := tree.Stat(storage.File)
	if err != nil {
		return false, pvefs.IgnoreMissing(err)
	}
	var version struct{ StartTime int64 }
	text, err := tree.ReadFile(".version")
	if err == nil {
		err = json.Unmarshal(text, &version)
	}
	return info.ModTime().Unix() >= version.StartTime, pvefs.IgnoreMissing(err)
}

// ExpectExisting records that the datastores which matter are not new, if storage.cfg is as the node found it at its start.
// Earlier releases kept no record, and a share may be missing at the upgrade.
func ExpectExisting(ctx context.Context, tree pvefs.Tree, matters func(*storage.Config) bool) error {
	saved, err := savedDatastores(tree)
	if saved = slices.DeleteFunc(saved, func(c *storage.Config) bool { return !matters(c) }); err != nil || len(saved) == 0 {
		return err
	}
	if mayBeNew, err := isSavedSinceStart(tree); err != nil || mayBeNew {
		return err
	}
	for _, c := range saved {
		if _, err := storage.EditIdentity(ctx, tree, pathOf(c), func(e *storageid.Entry) { e.Hosts = appendOnce(e.Hosts, hostname()) }); err != nil {
			return err
		}
	}
	return nil
}
