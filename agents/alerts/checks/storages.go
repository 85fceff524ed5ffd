package checks

import (
	"context"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"etcpve/agents/alerts/problem"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/sample"
	"etcpve/agents/kit/zfsmodule"
	"etcpve/agents/storage"
	"etcpve/agents/storage/mounts"
	"etcpve/agents/storage/san"
	"etcpve/agents/storage/zpoolstatus"
)

// staleSample is the age at which a sample has been missed at least twice.
const staleSample = 35 * time.Second

// storages takes the usage from the statistics, which are newer than the status of storage.cfg.
func (o Options) storages(_ context.Context, s *Snapshot) (all []problem.Finding, _ error) {
	status := reconcile.Read(o.Tree, "nodes/"+o.Node+"/"+storage.File)
	kept := o.keptVolumes()
	for _, c := range s.Storages {
		usage, state := s.Samples.Storages[o.Node+"/"+c.ID], status.Value("storage "+c.ID)
		answers := usage.Total != (sample.Value{}) && s.Now.Sub(usage.Time) < staleSample
		name := fmt.Sprintf("Storage '%s' on node %s", c.ID, o.Node)
		all = append(all, o.inactiveStorage(s, c, status)...)
		path := problem.Problem{Condition: problem.StoragePathMissing, Node: o.Node, Storage: c.ID}
		switch lost := storage.DamageOf(status, c.ID); {
		case san.WatchesPaths(c): // each of its LUNs has a problem of its own
		case strings.HasPrefix(lost, storage.PathMissing):
			all = append(all, found(path, name+": "+lost))
		case c.Type == "iscsi" && state != "active":
			all = append(all, unknown(path))
		}
		full := problem.Problem{Condition: problem.StorageFull, Node: o.Node, Storage: c.ID}
		if c.Shared() {
			full.Node, name = "", fmt.Sprintf("Storage '%s'", c.ID)
		}
		// The directory of a storage that is not mounted has the usage of another file system.
		if !answers || state == "inactive" {
			all = append(all, unknown(full))
		} else if usage.Total.Number() > 0 {
			f := percentFull(full, name, usage.Used.Number(), usage.Total.Number())
			f.Text += describeKept(kept, c.ID)
			all = append(all, f)
		}
	}
	return all, nil
}

// storageFault says why a node cannot use a storage, as the end of a sentence; "" if it can, or if that is not known.
func (s *Snapshot) storageFault(node, id string, status reconcile.Document) (fault string, isKnown bool) {
	state, isSampling := status.Value("storage "+id), s.isSampling(node)
	switch lost := storage.DamageOf(status, id); {
	case state == "inactive":
		return " is inactive" + reasonAbout(status, id), true
	case isSampling && s.Now.Sub(s.Samples.Storages[node+"/"+id].Time) >= staleSample:
		return " does not answer", true
	case strings.HasPrefix(lost, mounts.Unwritable):
		return " " + lost, true
	}
	return "", isSampling && state != ""
}

// inactiveStorage makes one problem of a shared storage that fails on all nodes, and otherwise one for each node.
// A problem of the other kind that is open already is held, so that no message says that it has ended.
func (o Options) inactiveStorage(s *Snapshot, c *storage.Config, status reconcile.Document) []problem.Finding {
	own := problem.Problem{Condition: problem.StorageInactive, Node: o.Node, Storage: c.ID}
	common := problem.Problem{Condition: problem.StorageInactive, Storage: c.ID}
	fault, isKnown := s.storageFault(o.Node, c.ID, status)
	if isKnown && fault == "" {
		return nil
	}
	all := []problem.Finding{unknown(own)}
	if isKnown {
		all[0] = found(own, fmt.Sprintf("Storage '%s' on node %s%s", c.ID, o.Node, fault))
	}
	if !c.Shared() {
		return all
	}
	failsElsewhere := false
	for _, node := range problem.OnlineNodes(s.Members) {
		if node == o.Node || !c.OnNode(node) {
			continue
		}
		theirs, isKnown := s.storageFault(node, c.ID, reconcile.Read(o.Tree, "nodes/"+node+"/"+storage.File))
		if isKnown && theirs == "" {
			return all
		}
		failsElsewhere = failsElsewhere || isKnown
	}
	if isKnown && failsElsewhere {
		return []problem.Finding{unknown(own), found(common, fmt.Sprintf("Storage '%s' fails on all nodes; on node %s it%s", c.ID, o.Node, fault))}
	}
	return append(all, unknown(common))
}

// reasonAbout returns the first error that names a storage, after a colon, or nothing.
func reasonAbout(status reconcile.Document, id string) string {
	for _, text := range status.Errors {
		if strings.Contains(text, "storage '"+id+"'") || strings.Contains(text, "storage "+id+":") {
			return ": " + text
		}
	}
	return ""
}

func percentFull(p problem.Problem, name string, used, total float64) problem.Finding {
	percent := 100 * used / total
	f := found(p, fmt.Sprintf("%s is %.0f%% full", name, math.Floor(percent)))
	f.Value = percent
	return f
}

// treeUsage measures the cluster file system, which is the same on all nodes.
func (o Options) treeUsage(context.Context, *Snapshot) ([]problem.Finding, error) {
	p := problem.Problem{Condition: problem.TreeFull}
	usage, isMounted := o.Tree.Usage()
	if !isMounted {
		return []problem.Finding{unknown(p)}, nil
	}
	f := percentFull(p, "/etc/pve", usage.Percent(), 100)
	f.Text += " (" + usage.String() + ")"
	return []problem.Finding{f}, nil
}

// thinPools runs LVM only on a node that has a storage on a thin pool.
func (o Options) thinPools(ctx context.Context, s *Snapshot) (all []problem.Finding, _ error) {
	storages := slices.DeleteFunc(slices.Clone(s.Storages), func(c *storage.Config) bool { return c.Type != "lvmthin" })
	if len(storages) == 0 {
		return nil, nil
	}
	pools, err := o.records(ctx, "disks/lvmthin")
	for _, c := range storages {
		p := problem.Problem{Condition: problem.ThinMetadataFull, Node: o.Node, Storage: c.ID, Object: c.Value("vgname") + "/" + c.Value("thinpool")}
		var used, size int64
		if i := slices.IndexFunc(pools, func(r method.Record) bool { return fmt.Sprint(r["vg"], "/", r["lv"]) == p.Object }); i >= 0 {
			used, _ = pools[i]["metadata_used"].(int64)
			size, _ = pools[i]["metadata_size"].(int64)
		}
		if used == 0 { // the pool is missing or not active
			all = append(all, unknown(p))
			continue
		}
		all = append(all, percentFull(p, fmt.Sprintf("The metadata of thin pool %s on node %s", p.Object, o.Node), float64(used), float64(size)))
	}
	return all, err
}

// zfsPools goes by the health of whole pools and by their errors, so an idle spare is no fault.
func (o Options) zfsPools(ctx context.Context, s *Snapshot) (all []problem.Finding, _ error) {
	_, notLoaded := os.Stat("/sys/module/zfs")
	if notLoaded != nil && !slices.ContainsFunc(s.Storages, func(c *storage.Config) bool { return c.Type == "zfspool" }) {
		return nil, nil
	}
	pools, err := o.records(ctx, "disks/zfs")
	for _, pool := range pools {
		if pool["health"] != "ONLINE" {
			p := problem.Problem{Condition: problem.PoolDegraded, Node: o.Node, Object: fmt.Sprint(pool["name"])}
			all = append(all, found(p, fmt.Sprintf("ZFS pool '%s' on node %s is %s", p.Object, o.Node, pool["health"])))
		}
	}
	if len(pools) == 0 {
		return nil, err
	}
	damaged, err := zpoolstatus.Read(ctx, o.Run)
	for _, pool := range damaged {
		for condition, text := range map[string]string{problem.PoolDataErrors: pool.DataErrors(), problem.PoolDiskErrors: pool.DeviceErrors()} {
			if text != "" {
				p := problem.Problem{Condition: condition, Node: o.Node, Object: pool.Name}
				all = append(all, found(p, fmt.Sprintf("ZFS pool '%s' on node %s %s", pool.Name, o.Node, text)))
			}
		}
	}
	return all, err
}

func (o Options) zfsModule(ctx context.Context, _ *Snapshot) ([]problem.Finding, error) {
	blocker, err := zfsmodule.Node{Root: o.Root, Run: o.Run}.RebootBlocker(ctx)
	if blocker == "" {
		return nil, err
	}
	return []problem.Finding{found(problem.Problem{Condition: problem.ZFSModuleMissing, Node: o.Node}, "Node "+o.Node+" would lose its ZFS pools at a reboot: "+blocker)}, err
}
