package methods

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"etcpve/agents/ceph/state"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/schema"
)

func (d domain) fsRows() []method.Method {
	const at = onNode + "/fs"
	return []method.Method{
		{At: "GET" + at, Text: "List the Ceph file systems.", OnNode: true, Needs: mayRead, Below: "name", Do: d.listFileSystems},
		{At: "POST" + at + "/{name}", Tool: "pveceph fs create", Text: "Create a CephFS with its two pools. It needs a standby metadata server.", OnNode: true, Needs: mayModify, Do: d.createFileSystem, Keys: schema.Keys{
			"name":        schema.Matching(poolName).Else("cephfs").Help("The name of the file system."),
			"pg_num":      schema.Integer().Min(8).Max(32768).Else(128).Help("The number of placement groups of the data pool. The metadata pool gets a quarter, at least 8."),
			"add-storage": schema.Bool().Else(0).Help("Also add a storage of the same name."),
		}},
		{At: "DELETE" + at + "/{name}", Tool: "pveceph fs destroy <name>", Text: "Remove a CephFS. Its storages must be disabled first.", OnNode: true, Needs: mayModify, Do: d.destroyFileSystem, Keys: schema.Keys{
			"name":            schema.Text().Must().Help("The name of the file system."),
			"remove-pools":    schema.Bool().Else(0).Help("Also delete the pools of the file system, with all files."),
			"remove-storages": schema.Bool().Else(0).Help("Also remove the storages that use the file system."),
		}},
	}
}

func (d domain) listFileSystems(ctx context.Context, _ *method.Call) (any, error) {
	all := []method.Record{}
	err := d.ask(ctx, query{"fs ls", nil, &all})
	for _, r := range all {
		if pools, _ := r["data_pools"].([]any); len(pools) > 0 {
			r["data_pool"] = pools[0]
		}
	}
	return all, err
}

func (d domain) createFileSystem(ctx context.Context, c *method.Call) (any, error) {
	var ceph state.Cluster
	if err := d.ask(ctx, query{"fs dump", nil, &ceph.FSMap}); err != nil {
		return nil, err
	}
	name, set := cmp.Or(c.Values["name"], "cephfs"), map[string]string{"pg_num": cmp.Or(c.Values["pg_num"], "128")}
	return d.saveAndFollow(ctx, c, "cephfscreate", name, edit{}, func(config *cephcluster.Config) (_ []change, err error) {
		_, inCeph := ceph.FileSystem(name)
		if _, inFile := config.FS(name); inCeph || inFile {
			return nil, fmt.Errorf("ceph fs '%s' already exists", name)
		}
		if len(ceph.FSMap.Standbys) == 0 {
			return nil, errors.New("no standby Metadata Server (MDS) found; run 'pveceph mds create'")
		}
		if c.Bool("add-storage") {
			set["storage"], err = "1", d.requireNewStorage(c, name)
		}
		return []change{{Type: cephcluster.TypeFS, Name: name, Set: set, Creates: true}}, err
	})
}

// storagesOfFileSystem returns the storages of a file system, and refuses if one of them is enabled.
func (d domain) storagesOfFileSystem(ceph *state.Cluster, fs state.FileSystem) ([]string, error) {
	// A storage that names no file system uses the oldest.
	oldest := slices.MinFunc(ceph.FSMap.FileSystems, func(a, b state.FileSystem) int { return a.ID - b.ID })
	ids, e1 := d.storagesOn("cephfs", "fs-name", fs.Map.Name, oldest.Map.Name)
	all, e2 := d.view().Storages()
	if err := cmp.Or(e1, e2); err != nil {
		return nil, err
	}
	for _, id := range ids {
		if s, _ := all.Section(id); !s.IsTrue("disable") {
			return nil, fmt.Errorf("storage '%s' is not disabled; run 'pvesm set %[1]s --disable 1' first", id)
		}
	}
	return ids, nil
}

func (d domain) destroyFileSystem(ctx context.Context, c *method.Call) (any, error) {
	var ceph state.Cluster
	if err := d.ask(ctx, query{"fs dump", nil, &ceph.FSMap}); err != nil {
		return nil, err
	}
	name := c.Values["name"]
	fs, exists := ceph.FileSystem(name)
	if !exists {
		return nil, fmt.Errorf("no such cephfs '%s'", name)
	}
	storages, err := d.storagesOfFileSystem(&ceph, fs)
	if err != nil {
		return nil, err
	}
	e, set := edit{}, map[string]string{"destroy": strconv.Itoa(fs.ID), "destroy-pools": ""}
	if c.Bool("remove-pools") {
		set["destroy-pools"] = "1"
	}
	if c.Bool("remove-storages") {
		e.Storages = storages
	} else {
		set["storage"] = "" // the agent would remove it
	}
	return d.saveAndFollow(ctx, c, "cephdestroyfs", name, e, func(*cephcluster.Config) ([]change, error) {
		return []change{{Type: cephcluster.TypeFS, Name: name, Set: set, Destroys: true}}, mayAllocate(c, e.Storages...)
	})
}
