// Package clusterbackup backs up the cluster's configuration and a node's own files to a datastore,
// encrypted, and restores them on a new machine.
//
// Each node writes the group host/etcpve-NODE. Every backup has the whole tree, so that of any one
// node restores the cluster.
package clusterbackup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/jobs"
	"etcpve/agents/kit/spill"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/prune"
	"etcpve/cfs/format/user"
)

// TaskType is that of the task which backs up one node.
const TaskType = "clusterbackup"

// The files of a backup.
const (
	headerFile   = "cluster-backup.json"
	treeFile     = "config.sql.gz" // as "pvecm backup" writes it
	etcFile      = "etc.tar"       // /etc without /etc/pve
	packagesFile = "packages.txt"  // as "dpkg --get-selections" prints it
)

// format is the number of the layout of a backup.
const format = 1

type header struct {
	Format  int    `json:"format"`
	Cluster string `json:"cluster,omitempty"` // see clusterID
}

const keyKeep = "prune-backups"

// A Node is the machine that is backed up or restored.
type Node struct {
	storage.Catalog
	Runner storage.Runner
	Root   string // the directory that has etc and var
}

// Jobs returns the kind of job. Each node that has the storage runs it.
func (n Node) Jobs() jobs.Kind {
	return jobs.Kind{Prunes: "backups", Request: func(j jobs.Job) (*task.Request, error) {
		all, err := n.Configs()
		if err != nil {
			return nil, err
		}
		for _, s := range all {
			if s.ID == j.Get("storage") && !s.OnNode(n.Node) {
				return nil, nil
			}
		}
		return new(Request(j.Get("storage"), j.Retention(keyKeep))), nil
	}}
}

// Request returns the task that backs up a node. Without a retention rule, that of the storage applies.
func Request(id, keep string) task.Request {
	r := task.Request{Type: TaskType, ID: id, User: user.Root, Params: map[string]string{"storage": id}}
	if keep != "" {
		r.Params[keyKeep] = keep
	}
	return r
}

// Handlers returns the task. It prunes only after the new backup has succeeded.
func (n Node) Handlers() map[string]task.Handler {
	return map[string]task.Handler{TaskType: func(ctx context.Context, r task.Request, log *task.Log) error {
		to, err := n.openTarget(ctx, r.Params["storage"])
		if err != nil {
			return err
		}
		keep, err := storage.ParseRetention(cmp.Or(r.Params[keyKeep], to.config.Retention()))
		if err != nil {
			return err
		}
		s := datastore.Snapshot{Namespace: to.config.Value("namespace"), Type: "host", ID: prune.ClusterGroup + n.Node, Time: time.Now().Truncate(time.Second)}
		if err := n.backUp(ctx, to, s); err != nil {
			return err
		}
		log.Printf("created the backup %s", s)
		return n.prune(ctx, to, keep, log.Printf)
	}}
}

// A target is a datastore with an encryption key.
type target struct {
	datastore.Store
	config *storage.Config
	key    *blob.Key
}

func (n Node) openTarget(ctx context.Context, id string) (t target, err error) {
	if t.config, _, err = n.Find(id); err != nil {
		return t, err
	}
	if t.Store, t.key, err = n.Depot(ctx, id, user.Root); err == nil && t.key == nil {
		err = fmt.Errorf("storage '%s' has no encryption-key; backups of the cluster contain all its secrets, and are always encrypted", id)
	}
	return t, err
}

func (n Node) backUp(ctx context.Context, to target, s datastore.Snapshot) (err error) {
	master, err := to.config.MasterKey(n.Tree)
	if err != nil {
		return err
	}
	text, err := json.Marshal(header{format, n.clusterID()})
	if err != nil {
		return err
	}
	b, err := datastore.Create(ctx, to, s, to.key)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.Abort(context.WithoutCancel(ctx))) }()
	for name, write := range map[string]func(context.Context, io.Writer) error{treeFile: n.writeTree, etcFile: n.writeEtc, packagesFile: n.writePackages} {
		archive, err := b.Archive(ctx, name)
		if err != nil {
			return err
		}
		if err := errors.Join(write(ctx, archive), archive.Close()); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	if err := b.Blob(ctx, headerFile, text); err != nil {
		return err
	}
	if master != nil {
		if err := b.KeyFor(ctx, master); err != nil {
			return err
		}
	}
	return b.Finish(ctx, "")
}

// clusterID tells clusters apart that share a datastore and a key. It is a hash of the public key of
// the cluster's CA, which outlasts a renewal, or "" if that cannot be read.
func (n Node) clusterID() string {
	text, _ := n.Tree.ReadFile("pve-root-ca.pem") // a backup matters more
	block, _ := pem.Decode(text)
	if block == nil {
		return ""
	}
	authority, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return ""
	}
	return fmt.Sprintf("%x", sha256.Sum256(authority.RawSubjectPublicKeyInfo))
}

// writeTree copies the database, because a walk of the mount would not show one moment.
func (n Node) writeTree(ctx context.Context, to io.Writer) error {
	private, err := os.MkdirTemp(spill.Dir, "cluster-backup-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(private)
	dump := filepath.Join(private, treeFile)
	if _, err := n.Runner.Run(ctx, host.Command{Argv: []string{"pvecm", "backup", dump}}); err != nil {
		return err
	}
	f, err := os.Open(dump)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.Copy(to, f)
	return err
}

func (n Node) writeEtc(ctx context.Context, to io.Writer) error {
	_, err := n.Runner.Run(ctx, host.Command{Output: to, Argv: []string{
		"tar", "--create", "--file=-", "--directory=" + n.Root, "--sort=name", "--anchored", "--exclude=etc/pve", "etc",
	}})
	if exit, ok := errors.AsType[*host.ExitError](err); ok && exit.Code == 1 { // a file has changed while it was read
		return nil
	}
	return err
}

// writePackages writes nothing on a system without dpkg.
func (n Node) writePackages(ctx context.Context, to io.Writer) error {
	_, err := n.Runner.Run(ctx, host.Command{Output: to, Argv: []string{"dpkg", "--get-selections"}})
	if errors.Is(err, exec.ErrNotFound) {
		return nil
	}
	return err
}

// prune removes this node's backups that a retention rule does not keep.
func (n Node) prune(ctx context.Context, to target, keep storage.Retention, say func(string, ...any)) error {
	decided, err := prune.DecideCluster(ctx, n.Catalog, to.config.ID, keep, n.Node)
	for _, c := range decided {
		if c.Mark == storage.Remove {
			say("removing backup '%s'", c.ID)
			err = errors.Join(err, n.Free(ctx, c.ID))
		}
	}
	return err
}
