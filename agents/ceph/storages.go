package ceph

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	"etcpve/agents/ceph/daemon"
	"etcpve/agents/ceph/keyring"
	"etcpve/agents/ceph/plan"
	"etcpve/agents/ceph/state"
	"etcpve/agents/ceph/storagecfg"
	"etcpve/cfs/format"
	"etcpve/cfs/format/rules/refs"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
)

const storageFile = "storage.cfg"

// initialSettings returns the lines of a new storage, other than fuse. Those with an empty value are left out.
func initialSettings(s plan.Storage) [][2]string {
	if s.Type == "cephfs" {
		return [][2]string{{"content", "backup,iso,vztmpl"}, {"fs-name", s.FS}, {"username", storagecfg.OwnUser(s.ID)}}
	}
	return [][2]string{{"content", "images,rootdir"}, {"pool", s.Pool}, {"data-pool", s.DataPool}, {"username", storagecfg.OwnUser(s.ID)}}
}

// addStorage adds a storage once it can be used, after its key.
func (a *Agent) addStorage(ctx context.Context, action plan.Action) error {
	s, settings := action.Storage, initialSettings(action.Storage)
	c, err := state.Read(ctx, a.ceph)
	if err != nil {
		return err
	}
	if s.Type == "rbd" {
		pool, _ := c.OSDMap.Pool(s.Pool)
		if err := a.requireActive(ctx, c, pool); err != nil {
			return err
		}
	} else if !a.kernelHasCephFS(ctx) {
		settings = append(settings, [2]string{"fuse", "1"})
	}
	isShared, err := a.sharesKey(s)
	if err != nil {
		return err
	}
	if err := a.ensureStorageKey(ctx, s, !isShared); err != nil {
		return err
	}
	if err := a.addStorageSection(ctx, s, settings); err != nil {
		return err
	}
	return a.runCommands(ctx, action)
}

// repairStorageKey gives an existing storage a key that works.
func (a *Agent) repairStorageKey(ctx context.Context, action plan.Action) error {
	if err := a.ensureStorageKey(ctx, action.Storage, false); err != nil {
		return err
	}
	return a.runCommands(ctx, action)
}

// setDataPool changes where a storage keeps the data of new images, after its key has got the right to that pool.
func (a *Agent) setDataPool(ctx context.Context, action plan.Action) error {
	s := action.Storage
	if err := a.runCommands(ctx, action); err != nil {
		return err
	}
	if s.User == storagecfg.OwnUser(s.ID) {
		if err := a.ensureStorageKey(ctx, s, false); err != nil {
			return err
		}
	}
	return a.setInStorage(ctx, s.ID, "data-pool", s.DataPool)
}

// setInStorage changes a line of a storage. An empty value deletes it.
func (a *Agent) setInStorage(ctx context.Context, id, key, value string) error {
	return a.Tree.Edit(ctx, storageFile, func(content string) (string, error) {
		d := section.ParseDocument(content, "")
		err := d.Set(id, key, strings.Fields(value)...)
		return d.String(), err
	})
}

// sharesKey reports whether another storage logs in with the key of one, as a copy of its section does.
func (a *Agent) sharesKey(s plan.Storage) (bool, error) {
	storages, err := storagecfg.Read(view.Of(a.Tree))
	return slices.ContainsFunc(storages, func(other plan.Storage) bool { return other.ID != s.ID && other.User == storagecfg.OwnUser(s.ID) }), err
}

func (a *Agent) addStorageSection(ctx context.Context, s plan.Storage, settings [][2]string) error {
	return a.Tree.Edit(ctx, storageFile, func(content string) (string, error) {
		d := section.ParseDocument(content, "")
		if _, exists := d.Section(s.ID); exists {
			return content, nil
		}
		err := d.Add(s.Type, s.ID)
		for _, setting := range settings {
			if err == nil && setting[1] != "" {
				err = d.Set(s.ID, setting[0], setting[1])
			}
		}
		return d.String(), err
	})
}

// followRename puts the new name of a pool into its storages, and into the rights of their own keys.
func (a *Agent) followRename(ctx context.Context, action plan.Action) error {
	storages, err := storagecfg.Read(view.Of(a.Tree))
	if err != nil {
		return err
	}
	for _, s := range storages {
		if !s.IsLocal() || s.Type != "rbd" {
			continue
		}
		key := ""
		if s.Pool == action.FormerName {
			s.Pool, key = action.Pool.Name, "pool"
		} else if s.DataPool == action.FormerName {
			s.DataPool, key = action.Pool.Name, "data-pool"
		}
		if s.User == storagecfg.OwnUser(s.ID) {
			err = a.renameInCaps(ctx, s, action.FormerName, action.Pool.Name)
		}
		if err == nil && key != "" {
			err = a.setInStorage(ctx, s.ID, key, action.Pool.Name)
		}
		if err != nil {
			return err
		}
	}
	return a.runCommands(ctx, action)
}

// renameInCaps renames a pool in the rights of a storage's key. It may be the data pool of older images only.
func (a *Agent) renameInCaps(ctx context.Context, s plan.Storage, formerName, name string) error {
	key, err := keyring.Get(ctx, a.ceph, storageEntity(s.ID))
	if errors.Is(err, syscall.ENOENT) { // its section makes a new one
		return nil
	}
	pools := grantedPools(key)
	at := slices.Index(pools, formerName)
	if err != nil || at < 0 {
		return err
	}
	pools[at] = name
	return a.run(ctx, setCaps(s, pools))
}

func (a *Agent) kernelHasCephFS(ctx context.Context) bool {
	if loaded, _ := os.ReadFile("/proc/filesystems"); strings.Contains(string(loaded), "\tceph\n") {
		return true
	}
	_, err := a.Machine.Exec(ctx, "modprobe", "--dry-run", "ceph")
	return err == nil
}

// removeStorage removes a storage, and its key unless another storage has it too.
// That of a file system goes first, and stays while a guest has a volume there.
// That of a pool goes after the pool, when no volume is left to protect.
func (a *Agent) removeStorage(ctx context.Context, action plan.Action) error {
	s := action.Storage
	if s.Type == "cephfs" {
		if err := a.requireNoVolumes(s.ID); err != nil {
			return err
		}
	}
	err := a.Tree.Edit(ctx, storageFile, func(content string) (string, error) {
		d := section.ParseDocument(content, "")
		d.RemoveAll(func(sec section.Section) bool { return sec.ID == s.ID })
		return d.String(), nil
	})
	if err != nil {
		return err
	}
	if isShared, err := a.sharesKey(s); isShared || err != nil {
		return errors.Join(err, os.RemoveAll(a.Tree.Path(s.KeyFile())))
	}
	clients := storagecfg.UserKeyring(storagecfg.OwnUser(s.ID))
	return errors.Join(keyring.Delete(ctx, a.ceph, storageEntity(s.ID)), os.RemoveAll(a.Tree.Path(s.KeyFile())), os.RemoveAll(a.Tree.Path(clients)))
}

// withdrawStorage removes a storage whose line is gone. If a file still names it, or somebody has
// edited it, it stays for good, and the action's commands record that.
func (a *Agent) withdrawStorage(ctx context.Context, action plan.Action) error {
	id := action.Storage.ID
	references, errReferences := refs.To(view.Of(a.Tree), format.Object{Kind: format.Storage, ID: id})
	storages, errStorages := view.Of(a.Tree).Storages()
	if err := errors.Join(errReferences, errStorages); err != nil {
		return err
	}
	if sec, _ := storages.Section(id); len(references) > 0 || a.requireNoVolumes(id) != nil || isEdited(sec, action.Storage) {
		return a.runCommands(ctx, action)
	}
	return a.removeStorage(ctx, action)
}

// isEdited reports whether the section of a storage has a setting that would not return with a new one.
func isEdited(sec section.Section, s plan.Storage) bool {
	return slices.ContainsFunc(sec.Entries, func(e section.Entry) bool {
		line := [2]string{e.Key, strings.Join(daemon.SplitList(e.Value), ",")}
		return !slices.Contains(initialSettings(s), line) && !slices.Contains([]string{"fuse", "data-pool", "disable"}, e.Key)
	})
}

func (a *Agent) requireNoVolumes(storage string) error {
	references, err := refs.ToKind(view.Of(a.Tree), format.Volume)
	for _, r := range references {
		if strings.HasPrefix(r.To.ID, storage+":") {
			return fmt.Errorf("%s uses the volume %s", r.File, r.To.ID)
		}
	}
	return err
}
