package ceph

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/keyring"
	"etcpve/agents/ceph/plan"
	"etcpve/agents/ceph/state"
	"etcpve/agents/ceph/storagecfg"
)

// poolGrant begins the right of a key to use the images of one pool.
const poolGrant = "profile rbd pool="

func storageEntity(id string) string { return "client." + storagecfg.OwnUser(id) }

// storageCaps are the rights of a storage's key, which reach only its own pools, and those that older images may use.
func storageCaps(s plan.Storage, formerPools []string) []string {
	if s.Type == "cephfs" {
		return []string{"mon", "allow r", "mds", "allow rwps fsname=" + s.FS, "osd", "allow rw tag cephfs data=" + s.FS}
	}
	var grants []string
	for _, pool := range append([]string{s.Pool, s.DataPool}, formerPools...) {
		if pool != "" && !slices.Contains(grants, poolGrant+pool) {
			grants = append(grants, poolGrant+pool)
		}
	}
	return []string{"mon", "profile rbd", "osd", strings.Join(grants, ", "), "mgr", strings.Join(grants, ", ")}
}

// grantedPools returns the pools of a key whose rights are from storageCaps, and nil for any other key.
func grantedPools(key keyring.Key) (pools []string) {
	for grant := range strings.SplitSeq(key.Caps["osd"], ", ") {
		pool, isOfPool := strings.CutPrefix(grant, poolGrant)
		if !isOfPool || strings.ContainsAny(pool, " ,") {
			return nil
		}
		pools = append(pools, pool)
	}
	return pools
}

func setCaps(s plan.Storage, formerPools []string) client.Command {
	return client.Command{Prefix: "auth caps", Args: client.Args{"entity": storageEntity(s.ID), "caps": storageCaps(s, formerPools)}}
}

// keyCheckInterval is how long a storage's key counts as sound, because the monitors log each question about a key.
const keyCheckInterval = 30 * time.Second

// soundKeys remembers when the key of each storage was last found to be sound.
type soundKeys struct {
	mu sync.Mutex
	at map[plan.Storage]time.Time
}

// observeStorageKeys returns the faults of the keys that the agent has made, by the IDs of their storages.
func (a *Agent) observeStorageKeys(ctx context.Context, storages []plan.Storage) map[string]plan.KeyFault {
	a.soundKeys.mu.Lock()
	defer a.soundKeys.mu.Unlock()
	faults, sound := map[string]plan.KeyFault{}, map[plan.Storage]time.Time{}
	for _, s := range storages {
		if !s.IsLocal() || s.User != storagecfg.OwnUser(s.ID) || s.LacksKey {
			continue
		}
		if at := a.soundKeys.at[s]; time.Since(at) < keyCheckInterval {
			sound[s] = at
		} else if faults[s.ID] = a.checkStorageKey(ctx, s); faults[s.ID] == (plan.KeyFault{}) {
			sound[s] = time.Now()
		}
	}
	a.soundKeys.at = sound
	return faults
}

func (a *Agent) checkStorageKey(ctx context.Context, s plan.Storage) (fault plan.KeyFault) {
	key, err := keyring.Get(ctx, a.ceph, storageEntity(s.ID))
	if errors.Is(err, syscall.ENOENT) {
		return plan.KeyFault{Deleted: true}
	} else if err != nil {
		return plan.KeyFault{Unknown: err.Error()}
	}
	for _, name := range []string{s.KeyFile(), storagecfg.UserKeyring(s.User)} {
		content, err := a.Tree.ReadFile(name)
		if err != nil {
			return plan.KeyFault{Unknown: err.Error()}
		}
		isStaged := key.Pending != "" && strings.Contains(string(content), key.Pending)
		fault.Replaced = fault.Replaced || !isStaged && !strings.Contains(string(content), key.Secret)
	}
	for pair := range slices.Chunk(storageCaps(s, nil), 2) {
		if pair[0] != "mgr" && key.Caps[pair[0]] == "" {
			fault.MissingRight = pair[0] + " '" + pair[1] + "'"
		}
	}
	switch pools := grantedPools(key); {
	case s.Type != "rbd":
	case pools == nil:
		fault.OtherRights = "osd '" + key.Caps["osd"] + "'"
	default:
		fault.LacksPool = !slices.Contains(pools, s.Pool) || s.DataPool != "" && !slices.Contains(pools, s.DataPool)
	}
	return fault
}

// ensureStorageKey creates the key of a storage if it is missing, and saves its copies. The key of a new storage
// gets exactly its rights. That of an existing one keeps its pools, and any rights that the operator has given it.
func (a *Agent) ensureStorageKey(ctx context.Context, s plan.Storage, isNew bool) error {
	key, err := keyring.Get(ctx, a.ceph, storageEntity(s.ID))
	switch pools, isMissing := grantedPools(key), errors.Is(err, syscall.ENOENT); {
	case isMissing || err == nil && isNew: // an earlier storage of the same name may have left the key
		key, err = a.createStorageKey(ctx, s)
	case err == nil && pools != nil:
		err = a.run(ctx, setCaps(s, pools))
	}
	if err != nil {
		return err
	}
	forPlugin := key.String()
	if s.Type == "cephfs" {
		forPlugin = key.Secret + "\n"
	}
	return errors.Join(a.save(s.KeyFile(), forPlugin), a.save(storagecfg.UserKeyring(storagecfg.OwnUser(s.ID)), key.String()))
}

// createStorageKey returns the key of a storage, with the rights that its images need and no others.
func (a *Agent) createStorageKey(ctx context.Context, s plan.Storage) (keyring.Key, error) {
	monitors, err := client.Query[state.MonMap](ctx, a.ceph, "mon dump", nil)
	if err != nil {
		return keyring.Key{}, err
	}
	keyType, err := a.storageKeyType(monitors)
	if err != nil {
		return keyring.Key{}, err
	}
	images, err := a.dataPoolsInUse(ctx, s)
	if err != nil {
		return keyring.Key{}, err
	}
	pools := slices.Sorted(maps.Keys(images))
	key, err := keyring.EnsureOfType(ctx, a.ceph, storageEntity(s.ID), keyType, storageCaps(s, pools)...)
	if err != nil {
		return key, err
	}
	return key, a.run(ctx, setCaps(s, pools))
}
