package restart

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/daemon"
	"etcpve/agents/ceph/keyring"
	"etcpve/agents/ceph/state"
	"etcpve/agents/ceph/storagecfg"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/cephconf"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

const (
	adminEntity = "client.admin"
	crashEntity = "client.crash"
)

// rotateOrPrepare is the task cephrotatekeys, or the part of it that each node does.
func (j job) rotateOrPrepare(ctx context.Context) error {
	if check := j.request.Params["prepare-node"]; check != "" {
		return j.prepareNode(ctx, check)
	}
	return oneAtATime(job.rotateKeys)(j, ctx)
}

// A clientKey is the key of a client that the nodes use.
type clientKey struct {
	entity   string
	storages []storagecfg.Storage // that log in with it
}

// ownClients returns the clients among entities whose keys only the nodes are known to have.
// Anybody may have a copy of a key that the operator has made.
func ownClients(entities []string, storages []storagecfg.Storage) (all []clientKey) {
	for _, entity := range entities {
		k := clientKey{entity: entity}
		isOwn := entity == adminEntity || entity == crashEntity || strings.HasPrefix(entity, "client.bootstrap-")
		for _, s := range storages {
			if s.IsLocal() && "client."+s.User == entity {
				k.storages, isOwn = append(k.storages, s), isOwn || s.User == storagecfg.OwnUser(s.ID)
			}
		}
		if isOwn {
			all = append(all, k)
		}
	}
	return all
}

// files returns the files of the tree that may have the key. The one with which the task logs in comes first.
func (k clientKey) files() []string {
	files := []string{storagecfg.UserKeyring(strings.TrimPrefix(k.entity, "client."))}
	switch k.entity {
	case adminEntity:
		files = append(files, cephconf.MonKeyring)
	case crashEntity:
		files = append(files, cephconf.CrashKeyring)
	}
	for _, s := range k.storages {
		files = append(files, s.KeyFile())
	}
	return files
}

// rotateClientKeys replaces the old keys of the nodes' own clients. A client that runs keeps its key, and
// loses its access when it next logs in, so a key that is in use stays.
func (j job) rotateClientKeys(ctx context.Context, c *state.Cluster) error {
	keys, e1 := j.allKeys(ctx)
	storages, e2 := storagecfg.Read(view.Of(j.Node.Tree))
	if err := errors.Join(e1, e2, j.prepareNodes(ctx, "library")); err != nil {
		return err
	}
	for _, k := range ownClients(slices.Sorted(maps.Keys(keys)), storages) {
		if err := j.rotateClientKey(ctx, c, k, keys[k.entity]); err != nil {
			return fmt.Errorf("%s: %w", k.entity, err)
		}
	}
	if err := j.prepareNodes(ctx, "library"); err != nil { // now for their copies
		return err
	}
	_, old, err := j.entitiesWithOldKeys(ctx)
	if len(old) > 0 {
		j.log.Printf("these clients keep their keys of the type aes: %s", strings.Join(old, ", "))
	} else if err == nil && c.MonMap.Allows(cephcluster.KeyTypeAES) {
		j.log.Printf("no key has the type aes; to forbid it, run 'ceph mon set auth_allowed_ciphers aes256k'")
	}
	return err
}

func (j job) rotateClientKey(ctx context.Context, c *state.Cluster, k clientKey, current keyring.Key) error {
	if !keyring.IsOld(current.Secret) { // an interrupted run may have left old copies
		return saveCopies(ctx, j.Node.Tree, k.files(), current)
	}
	if err := j.requireUnused(ctx, c, k); err != nil {
		j.log.Warnf("%s keeps its key: %v", k.entity, err)
		return ctx.Err()
	}
	j.log.Printf("replacing the key of %s", k.entity)
	key, err := j.stageNewKey(ctx, c, k.entity)
	if err != nil {
		return err
	}
	if err := saveCopies(ctx, j.Node.Tree, slices.Concat(k.files(), filesWithSecret(j.Node.Tree, current.Secret)), key); err != nil {
		return err
	}
	return j.run(ctx, commitPending(k.entity))
}

// requireUnused returns nil if no client has logged in with a key, none will meanwhile, and all can use the new type.
func (j job) requireUnused(ctx context.Context, c *state.Cluster, k clientKey) error {
	for _, s := range k.storages {
		if !s.Disabled {
			return fmt.Errorf("the storage %s uses it; stop its guests, and run 'pvesm set %[1]s --disable 1'", s.ID)
		}
	}
	if len(k.storages) > 0 {
		if err := j.requireNewKernels(ctx); err != nil {
			return err
		}
	}
	return state.Await(ctx, askTimeout, func() error { // commands such as 'ceph status' come and go
		hosts, err := j.hostsUsing(ctx, c, k.entity)
		if err == nil && len(hosts) > 0 {
			return state.Waitf("clients on %s are logged in with it", strings.Join(hosts, ", "))
		}
		return err
	})
}

// requireNewKernels returns nil if the storages' keys may have the type aes256k, by cluster.cfg or else by all kernels.
func (j job) requireNewKernels(ctx context.Context) error {
	content, err := view.Of(j.Node.Tree).Text(cephcluster.File)
	switch cluster := cephcluster.Parse(content).Cluster; {
	case err != nil:
		return err
	case cluster == nil || cluster.StorageKeyType == "":
		return j.prepareNodes(ctx, "kernel")
	case cluster.StorageKeyType == cephcluster.KeyTypeAES:
		return fmt.Errorf("%s has 'storage-key-type aes'", cephcluster.File)
	}
	return nil
}

// hostsUsing asks each monitor for the hosts of the clients that are logged in as an entity, other than the agents.
func (j job) hostsUsing(ctx context.Context, c *state.Cluster, entity string) (hosts []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, electionTimeout)
	defer cancel()
	for _, m := range c.MonMap.Mons {
		output, err := j.Machine.Runner.Run(ctx, host.Command{Env: []string{client.OwnHostEnv}, Argv: []string{
			"ceph", "--conf", j.Machine.Conf, "--keyring", j.Node.Tree.Path(cephconf.AdminKeyring), "--format", "json", "tell", "mon." + m.Name, "sessions",
		}})
		var sessions []session
		if err == nil {
			err = client.Unmarshal(output, &sessions)
		}
		if err != nil {
			return nil, fmt.Errorf("cannot list the clients of mon.%s: %w", m.Name, err)
		}
		hosts = append(hosts, foreignHosts(sessions, entity)...)
	}
	slices.Sort(hosts)
	return slices.Compact(hosts), nil
}

// A session is a client's connection to a monitor.
type session struct {
	Entity   string                `json:"entity_name"`
	Host     string                `json:"remote_host"` // a kernel's client gives none
	Address  struct{ Addr string } `json:"socket_addr"`
	OSDEpoch int                   `json:"osd_epoch"`
}

// foreignHosts returns where an entity has sessions with one monitor, other than the agents' and the one that has asked for the list.
func foreignHosts(sessions []session, entity string) (hosts []string) {
	asking := slices.IndexFunc(sessions, func(s session) bool { return s.Entity == adminEntity && s.Host == "" && s.OSDEpoch == 0 })
	for i, s := range sessions {
		if s.Entity == entity && s.Host != client.OwnHost && i != asking {
			hosts = append(hosts, cmp.Or(s.Host, strings.TrimSuffix(s.Address.Addr, ":0")))
		}
	}
	return hosts
}

// filesWithSecret returns the key files of storages that have a secret, such as those that name this cluster's monitors.
func filesWithSecret(tree pvefs.Tree, secret string) (names []string) {
	entries, _ := tree.ReadDir("priv/ceph") // it is missing without a storage
	for _, e := range entries {
		name := "priv/ceph/" + e.Name()
		if content, _ := tree.ReadFile(name); strings.Contains(string(content), secret) && filepath.Ext(name) != ".conf" {
			names = append(names, name)
		}
	}
	return names
}

// saveCopies writes a key into those of some files that exist, in their order.
func saveCopies(ctx context.Context, tree pvefs.Tree, names []string, key keyring.Key) error {
	for _, name := range names {
		if _, err := tree.Stat(name); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		err := tree.Edit(ctx, name, func(content string) (string, error) {
			if filepath.Ext(name) == ".secret" {
				return key.Secret + "\n", nil
			}
			return withKey(content, key), nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// prepareNodes runs prepareNode on all members of the cluster.
func (j job) prepareNodes(ctx context.Context, check string) error {
	members, err := view.Of(j.Node.Tree).Members()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(members.Nodes)) {
		if name == j.Name {
			continue
		}
		if !members.Nodes[name].Online {
			return fmt.Errorf("node %s is offline, so it is not known whether it can use the new keys", name)
		}
		err := task.Ask(ctx, j.Node.Tree, name, task.Request{Type: j.request.Type, User: j.request.User, Params: map[string]string{"prepare-node": check}})
		if err != nil {
			return fmt.Errorf("node %s: %w", name, err)
		}
	}
	return j.prepareNode(ctx, check)
}

// prepareNode refuses a node that could not use keys of the type aes256k, and updates the node's own copies of keys.
func (j job) prepareNode(ctx context.Context, check string) error {
	if _, err := exec.LookPath("rbd"); err != nil {
		return nil // a node without Ceph uses no key
	}
	if err := j.requireNewLibrary(ctx); err != nil {
		return err
	}
	if check == "kernel" && j.Machine.KernelKeyType() == cephcluster.KeyTypeAES {
		return fmt.Errorf("the kernel of %s can map images and mount CephFS only with aes; if no storage needs that, set 'storage-key-type aes256k'", j.Name)
	}
	keys, err := j.allKeys(ctx)
	if err != nil {
		return err
	}
	paths, _ := filepath.Glob(j.Machine.Lib("bootstrap-*", "ceph.keyring")) // the pattern is valid
	for _, path := range append(paths, j.Machine.Root+daemon.AdminLink) {
		if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() {
			continue
		}
		if err := j.updateLocalCopy(path, keys); err != nil {
			return err
		}
	}
	return nil
}

// updateLocalCopy replaces the keys of the type aes in a keyring that have been replaced in Ceph.
func (j job) updateLocalCopy(path string, keys map[string]keyring.Key) error {
	content, err := os.ReadFile(path)
	updated := string(content)
	for _, o := range cephconf.Parse(updated).Options() {
		if key, known := keys[o.Section]; known && o.Key == "key" && keyring.IsOld(o.Value) && !keyring.IsOld(key.Secret) {
			updated = withKey(updated, key)
		}
	}
	if err != nil || updated == string(content) {
		return err
	}
	return j.Machine.Save(path, updated)
}
