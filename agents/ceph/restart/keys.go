package restart

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/keyring"
	"etcpve/agents/ceph/state"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/cephconf"
)

// monEntity is the name of the key that all monitors share.
const monEntity = "mon."

func setCipher(name string) client.Command {
	return client.Command{Prefix: "mon set", Args: client.Args{"name": name, "value": cephcluster.KeyTypeAES256K}}
}

// rotateKeys replaces the daemons' keys of the type aes. Each step looks at what is left to do, so
// another run completes an interrupted one.
func (j job) rotateKeys(ctx context.Context, c *state.Cluster) error {
	if err := requireNewKeyType(c); err != nil {
		return err
	}
	targets, err := j.targets(ctx, c)
	if err != nil {
		return err
	}
	for i, t := range targets {
		j.log.Printf("%s on %s (%d of %d)", t, t.node, i+1, len(targets))
		if err := j.visit(ctx, t); err != nil {
			return err
		}
	}
	daemons, clients, err := j.entitiesWithOldKeys(ctx)
	if err != nil {
		return err
	}
	if len(daemons) > 0 {
		return fmt.Errorf("%s still have keys of the type aes; start these daemons, or delete the keys of those that are gone with 'ceph auth rm', and run the task again", strings.Join(daemons, ", "))
	}
	if c.MonMap.ServiceCipher.Name != cephcluster.KeyTypeAES256K {
		j.log.Printf("setting auth_service_cipher to %s", cephcluster.KeyTypeAES256K)
		if err := j.run(ctx, setCipher("auth_service_cipher")); err != nil {
			return err
		}
	}
	if j.flag("clients") {
		return j.rotateClientKeys(ctx, c)
	}
	if len(clients) > 0 {
		j.log.Printf("these clients keep their keys of the type aes: %s; to replace them, run the task with 'clients: 1'", strings.Join(clients, ", "))
	}
	return nil
}

// requireNewLibrary refuses a node whose programs could not read a key of the type aes256k.
func (j job) requireNewLibrary(ctx context.Context) error {
	secret, err := keyring.NewSecret(ctx, j.Machine)
	if err == nil && keyring.IsOld(secret) {
		return fmt.Errorf("the Ceph on %s knows only keys of the type aes; upgrade it first", j.Name)
	}
	return err
}

// stageNewKey returns a second key of the type aes256k for an entity. Both are valid until the new one is used.
func (j job) stageNewKey(ctx context.Context, c *state.Cluster, entity string) (keyring.Key, error) {
	if c.MonMap.PreferredCipher.Name != cephcluster.KeyTypeAES256K { // a staged key has this type
		j.log.Printf("setting auth_preferred_cipher to %s", cephcluster.KeyTypeAES256K)
		if err := j.run(ctx, setCipher("auth_preferred_cipher")); err != nil {
			return keyring.Key{}, err
		}
	}
	key, err := keyring.Stage(ctx, j.Ceph, entity)
	if err == nil && (key.Secret == "" || keyring.IsOld(key.Secret)) {
		err = fmt.Errorf("its pending key is not of the type aes256k; run 'ceph auth clear-pending %s'", entity)
	}
	return key, err
}

func commitPending(entity string) client.Command {
	return client.Command{Prefix: "auth commit-pending", Args: client.Args{"entity": entity}}
}

func requireNewKeyType(c *state.Cluster) error {
	switch {
	case len(c.MonMap.AllowedCiphers) == 0:
		return errors.New("the monitors know only keys of the type aes; upgrade to Ceph 19.2.6, 20.2.4 or later first")
	case !c.MonMap.Allows(cephcluster.KeyTypeAES256K):
		return errors.New("the monitors do not allow keys of the type aes256k; run 'ceph mon set auth_allowed_ciphers aes,aes256k' first")
	}
	return nil
}

// allKeys returns the keys that the monitors have, by entity.
func (j job) allKeys(ctx context.Context) (map[string]keyring.Key, error) {
	all, err := client.Query[struct {
		Keys []keyring.Key `json:"auth_dump"`
	}](ctx, j.Ceph, "auth ls", nil)
	keys := map[string]keyring.Key{}
	for _, key := range all.Keys {
		keys[key.Entity] = key
	}
	return keys, err
}

func (j job) entitiesWithOldKeys(ctx context.Context) (daemons, clients []string, err error) {
	keys, err := j.allKeys(ctx)
	for _, entity := range slices.Sorted(maps.Keys(keys)) {
		kind, _, _ := strings.Cut(entity, ".")
		switch {
		case !keyring.IsOld(keys[entity].Secret):
		case slices.Contains(order, kind):
			daemons = append(daemons, entity)
		default:
			clients = append(clients, entity)
		}
	}
	return daemons, clients, err
}

// rotateKey restarts a daemon of this node with a key of the type aes256k, unless it has one.
func (j job) rotateKey(ctx context.Context, d cephcluster.Daemon) error {
	c, err := state.Read(ctx, j.Ceph)
	if err != nil {
		return err
	}
	if err := requireNewKeyType(c); err != nil {
		return err
	}
	if err := j.requireNewLibrary(ctx); err != nil {
		return err
	}
	if d.Type == cephcluster.Mon {
		return j.rotateMonitorKey(ctx, c, d)
	}
	if key, err := keyring.Get(ctx, j.Ceph, d.String()); err != nil {
		return err
	} else if !keyring.IsOld(key.Secret) {
		j.log.Printf("%s has a key of the type %s", d, cephcluster.KeyTypeAES256K)
		return nil
	}
	key, err := j.stageNewKey(ctx, c, d.String()) // so the daemon can start after any interruption
	if err != nil {
		return err
	}
	if err := j.restartWith(ctx, d, func(ctx context.Context) error { return j.installKey(ctx, d, key) }); err != nil {
		return err
	}
	return j.run(ctx, commitPending(d.String()))
}

// rotateMonitorKey gives a monitor the key that all share, which the first one's turn replaces.
func (j job) rotateMonitorKey(ctx context.Context, c *state.Cluster, d cephcluster.Daemon) error {
	key, err := keyring.Get(ctx, j.Ceph, monEntity)
	if err == nil && keyring.IsOld(key.Secret) {
		if len(c.Status.Quorum) < len(c.MonMap.Mons) {
			return errors.New("a monitor is out of the quorum, and could not join again with the old key")
		}
		j.log.Printf("replacing the key of the monitors")
		if _, err := j.Ceph.Run(ctx, client.Command{Prefix: "auth rotate", Args: client.Args{"entity": monEntity, "key_type": cephcluster.KeyTypeAES256K}}); err != nil {
			return err
		}
		key, err = keyring.Get(ctx, j.Ceph, monEntity)
	}
	if err != nil {
		return err
	}
	// New monitors get the key from this file.
	err = j.Node.Tree.Edit(ctx, cephconf.MonKeyring, func(content string) (string, error) { return withKey(content, key), nil })
	if err != nil {
		return err
	}
	if content, _ := os.ReadFile(j.keyringPath(d)); cephconf.Parse(string(content)).Get(monEntity, "key") == key.Secret {
		j.log.Printf("%s has a key of the type %s", d, cephcluster.KeyTypeAES256K)
		return nil
	}
	return j.restartWith(ctx, d, func(ctx context.Context) error { return j.installKey(ctx, d, key) })
}

func (j job) keyringPath(d cephcluster.Daemon) string {
	return filepath.Join(j.Machine.Dir(d), "keyring")
}

// installKey writes the key of a stopped daemon. An OSD's directory is filled from the label on its
// disk at each boot, so the label comes first.
func (j job) installKey(ctx context.Context, d cephcluster.Daemon, key keyring.Key) error {
	content, err := os.ReadFile(j.keyringPath(d))
	if err != nil {
		return err
	}
	if d.Type == cephcluster.OSDDaemon {
		block := filepath.Join(j.Machine.Dir(d), "block")
		if _, err := j.Machine.Exec(ctx, "ceph-bluestore-tool", "set-label-key", "--dev", block, "--key", "osd_key", "--value", key.Secret); err != nil {
			return errors.New(strings.ReplaceAll(err.Error(), key.Secret, "KEY")) // the task's log is no secret
		}
	}
	return j.Machine.Save(j.keyringPath(d), withKey(string(content), key))
}

// withKey returns a keyring in which one entity has another secret.
func withKey(content string, key keyring.Key) string {
	file := cephconf.Parse(content)
	file.Set(key.Entity, "key", key.Secret)
	return file.String()
}
