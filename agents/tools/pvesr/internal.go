package pvesr

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/replication"
	"etcpve/agents/replication/methods"
	"etcpve/agents/replication/schedule"
	"etcpve/agents/replication/volumes"
	"etcpve/agents/storage"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// internalCommands are those that the nodes of Proxmox VE call on each other. The agents do not need them.
func internalCommands(n replication.Node) []cli.Command {
	args := []cli.Param{{Name: "id", Rule: methods.JobID().Must()}, {Name: "extra-args", Rule: schema.Text().Help("Volume IDs."), Optional: true, Rest: true}}
	last := schema.Integer().Min(0).Help("Time of the last successful run, in seconds since 1970. Without it, no snapshot is deleted.")
	return []cli.Command{
		{Words: "prepare-local-job", Summary: "Delete a job's stale snapshots from volumes of this node, and print the remaining snapshots as JSON.", Args: args, Options: schema.Keys{
			"last_sync":       last,
			"force":           schema.Bool().Else(0).Help("Accept an empty list of volumes."),
			"parent_snapname": schema.Named("pve-configid").Long(40).Help("Has no effect: the guest's own snapshots are always kept and printed."),
			"scan":            schema.Named("pve-storage-id-list").Help("Storages on which to look for other volumes of the guest. They are reported, and not deleted."),
		}, Run: func(ctx context.Context, c *cli.Call) error { return prepareJob(ctx, n, c) }},
		{Words: "finalize-local-job", Summary: "Delete a job's snapshots, except for that of its last run, from volumes of this node.", Args: args, Options: schema.Keys{"last_sync": last},
			Run: func(ctx context.Context, c *cli.Call) error { _, err := pruneSnapshots(ctx, n, c); return err }},
		{Words: "set-state", Summary: "Set the state of a guest's jobs on this node.", Run: func(_ context.Context, c *cli.Call) error { return setState(n, c) }, Args: []cli.Param{
			{Name: "vmid", Rule: method.VMID().Must()}, {Name: "state", Rule: schema.Text().Must().Help("JSON object with the state for each target, such as local/n2.")},
		}},
	}
}

func guestOfJob(c *cli.Call) uint32 {
	number, _, _ := strings.Cut(c.Values["id"], "-")
	vmid, _ := layout.ParseVMID(number) // the rule of the ID has checked it
	return vmid
}

func prepareJob(ctx context.Context, n replication.Node, c *cli.Call) error {
	if len(c.Rest) == 0 && !schema.IsTrue(c.Values["force"], false) {
		return errors.New("no volumes specified")
	}
	left, err := pruneSnapshots(ctx, n, c)
	if err != nil {
		return err
	}
	for _, id := range schema.SplitList(c.Values["scan"]) {
		all, err := n.Catalog.List(ctx, id, "", guestOfJob(c))
		if err != nil {
			return err
		}
		for _, i := range all {
			if _, r := n.Catalog.Replicator(id + ":" + i.Name); r != nil && !slices.Contains(c.Rest, id+":"+i.Name) {
				fmt.Fprintf(c.Err, "%s: volume '%s:%s' is not listed; delete it with 'pvesm free' if it is stale\n", c.Values["id"], id, i.Name)
			}
		}
	}
	return json.NewEncoder(c.Out).Encode(left)
}

// pruneSnapshots returns the identities of the snapshots that stay, by volume and name. A volume without
// the snapshot of the last run keeps all, and those of a recorded copy are never deleted.
func pruneSnapshots(ctx context.Context, n replication.Node, c *cli.Call) (map[string]map[string]map[string]string, error) {
	vmid, prefix := guestOfJob(c), replica.StatePrefix+c.Values["id"]+"_"
	if g, found, err := view.Of(n.Tree).Locate(vmid); err != nil || found && g.Node == n.Name {
		return nil, errors.Join(err, fmt.Errorf("guest '%d' is on the local node", vmid))
	}
	release, err := n.Turns.Seize(ctx, vmid)
	if err != nil {
		return nil, err
	}
	defer release()
	r, err := replica.Read(view.Of(n.Tree), vmid)
	if err != nil {
		return nil, err
	}
	lastSync, _ := strconv.ParseInt(c.Values["last_sync"], 10, 64) // no snapshot has the time 0
	last, catalog, left := fmt.Sprintf("%s%d__", prefix, lastSync), n.Catalog.For(vmid), map[string]map[string]map[string]string{}
	for _, volume := range c.Rest {
		if at, err := catalog.Locate(volume); err != nil || at.Volume.VMID != vmid {
			return nil, errors.Join(err, fmt.Errorf("volume '%s' does not belong to guest %d", volume, vmid))
		}
		all, err := volumes.Snapshots(ctx, catalog, volume)
		if err != nil {
			return nil, err
		}
		prunes := !slices.Contains(slices.Concat(r.Copies[n.Name].Volumes(), r.Kept[n.Name]), volume) && slices.ContainsFunc(all, func(s storage.SnapshotID) bool { return s.Name == last })
		for _, s := range all {
			if prunes && s.Name != last && strings.HasPrefix(s.Name, prefix) {
				fmt.Fprintf(c.Err, "%s: delete stale replication snapshot '%s' on %s\n", c.Values["id"], s.Name, volume)
				if err := catalog.DeleteSnapshot(ctx, volume, s.Name); err != nil {
					return nil, err
				}
				continue
			}
			if left[volume] == nil {
				left[volume] = map[string]map[string]string{}
			}
			left[volume][s.Name] = map[string]string{"id": s.ID}
		}
	}
	return left, nil
}

func setState(n replication.Node, c *cli.Call) error {
	var states map[string]schedule.State
	if err := json.Unmarshal([]byte(c.Values["state"]), &states); err != nil {
		return fmt.Errorf("state: %w", err)
	}
	jobs, err := replica.ReadJobs(view.Of(n.Tree))
	for target, state := range states {
		i := slices.IndexFunc(jobs.All, func(j replica.Job) bool { return fmt.Sprint(j.VMID) == c.Values["vmid"] && "local/"+j.Target == target })
		if state.Process = (host.Process{}); i < 0 {
			err = errors.Join(err, fmt.Errorf("guest %s has no job with the target '%s'", c.Values["vmid"], target))
		} else {
			err = errors.Join(err, n.Scheduler(nil).States.Save(jobs.All[i].ID, state))
		}
	}
	return err
}
