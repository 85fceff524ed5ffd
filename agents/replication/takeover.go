package replication

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/replica"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
)

// takeOver makes this node's volumes the live ones of a guest whose file was moved here without a
// migration. It may be repeated: the guest cannot start before the last step.
func (k *keeper) takeOver(ctx context.Context) error {
	if err := k.settle(ctx); err != nil {
		return err
	}
	v := view.Dir(k.node.Tree)
	r, e1 := replica.Read(v, k.guest.VMID)
	c, e2 := k.guest.Load(ctx, k.guest.VMID)
	storages, e3 := v.Storages()
	running, e4 := k.guest.Guest.Running(ctx, k.guest.VMID)
	if err := errors.Join(e1, e2, e3, e4); err != nil || r.IsLiveOn(k.node.Name) || r.IsStandby() {
		return err
	}
	own := r.Copies[k.node.Name]
	if running || !own.IsComplete() || len(localDisks(c, storages)) == 0 {
		return k.adopt(ctx, c, storages, running)
	}
	for _, d := range own.Disks {
		if err := mustExist(ctx, k.guest.Catalog, d.Volume); err != nil {
			return fmt.Errorf("the copy is damaged: %w", err)
		}
	}
	if err := k.revert(ctx, own); err != nil {
		return err
	}
	if err := k.recordDivergence(ctx, c, storages); err != nil {
		return err
	}
	t := replica.Takeover{From: r.Node, To: k.node.Name, Time: time.Now().Unix(), CopyTime: own.Time}
	err := k.guest.Edit(ctx, k.guest.VMID, func(c *guest.Config) error {
		t.Removed = useCopy(c, own, storages)
		return nil
	})
	if err != nil {
		return err
	}
	if activate := k.node.Kinds[k.guest.Kind].Activate; activate != nil {
		for _, d := range own.Disks {
			_ = activate(ctx, k.guest, d.Volume) // the start reports a volume that cannot be used
		}
	}
	return k.finishTakeover(ctx, own, t)
}

// checkOwner refuses if the guest has moved on.
func (k *keeper) checkOwner() error {
	g, found, err := ownerOf(view.Dir(k.node.Tree), k.guest.VMID)
	if err == nil && (!found || g.Node != k.node.Name) {
		err = fmt.Errorf("%s is no longer on this node", k.guest.Name())
	}
	return err
}

// localDisks returns the volumes of a configuration that only its node has, by key.
func localDisks(c *guest.Config, storages *section.Document) map[string]replica.Disk {
	disks := map[string]replica.Disk{}
	for _, v := range drivesOf(c, c.Main) {
		if isLocal(v, storages) {
			disks[v.Key] = replica.Disk{Volume: v.Volume, Line: c.Main.Get(v.Key)}
		}
	}
	return disks
}

// recordDivergence notes the volumes of the old node while the configuration still names them.
func (k *keeper) recordDivergence(ctx context.Context, c *guest.Config, storages *section.Document) error {
	_, err := replica.Update(ctx, k.node.Tree, k.guest.VMID, func(r *replica.Record) error {
		if old := r.Copies[r.Node]; r.Node != "" && !old.IsComplete() {
			r.Copies[r.Node] = replica.Copy{Job: r.Copies[k.node.Name].Job, Time: time.Now().Unix(), Diverged: true, Disks: localDisks(c, storages), Obsolete: old.Obsolete}
		}
		return k.checkOwner()
	})
	return err
}

// useCopy makes a configuration name the volumes of a copy, and returns what it had to remove.
func useCopy(c *guest.Config, own replica.Copy, storages *section.Document) (removed []string) {
	for _, v := range drivesOf(c, c.Main) {
		if _, copied := own.Disks[v.Key]; isLocal(v, storages) && !copied {
			c.Main.Delete(v.Key)
			removed = append(removed, fmt.Sprintf("%s (%s)", v.Key, v.Volume))
		}
	}
	for _, v := range drivesOf(c, c.Pending) {
		if isLocal(v, storages) {
			c.Pending.Delete(v.Key)
			removed = append(removed, fmt.Sprintf("pending %s (%s)", v.Key, v.Volume))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(own.Disks)) {
		now, err := guest.ParseVolume(c.Kind, key, c.Main.Get(key))
		if _, _, onStorage := now.Storage(); err == nil && onStorage && !now.IsCDROM() && !holding.IsLocal(now.Volume, storages) {
			_ = guestkit.AddUnused(c.Main, own.Disks[key].Volume) // the disk has moved to a shared storage, which has newer data
			continue
		}
		c.Main.Set(key, own.Disks[key].Line)
	}
	for _, name := range lostSnapshots(c, storages, func(volume, name string) bool {
		return int64(c.Snapshots[name].Int(c.Kind, "snaptime")) <= own.Time && slices.ContainsFunc(slices.Collect(maps.Values(own.Disks)), func(d replica.Disk) bool {
			return d.Source == volume && d.Volume == volume && slices.Contains(d.Snapshots, name)
		})
	}) {
		removeSnapshot(c, name)
		removed = append(removed, "snapshot "+name)
	}
	if state := c.Main.Get("vmstate"); holding.IsLocal(state, storages) {
		for _, key := range []string{"vmstate", "runningmachine", "runningcpu", "lock"} {
			c.Main.Delete(key)
		}
		removed = append(removed, fmt.Sprintf("vmstate (%s)", state))
	}
	return removed
}

func removeSnapshot(c *guest.Config, name string) {
	parent := c.Snapshots[name].Get("parent")
	delete(c.Snapshots, name)
	for _, s := range append(slices.Collect(maps.Values(c.Snapshots)), c.Main) {
		if s.Get("parent") == name && parent == "" {
			s.Delete("parent")
		} else if s.Get("parent") == name {
			s.Set("parent", parent)
		}
	}
}

func (k *keeper) finishTakeover(ctx context.Context, own replica.Copy, t replica.Takeover) error {
	live := map[string]bool{}
	for _, d := range own.Disks {
		live[d.Volume] = true
	}
	_, err := replica.Update(ctx, k.node.Tree, k.guest.VMID, func(r *replica.Record) error {
		r.Node, r.Departure, r.Takeover, r.Copies[k.node.Name] = k.node.Name, nil, &t, r.Copies[k.node.Name].Abandoned(live)
		return k.checkOwner()
	})
	if err != nil {
		return err
	}
	text := fmt.Sprintf("%s: %s.\n\nWhat the guest wrote after that is missing. It stays on node %s, and 'pvesr copies' lists the volumes once that node is back.\n", k.guest.Name(), t, t.From)
	if len(t.Removed) > 0 {
		text += "\nRemoved from the configuration, because the copy lacks it: " + strings.Join(t.Removed, ", ") + "\n"
	}
	k.node.notify(ctx, "warning", own.Job, fmt.Sprintf("%s was recovered from a replicated copy", k.guest.Name()), text)
	return nil
}

// adopt is for a guest that needs no copy here: it already runs, or its volumes have come in another
// way, such as from a backup. The volumes of an incomplete copy are deleted first, so that they
// cannot be taken for those.
func (k *keeper) adopt(ctx context.Context, c *guest.Config, storages *section.Document, running bool) error {
	named := job.VolumesOf(c)
	r, err := replica.Read(view.Dir(k.node.Tree), k.guest.VMID)
	if own := r.Copies[k.node.Name]; err == nil && !running && !own.Diverged && len(own.Volumes()) > 0 {
		_, err = replica.Update(ctx, k.node.Tree, k.guest.VMID, func(r *replica.Record) error {
			r.Copies[k.node.Name] = r.Copies[k.node.Name].Abandoned(nil)
			return k.checkOwner()
		})
	}
	if err == nil && !running {
		err = k.freeObsolete(ctx)
	}
	if err != nil {
		return err
	}
	for _, d := range localDisks(c, storages) {
		if err := mustExist(ctx, k.guest.Catalog, d.Volume); err != nil {
			return fmt.Errorf("%s cannot start, because this node has no complete copy of it and %w; move its file back to node %s, or restore it from a backup", k.guest.Name(), err, r.Node)
		}
	}
	_, err = replica.Update(ctx, k.node.Tree, k.guest.VMID, func(r *replica.Record) error {
		if own := r.Copies[k.node.Name]; own.Diverged {
			r.Copies[k.node.Name] = replica.Copy{Obsolete: own.Obsolete}
		}
		r.Node, r.Departure, r.Copies[k.node.Name] = k.node.Name, nil, r.Copies[k.node.Name].Abandoned(named)
		return k.checkOwner()
	})
	return err
}
