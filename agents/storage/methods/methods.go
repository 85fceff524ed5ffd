// Package methods defines the API methods for storages and volumes, and checks who may see or delete
// a volume. The node's catalog or its tasks allocate and free volumes.
package methods

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/agents/storage"
	"etcpve/agents/storage/filerestore"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// A domain is the functions of the methods.
type domain struct {
	storage.Catalog

	index *filerestore.Index
}

// Table returns all methods. Without an index, no files are read from VMs' backups.
func Table(c storage.Catalog, index *filerestore.Index) []method.Method {
	d := domain{c, cmp.Or(index, new(filerestore.Index))}
	return method.Table(schema.Keys{
		"storage": id().Must(),
		"volume":  schema.Text().Must().Help("Volume ID, in the form STORAGE:NAME."),
	}, slices.Concat(d.definitions(), d.volumes(), d.arrivals(), d.cloudImages(), d.files(), d.prunes(), d.pulls(), d.keeps(), d.scans(), pluginMethods())...)
}

func id() *schema.Property { return schema.Named("pve-storage-id").Help("Name of the storage.") }

// seers are the privileges of which one lets a caller see a storage.
var seers = []string{"Datastore.Audit", "Datastore.AllocateSpace"}

func (d domain) definitions() []method.Method {
	allocate := method.On("/storage", "Datastore.Allocate")
	kinds := definitions.Storage.TypeNames()
	return []method.Method{
		{At: "GET /storage", Text: "List the configured storages.", Do: d.list, Below: "storage", Columns: "storage type content",
			Keys: schema.Keys{"type": schema.Choice(kinds...).Help("List only storages of this type.")}},
		{At: "POST /storage", Tool: "pvesm add <type> <storage>", Text: "Add a storage to the cluster's configuration.", Do: d.add, Needs: allocate, Keys: definitions.Storage.Sorted(settings(), false).With(schema.Keys{
			"authsupported": schema.Text().Help("Obsolete; no storage type accepts this option."),
			"storage":       id().Must(),
			"type":          schema.Choice(kinds...).Must().Help("Type of the storage."),
		})},
		{At: "GET /storage/{storage}", Text: "Show the configuration of a storage.", Do: d.read, Needs: method.On("/storage/{storage}", "Datastore.Allocate")},
		{At: "PUT /storage/{storage}", Tool: "pvesm set <storage>", Text: "Change the configuration of a storage.", Do: d.set, Needs: allocate, Keys: definitions.Storage.Sorted(changeable(), true).With(schema.Keys{
			"delete": schema.KeysToDelete().Long(4096),
			"digest": schema.Digest(64),
			"type":   schema.Choice(kinds...).Help("Type of the storage. It cannot be changed."),
		})},
		{At: "DELETE /storage/{storage}", Tool: "pvesm remove <storage>", Text: "Remove a storage from the cluster's configuration. Its volumes are not deleted.", Do: d.remove, Needs: allocate,
			Keys: schema.Keys{"digest": schema.Digest(64)}},
	}
}

// volumes are the methods about storages as one node sees them: it is asked.
func (d domain) volumes() []method.Method {
	const one = " /nodes/{node}/storage/{storage}"
	see := method.OneOn("/storage/{storage}", seers...)
	named := schema.Keys{"storage": id().Help("Name of the storage. It is only needed if the volume is given without STORAGE: in front.")}
	return []method.Method{
		{At: "GET /nodes/{node}/storage", Tool: "pvesm status", Text: "List the storages of a node with their status and space usage.", OnNode: true, Do: d.statuses, Below: "storage",
			Keys: schema.Keys{
				"content": schema.Named("pve-storage-content-list").Help("List only storages that support these content types."),
				"enabled": schema.Bool().Else(0).Help("List only enabled storages."),
				"format":  schema.Bool().Else(0).Help("Include the image formats that each storage supports."),
				"storage": id().Help("List only this storage."),
				"target":  method.Node().Help("List only storages that are also available on this target node."),
			}},
		{At: "GET" + one, Text: "List the API paths for a storage.", Below: "subdir", Needs: see},
		{At: "GET" + one + "/status", Text: "Show the status and space usage of a storage.", OnNode: true, Do: d.status, Needs: see},
		{At: "GET" + one + "/content", Tool: "pvesm list <storage>", Text: "List the volumes of a storage.", OnNode: true, Do: d.content, Needs: see, Below: "volid",
			Keys: schema.Keys{
				"content": schema.Named("pve-storage-content").Help("List only volumes of this content type."),
				"vmid":    method.VMID().Help("List only the volumes of the guest with this VMID."),
			}},
		{At: "POST" + one + "/content", Tool: "pvesm alloc <storage> <vmid> <filename> <size>", Text: "Allocate a new disk image on a storage.", OnNode: true, Do: d.alloc, Authorize: d.mayAllocFor,
			Needs: method.On("/storage/{storage}", "Datastore.AllocateSpace"), Keys: schema.Keys{
				"vmid":     method.VMID().Must().Help("VMID of the guest that owns the new volume."),
				"filename": schema.Text().Must().Help("Name of the new volume. Give an empty string ('') to use the next free name."),
				"size":     schema.Matching(`\d+[MG]?`).Must().Help("Size in KiB, or with the suffix M for MiB or G for GiB."),
				"format":   schema.Choice("raw", "qcow2", "subvol", "vmdk").Needs("size").Help("Format of the disk image."),
			}},
		{At: "GET" + one + "/content/{volume...}", Text: "Show the path, size and format of a volume.", OnNode: true, Do: d.volume, Keys: named},
		{At: "POST" + one + "/content/{volume...}", Text: "Copy a disk image. A raw image can be copied while its VM runs.", OnNode: true, For: method.Root, Do: d.copy, Keys: named.With(schema.Keys{
			keyTarget:     schema.Text().Must().Help("Volume ID of the copy, which must not exist."),
			keyTargetNode: method.Node().Help("The node to copy the volume to; by default, this node."),
		})},
		{At: "PUT" + one + "/content/{volume...}", Text: "Change the notes or the protection of a backup.", OnNode: true, Do: d.annotate, Keys: named.With(schema.Keys{
			"notes":     schema.Text().Help("Notes for the backup. They may have several lines."),
			"protected": schema.Bool().Help("Protect the backup from deletion and pruning."),
		})},
		{At: "GET /etcpve/nodes/{node}/storage/{storage}/removal", Text: "Show why deleting a volume would be refused, and how long the trash would keep it.", OnNode: true, Do: d.previewFree,
			Needs: method.On("/storage/{storage}", "Datastore.Allocate"), Keys: schema.Keys{"volume": schema.Text().Must().Help("Volume ID, in the form STORAGE:NAME.")}},
		{At: "DELETE" + one + "/content/{volume...}", Tool: "pvesm free <volume>", Text: "Delete a volume.", OnNode: true, Do: d.free, Keys: named.With(schema.Keys{
			"delay": schema.Integer().Min(1).Max(30).Help("Seconds to wait for the task to finish before returning its ID. The command-line tool always waits until the end."),
		})},
	}
}

// changeable are the keys of storage.cfg that some type lets change.
func changeable() schema.Keys {
	keys := settings()
	maps.DeleteFunc(keys, func(key string, _ *schema.Property) bool {
		for _, kind := range definitions.Storage.Types {
			if option, takes := kind.Options[key]; takes && !bool(option.Fixed) {
				return false
			}
		}
		return true
	})
	return keys
}

// settings are the keys of storage.cfg.
func settings() schema.Keys {
	keys := maps.Clone(definitions.Storage.Base)
	for _, kind := range definitions.Storage.Types {
		maps.Copy(keys, kind.Properties)
	}
	for key, rule := range keys {
		rule := *rule
		rule.Optional = true
		keys[key] = &rule
	}
	return keys
}

// config returns a storage, and the digest of the file that defines it.
func (d domain) config(id string) (*storage.Config, string, error) {
	all, digest, err := d.configs()
	if err != nil {
		return nil, "", err
	}
	i := slices.IndexFunc(all, func(s *storage.Config) bool { return s.ID == id })
	if i < 0 {
		return nil, "", fmt.Errorf("storage '%s' does not exist", id)
	}
	return all[i], digest, nil
}

// configs returns all storages, and the digest of the file that defines them.
func (d domain) configs() ([]*storage.Config, string, error) {
	text, err := d.Tree.ReadFile(storage.File)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, "", err
	}
	all, _ := storage.ParseConfigs(string(text))
	return all, layout.Digest(text), nil
}

// defined answers with what somebody has defined.
func (d domain) defined(c *method.Call) (any, error) {
	s, _, err := d.config(c.Values["storage"])
	if err != nil {
		return nil, err
	}
	r := method.Record{"storage": s.ID, "type": s.Type}
	if s.Value("encryption-key") == "" || c.Values["encryption-key"] == "" {
		return r, nil
	}
	config := method.Record{"encryption-key": s.Value("encryption-key")}
	r["config"] = config
	// Whoever has a key generated could have supplied it too. For all but root, this is the only chance to save it.
	if file, ok := secretOf(s.Type, "encryption-key"); ok && c.Values["encryption-key"] == "autogen" && !c.Shell() {
		config["generated-key"], err = d.Tree.Text(file.filePath(s.ID))
	}
	return r, err
}

// describe is a storage as it is defined.
func describe(s *storage.Config, digest string) method.Record {
	r := method.Record{}
	for key, value := range s.Values {
		rule, _ := definitions.Storage.Property(s.Type, key)
		r[key] = method.Typed(rule, value)
	}
	r["storage"], r["type"], r["digest"], r["content"] = s.ID, s.Type, digest, strings.Join(s.Content(), ",")
	r.Put("path", s.Path())
	return r
}

func (d domain) list(_ context.Context, c *method.Call) (any, error) {
	configs, digest, err := d.configs()
	all := []method.Record{}
	for _, s := range configs {
		if kind := c.Values["type"]; (kind == "" || kind == s.Type) && c.Can("/storage/"+s.ID, seers...) {
			all = append(all, describe(s, digest))
		}
	}
	return all, err
}

func (d domain) read(_ context.Context, c *method.Call) (any, error) {
	s, digest, err := d.config(c.Values["storage"])
	if err != nil {
		return nil, err
	}
	return describe(s, digest), nil
}
