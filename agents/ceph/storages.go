package ceph

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/keyring"
	"etcpve/agents/ceph/plan"
	"etcpve/agents/ceph/state"
	"etcpve/cfs/format"
	"etcpve/cfs/format/refs"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/draft"
)

const storageFile = "storage.cfg"

// storageUser returns the Ceph user that the agent creates for a storage.
func storageUser(id string) string { return "storage-" + id }

// keyFiles returns where the key of a storage is kept: where the storage's plugin looks for it,
// and where ceph.conf tells QEMU and the other clients to look.
func keyFiles(s plan.Storage) (plugin, clients string) {
	plugin = "priv/ceph/" + s.ID + ".keyring"
	if s.Type == "cephfs" {
		plugin = "priv/ceph/" + s.ID + ".secret"
	}
	return plugin, "priv/ceph.client." + storageUser(s.ID) + ".keyring"
}

func readStorages(v *view.View) (all []plan.Storage, err error) {
	document, err := v.Storages()
	if err != nil {
		return nil, err
	}
	for _, sec := range document.Sections {
		value := func(key string) string { text, _ := sec.Get(key); return text }
		s := plan.Storage{ID: sec.ID, Type: sec.Type, External: value("monhost") != "", Disabled: sec.IsTrue("disable"), DataPool: value("data-pool"), FS: value("fs-name")}
		if s.Type == "rbd" {
			s.Pool = cmp.Or(value("pool"), "rbd")
		}
		if value("username") == storageUser(s.ID) {
			plugin, clients := keyFiles(s)
			hasPlugin, errPlugin := v.Exists(plugin)
			hasClients, errClients := v.Exists(clients)
			s.LacksKey, err = !hasPlugin || !hasClients, errors.Join(err, errPlugin, errClients)
		}
		all = append(all, s)
	}
	return all, err
}

// storageCaps are the rights of a storage's key, which reach only its own pools.
func storageCaps(s plan.Storage) []string {
	if s.Type == "cephfs" {
		return []string{"mon", "allow r", "mds", "allow rwps fsname=" + s.FS, "osd", "allow rw tag cephfs data=" + s.FS}
	}
	pools := "profile rbd pool=" + s.Pool
	if s.DataPool != "" {
		pools += ", profile rbd pool=" + s.DataPool
	}
	return []string{"mon", "profile rbd", "osd", pools, "mgr", pools}
}

// addStorage adds a storage once it can be used, after its key.
func (a *Agent) addStorage(ctx context.Context, action plan.Action) error {
	s, entity := action.Storage, "client."+storageUser(action.Storage.ID)
	settings := [][2]string{{"content", "backup,iso,vztmpl"}, {"fs-name", s.FS}, {"username", storageUser(s.ID)}}
	c, err := state.Read(ctx, a.ceph)
	if err != nil {
		return err
	}
	if s.Type == "rbd" {
		pool, _ := c.OSDMap.Pool(s.Pool)
		if err := a.requireActive(ctx, c, pool); err != nil {
			return err
		}
		settings = [][2]string{{"content", "images,rootdir"}, {"pool", s.Pool}, {"data-pool", s.DataPool}, {"username", storageUser(s.ID)}}
	} else if !a.kernelHasCephFS(ctx) {
		settings = append(settings, [2]string{"fuse", "1"})
	}
	keyType, err := a.storageKeyType(c.MonMap)
	if err != nil {
		return err
	}
	key, err := keyring.EnsureOfType(ctx, a.ceph, entity, keyType, storageCaps(s)...)
	if err != nil {
		return err
	}
	// An earlier storage of the same name may have left the key with other rights.
	if err := a.run(ctx, client.Command{Prefix: "auth caps", Args: client.Args{"entity": entity, "caps": storageCaps(s)}}); err != nil {
		return err
	}
	plugin, clients := keyFiles(s)
	forPlugin := key.String()
	if s.Type == "cephfs" {
		forPlugin = key.Secret + "\n"
	}
	if err := errors.Join(a.save(plugin, forPlugin), a.save(clients, key.String())); err != nil {
		return err
	}
	return draft.Edit(ctx, a.path(storageFile), 0o640, func(content string) (string, error) {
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

func (a *Agent) kernelHasCephFS(ctx context.Context) bool {
	if loaded, _ := os.ReadFile("/proc/filesystems"); strings.Contains(string(loaded), "\tceph\n") {
		return true
	}
	_, err := a.Machine.Exec(ctx, "modprobe", "--dry-run", "ceph")
	return err == nil
}

// removeStorage removes a storage and its key. That of a file system goes first, and stays while a guest
// has a volume there. That of a pool goes after the pool, when no volume is left to protect.
func (a *Agent) removeStorage(ctx context.Context, action plan.Action) error {
	s := action.Storage
	if s.Type == "cephfs" {
		if err := a.requireNoVolumes(s.ID); err != nil {
			return err
		}
	}
	err := draft.Edit(ctx, a.path(storageFile), 0o640, func(content string) (string, error) {
		d := section.ParseDocument(content, "")
		d.RemoveAll(func(sec section.Section) bool { return sec.ID == s.ID })
		return d.String(), nil
	})
	if err != nil {
		return err
	}
	plugin, clients := keyFiles(s)
	return errors.Join(keyring.Delete(ctx, a.ceph, "client."+storageUser(s.ID)), os.RemoveAll(a.path(plugin)), os.RemoveAll(a.path(clients)))
}

func (a *Agent) requireNoVolumes(storage string) error {
	references, err := refs.ToKind(view.Dir(a.Tree), format.Volume)
	for _, r := range references {
		if strings.HasPrefix(r.To.ID, storage+":") {
			return fmt.Errorf("%s uses the volume %s", r.File, r.To.ID)
		}
	}
	return err
}
