package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"etcpve/cfs/peer"
)

// keptFolder is where files are that only this node had, beside its database.
const keptFolder = "kept"

// unsorted marks a folder that has all files of a node, not only those that are missing in
// the cluster's tree.
const unsorted = ".all"

const (
	sortEvery   = time.Second
	accuseEvery = 5 * time.Second
)

// Rejoin gives up this node's history for that of the majority, which is another one. Its
// files are written beside the database first. It takes effect when the node starts again
// with an empty tree; then those that the cluster has too are removed. It returns where
// they are.
func (c *Cluster) Rejoin(context.Context) (string, error) {
	if len(c.Definition().Nodes) == 0 {
		return "", ErrAlone
	}
	if c.order.Status().Split == 0 {
		return "", errors.New("no majority with another history is reachable: there is nothing to rejoin")
	}
	dir := filepath.Join(c.keptDir(), c.config.Now().UTC().Format("2006-01-02T15-04-05"))
	if err := c.keep(dir + unsorted); err != nil {
		return "", fmt.Errorf("cannot save a copy of this node's files: %w", err)
	}
	c.log.Warn("this node discards its history and adopts that of the cluster", "path", dir)
	return dir, nil
}

func (c *Cluster) keptDir() string {
	return filepath.Join(filepath.Dir(string(c.config.Home)), keptFolder)
}

// keep writes all files of the tree below a new folder.
func (c *Cluster) keep(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	for _, e := range c.config.Tree.State().Entries {
		path, ok := c.config.Tree.Path(e.Inode)
		if !ok || e.Dir {
			continue
		}
		if err := root.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		if err := writeNew(root, path, e.Data, time.Unix(e.Mtime, 0)); err != nil {
			return err
		}
	}
	return nil
}

func writeNew(root *os.Root, path string, data []byte, changed time.Time) error {
	f, err := root.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close(), root.Chtimes(path, changed, changed))
}

// sortKept removes from what was kept what the cluster has too, once this node has the
// cluster's tree.
func (c *Cluster) sortKept(ctx context.Context) {
	for ctx.Err() == nil {
		waiting, err := filepath.Glob(filepath.Join(c.keptDir(), "*"+unsorted))
		if err != nil || len(waiting) == 0 {
			return
		}
		_ = sleep(ctx, sortEvery) // the loop checks ctx
		if s := c.order.Status(); c.fresh.Load() || !s.Quorate || s.Applied == 0 || s.Applied < max(s.Commit, c.relay.known.Load()) {
			continue
		}
		for _, dir := range waiting {
			left, err := c.sort(dir)
			if err != nil {
				c.log.Error("cannot determine which files only this node had", "path", dir, "err", err)
				return
			}
			if len(left) > 0 {
				c.log.Warn("local files that differ from the cluster's, or exist only here, were saved", "path", strings.TrimSuffix(dir, unsorted), "files", len(left), "first", left[0])
			}
		}
	}
}

// sort returns the names of the files that are left in a folder.
func (c *Cluster) sort(dir string) (left []string, err error) {
	var folders []string
	err = filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if e.IsDir() {
			folders = append(folders, path)
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		name, err := filepath.Rel(dir, path)
		if now, ok := c.config.Tree.Lookup(name); ok && !now.Dir && string(now.Data) == string(text) {
			return errors.Join(err, os.Remove(path))
		}
		left = append(left, name)
		return err
	})
	if err != nil {
		return nil, err
	}
	slices.Reverse(folders)
	for _, f := range folders {
		_ = os.Remove(f) // those that are empty
	}
	if len(left) == 0 {
		return nil, nil
	}
	return left, os.Rename(dir, strings.TrimSuffix(dir, unsorted))
}

// accuse tells the others that they have another history than this node, so that it is in
// the logs of both sides, until ctx ends.
func (c *Cluster) accuse(ctx context.Context, peers *peer.Peers) {
	told := map[string]bool{}
	for sleep(ctx, accuseEvery) == nil {
		index := c.order.Status().Split
		if index == 0 {
			continue
		}
		for _, node := range c.Alive() {
			if node != c.config.Node && !told[node] {
				told[node] = call(ctx, peers, node, kindSplit, binary.BigEndian.AppendUint64(nil, index)) == nil
			}
		}
	}
}

// accused answers a member that has another history.
func (c *Cluster) accused(node string, body []byte) error {
	if len(body) != 8 {
		return fmt.Errorf("another node has sent a malformed query of %d bytes", len(body))
	}
	c.log.Error("SPLIT: a node has another history than this cluster and takes no part any more", "node", node, "index", binary.BigEndian.Uint64(body), "remedy", "pvecm rejoin, on "+node)
	return nil
}
