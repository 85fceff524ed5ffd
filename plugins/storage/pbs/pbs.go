// Package pbs implements the storage type "pbs": backups on a Proxmox Backup Server, or on a node
// that serves its datastores. It supplies the server's address and the credentials; backup and
// restore use the Store.
package pbs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"etcpve/agents/storage"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/remote"
	"etcpve/agents/storage/prune"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout/pvefs"
	"etcpve/plugins/storage/depot"
)

// Plugin is the type.
type Plugin struct{ depot.Depot }

// New returns the type. Passwords and keys are below the tree.
func New(tree pvefs.Tree) Plugin {
	return Plugin{depot.Depot{Tree: tree, Open: func(c *storage.Config, _ string) (datastore.Store, error) { return open(tree, c) }}}
}

var _ interface {
	storage.Plugin
	storage.Pruner
	storage.DatastoreFinder
} = Plugin{}

// open returns the datastore of a storage. Its server knows by the login whose backups new
// ones are.
func open(tree pvefs.Tree, c *storage.Config) (*remote.Store, error) {
	password, err := tree.ReadFile(filepath.Join("priv/storage", c.ID+".pw"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("storage '%s': password: %w", c.ID, err)
	}
	return remote.New(remote.Options{
		Host: c.Value("server"), Port: c.Value("port"), Fingerprint: c.Value("fingerprint"),
		User: login(c), Password: strings.TrimSuffix(string(password), "\n"), Datastore: c.Value("datastore"),
	}), nil
}

func login(c *storage.Config) string { return cmp.Or(c.Value("username"), user.Root) }

// Path returns the address of a backup, as the server's own client takes it.
func (Plugin) Path(c *storage.Config, v storage.Volume, snapshot string) (string, error) {
	if snapshot != "" {
		return "", fmt.Errorf("snapshots of backups are %w", storage.ErrUnsupported)
	}
	server := c.Value("server")
	if strings.Contains(server, ":") {
		server = "[" + strings.Trim(server, "[]") + "]"
	}
	if p := c.Value("port"); p != "" && p != remote.Port {
		server += ":" + p
	}
	return "pbs://" + login(c) + "@" + server + ":" + c.Value("datastore") + "/" + v.File, nil
}

// patience is how long a server may take to answer.
const patience = 2 * time.Second

// Activate sees whether the server answers.
func (Plugin) Activate(ctx context.Context, c *storage.Config) error {
	dialer := net.Dialer{Timeout: patience}
	conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(strings.Trim(c.Value("server"), "[]"), cmp.Or(c.Value("port"), remote.Port)))
	if err != nil {
		return fmt.Errorf("%w: %w", storage.ErrOffline, err)
	}
	return conn.Close()
}

// Deactivate has nothing to undo.
func (Plugin) Deactivate(context.Context, *storage.Config) error { return nil }

// Status asks how full the datastore is.
func (p Plugin) Status(ctx context.Context, c *storage.Config) (storage.Status, error) {
	store, err := open(p.Tree, c)
	if err != nil {
		return storage.Status{}, err
	}
	total, used, available, err := store.Space(ctx)
	return storage.Status{Total: total, Used: used, Available: available}, err
}

// Prune has the server apply the rules to each guest's backups: it knows its time zone.
func (p Plugin) Prune(ctx context.Context, c *storage.Config, keep storage.Retention, kind string, vmid uint32, preview bool) (decided []storage.Candidate, err error) {
	store, err := open(p.Tree, c)
	if err != nil {
		return nil, err
	}
	all, err := p.List(ctx, c, storage.Query{Content: storage.Backup, VMID: vmid})
	if err != nil {
		return nil, err
	}
	groups := map[string]datastore.Snapshot{}
	for _, i := range all {
		if kind == "" || kind == i.Subtype {
			s := datastore.Snapshot{Namespace: c.Value("namespace"), Type: strings.TrimPrefix(i.Format, "pbs-"), ID: strconv.FormatUint(uint64(i.VMID), 10)}
			groups[s.Type+"/"+s.ID] = s
		}
	}
	if kind == "" && vmid == 0 {
		snapshots, err := store.Snapshots(ctx, c.Value("namespace"), "")
		if err != nil {
			return nil, err
		}
		for _, s := range snapshots {
			if prune.IsOfCluster(s.Snapshot) {
				groups[s.Type+"/"+s.ID] = datastore.Snapshot{Namespace: c.Value("namespace"), Type: s.Type, ID: s.ID}
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		part, e := store.Prune(ctx, groups[name], keep, preview)
		err = errors.Join(err, e)
		for _, d := range part {
			decided = append(decided, candidate(c, d))
		}
	}
	return decided, err
}

func candidate(c *storage.Config, d remote.Decided) storage.Candidate {
	b := storage.Candidate{ID: c.ID + ":backup/" + d.String(), Created: d.Time.Unix(), Protected: d.Protected, Type: cmp.Or(depot.Subtypes[d.Type], d.Type), Mark: storage.Remove}
	vmid, _ := strconv.ParseUint(d.ID, 10, 32) // 0 for a host
	b.VMID = uint32(vmid)
	switch {
	case d.Protected:
		b.Mark = storage.Protected
	case d.Keep:
		b.Mark = storage.Keep
	}
	return b
}

// Datastores asks a server which datastores a user may see.
func (Plugin) Datastores(ctx context.Context, s storage.BackupServer) (found []storage.Datastore, err error) {
	all, err := remote.New(remote.Options{Host: s.Host, Port: s.Port, Fingerprint: s.Fingerprint, User: s.User, Password: s.Password}).Datastores(ctx)
	for _, d := range all {
		found = append(found, storage.Datastore(d))
	}
	return found, err
}
