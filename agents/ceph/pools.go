package ceph

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/plan"
	"etcpve/agents/ceph/state"
	"etcpve/agents/ceph/storagecfg"
	"etcpve/cfs/format/cephconf"
	"etcpve/cfs/format/view"
)

// bookkeeping are the objects that RBD leaves in a pool without images.
var bookkeeping = []string{"rbd_children", "rbd_directory", "rbd_info", "rbd_mirroring", "rbd_namespace", "rbd_task", "rbd_trash", "rbd_trash_purge_schedule", "rbd_mirror_snapshot_schedule"}

// maxListed is the number of objects above which a pool is not listed to find out that it is not empty.
const maxListed = 1000

// destroyPool deletes a pool that has the number named in its section and holds nothing.
func (a *Agent) destroyPool(ctx context.Context, action plan.Action) error {
	s := action.Pool
	return a.guard.Step(ctx, func(ctx context.Context, c *state.Cluster) error {
		pool, exists := c.OSDMap.Pool(s.Name)
		if now, _ := a.config().Pool(s.Name); !exists || pool.Number != now.Destroy {
			return errEdited
		}
		for _, fs := range c.FSMap.FileSystems {
			if slices.Contains(fs.Pools(), pool.Number) {
				return fmt.Errorf("the file system %s uses the pool", fs.Map.Name)
			}
		}
		if err := a.requireUnused(s.Name); err != nil {
			return err
		}
		if err := a.requireEmpty(ctx, c, pool); err != nil {
			return err
		}
		if err := a.requireNoImageData(ctx, c, s.Name); err != nil {
			return err
		}
		if err := a.run(ctx, plan.DeletePool(s.Name)...); err != nil {
			return err
		}
		if profile := plan.ErasureProfile(s.Name); pool.ErasureProfile == profile {
			// Ceph refuses these if another pool uses them, and then they must stay.
			_ = a.run(ctx, client.Command{Prefix: "osd crush rule rm", Args: client.Args{"name": c.Crush.RuleName(pool.Rule)}},
				client.Command{Prefix: "osd erasure-code-profile rm", Args: client.Args{"name": profile}})
		}
		return nil
	})
}

// requireUnused refuses a pool on whose storages a guest has a volume.
func (a *Agent) requireUnused(pool string) error {
	storages, err := storagecfg.Read(view.Of(a.Tree))
	for _, s := range storages {
		if err == nil && !s.External && (s.Pool == pool || s.DataPool == pool) {
			err = a.requireNoVolumes(s.ID)
		}
	}
	return err
}

func (a *Agent) requireEmpty(ctx context.Context, c *state.Cluster, pool state.Pool) error {
	if err := a.requireActive(ctx, c, pool); err != nil { // the listing would hang
		return fmt.Errorf("%w, so it is not known whether the pool is empty; 'pveceph pool destroy %s --force 1' deletes it with any data", err, pool.Name)
	}
	type usage struct {
		ID    int
		Stats struct{ Objects int }
	}
	df, err := client.Query[struct{ Pools []usage }](ctx, a.ceph, "df", nil)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(df.Pools, func(u usage) bool { return u.ID == pool.Number }); i >= 0 && df.Pools[i].Stats.Objects > maxListed {
		return fmt.Errorf("the pool is not empty: it has %d objects", df.Pools[i].Stats.Objects)
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	listing, err := a.Machine.Exec(ctx, "rados", "--conf", a.Machine.Conf, "--keyring", a.Tree.Path(cephconf.AdminKeyring), "--pool", pool.Name, "--all", "ls")
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(listing)) {
		_, object, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t") // after the namespace
		if !slices.Contains(bookkeeping, object) {
			return fmt.Errorf("the pool is not empty: it has the object %s", object)
		}
	}
	return nil
}

// requireActive waits for the placement groups of a pool.
func (a *Agent) requireActive(ctx context.Context, c *state.Cluster, pool state.Pool) error {
	groups, err := c.Groups(ctx, a.ceph)
	if err != nil {
		return err
	}
	return state.RequireActive(slices.DeleteFunc(groups, func(g state.Group) bool { return !g.IsInPool(pool.Number) }), c.OSDMap)
}

// destroyFS removes a file system that nobody has mounted. Its pools stay, marked as its former ones.
func (a *Agent) destroyFS(ctx context.Context, action plan.Action) error {
	name := action.FS.Name
	return a.guard.Step(ctx, func(ctx context.Context, c *state.Cluster) error {
		fs, exists := c.FileSystem(name)
		if now, _ := a.config().FS(name); !exists || fs.ID != now.Destroy {
			return errEdited
		}
		if fs.IsActive() {
			if err := a.guard.RequireNoClients(ctx, c, name); err != nil {
				return err
			}
		}
		commands := slices.Clone(action.Commands)
		for _, pool := range fs.Pools() {
			commands = append(commands, state.Claim(plan.FormerPoolClaim(pool), strconv.Itoa(fs.ID)))
		}
		return a.run(ctx, append(commands, client.Command{Prefix: "fs fail", Args: client.Args{"fs_name": name, "yes_i_really_mean_it": true}},
			client.Command{Prefix: "fs rm", Args: client.Args{"fs_name": name, "yes_i_really_mean_it": true}})...)
	})
}
