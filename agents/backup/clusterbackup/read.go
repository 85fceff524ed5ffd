package clusterbackup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
	"etcpve/agents/storage/datastore"
	"etcpve/cfs/format/user"
)

// A Backup is one that a node has made of itself and its cluster.
type Backup struct {
	datastore.Info
	Node string
}

// List returns the backups of all nodes on a storage, the oldest first. It needs no encryption key.
func (n Node) List(ctx context.Context, id string) ([]Backup, error) {
	s, _, err := n.Find(id)
	if err != nil {
		return nil, err
	}
	store, _, err := n.Depot(ctx, id, user.Root)
	if err != nil {
		return nil, err
	}
	return backupsIn(ctx, store, s, "")
}

// backupsIn returns the backups of a node, or of all for "", the oldest first.
func backupsIn(ctx context.Context, store datastore.Store, s *storage.Config, node string) (all []Backup, err error) {
	group := ""
	if node != "" {
		group = groupPrefix + node
	}
	found, err := store.Snapshots(ctx, s.Value("namespace"), group)
	for _, info := range found {
		if of, ok := strings.CutPrefix(info.ID, groupPrefix); ok && info.Type == "host" && (node == "" || of == node) {
			all = append(all, Backup{info, of})
		}
	}
	slices.SortFunc(all, func(a, b Backup) int { return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.Node, b.Node)) })
	return all, err
}

// Unpacked is a backup on this node's disk.
type Unpacked struct {
	Backup
	Dir string // has the tree's dump, the list of packages, and etc
}

// Unpack reads this node's backup of a time, or its newest for the zero time, into a new directory.
// It changes nothing else.
func (n Node) Unpack(ctx context.Context, id string, at time.Time) (u Unpacked, err error) {
	from, err := n.openTarget(ctx, id)
	if err != nil {
		return u, err
	}
	all, err := backupsIn(ctx, from, from.config, n.Node)
	if err != nil {
		return u, err
	}
	all = slices.DeleteFunc(all, func(b Backup) bool { return !at.IsZero() && !b.Time.Equal(at) })
	if len(all) == 0 {
		return u, fmt.Errorf("storage '%s' has no such backup of the node %s; see 'pvenode backup list %[1]s', and give this machine the host name of a listed node", id, n.Node)
	}
	u.Backup = all[len(all)-1]
	r, err := datastore.Read(ctx, from, u.Snapshot, from.key)
	if err != nil {
		return u, err
	}
	defer r.Close()
	if err := checkOrigin(ctx, r, u.Snapshot); err != nil {
		return u, fmt.Errorf("%s: %w", u.Snapshot, err)
	}
	if u.Dir, err = os.MkdirTemp(filepath.Join(n.Root, "var/lib/pve-cluster"), "restored-"); err != nil {
		return u, err
	}
	if err := n.unpackFiles(ctx, r, u.Dir); err != nil {
		return u, errors.Join(err, os.RemoveAll(u.Dir))
	}
	return u, nil
}

// checkOrigin refuses a backup that was not made with the key under this name. Otherwise whoever
// can write to the datastore could choose the passwords and keys of the restored cluster.
func checkOrigin(ctx context.Context, r *datastore.Reader, s datastore.Snapshot) error {
	if r.Signature == nil { // Read has checked one that is there
		return errors.New("the backup is not signed with the storage's encryption key, so this cluster did not make it")
	}
	if r.ID != s.ID || !r.Created().Equal(s.Time) {
		return fmt.Errorf("the backup was made as %s at %s, and renamed since", r.ID, r.Created().UTC().Format(time.RFC3339))
	}
	var h header
	text, err := r.Blob(ctx, headerFile)
	if err == nil {
		err = json.Unmarshal(text, &h)
	}
	if err == nil && h.Format != format {
		err = fmt.Errorf("the backup has format %d, and this release reads format %d; install a newer release", h.Format, format)
	}
	return err
}

func (n Node) unpackFiles(ctx context.Context, r *datastore.Reader, dir string) error {
	for _, name := range []string{treeFile, packagesFile, etcFile} {
		from, err := r.Open(ctx, name)
		if err != nil {
			return err
		}
		to, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return err
		}
		_, err = io.Copy(to, io.NewSectionReader(from, 0, from.Size()))
		if err := errors.Join(err, to.Close()); err != nil {
			return err
		}
	}
	archive := filepath.Join(dir, etcFile)
	if _, err := n.Runner.Run(ctx, host.Command{Argv: []string{"tar", "--extract", "--preserve-permissions", "--file=" + archive, "--directory=" + dir}}); err != nil {
		return err
	}
	return os.Remove(archive)
}
