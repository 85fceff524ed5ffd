// Package prune applies a retention rule to a whole storage: to the backups of guests, and to those of
// the cluster, which a storage does not list as volumes.
package prune

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/wait"
	"etcpve/agents/storage"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/series"
	"etcpve/cfs/format/user"
)

// ClusterGroup and the name of a node are the ID of the group with that node's backups of the cluster.
const ClusterGroup = "etcpve-"

// IsOfCluster reports whether a snapshot is a backup of a cluster. Those of other hosts are not this
// product's to prune.
func IsOfCluster(s datastore.Snapshot) bool {
	return s.Type == "host" && strings.HasPrefix(s.ID, ClusterGroup)
}

// Decide says what becomes of the backups on a storage. With kind or vmid, it looks only at the backups of
// that type or guest. Without them, it adds those of the cluster.
func Decide(ctx context.Context, c storage.Catalog, id string, keep storage.Retention, kind string, vmid uint32) ([]storage.Candidate, error) {
	backups, err := Candidates(ctx, c, id, vmid)
	if err != nil {
		return nil, err
	}
	decided, err := MarksIn(c.Tree, backups, keep, kind, vmid)
	if err != nil || kind != "" || vmid != 0 {
		return decided, err
	}
	ofCluster, err := DecideCluster(ctx, c, id, keep, "")
	if err != nil {
		return nil, err
	}
	return append(decided, ofCluster...), nil
}

// DecideAfterNext is Decide for one guest, as if it had just been backed up once more. That backup is not listed.
func DecideAfterNext(ctx context.Context, c storage.Catalog, id string, keep storage.Retention, kind string, vmid uint32) ([]storage.Candidate, error) {
	backups, err := Candidates(ctx, c, id, vmid)
	if err != nil {
		return nil, err
	}
	present, err := series.Present(c.Tree, vmid)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(backups, func(b storage.Candidate) bool { return b.Created == time.Now().Unix() }) {
		wait.Pause(ctx, wait.UntilNext(time.Second)) // two backups of a guest never share a second
	}
	now := time.Now().In(host.Location())
	name := fmt.Sprintf("next/vzdump-%s-%d-%s.tar", kind, vmid, now.Format("2006_01_02-15_04_05"))
	next := storage.Candidate{ID: name, VMID: vmid, Created: now.Unix(), Series: present.Series}
	decided, err := MarksIn(c.Tree, append([]storage.Candidate{next}, backups...), keep, kind, vmid)
	return slices.DeleteFunc(decided, func(b storage.Candidate) bool { return b.ID == name }), err
}

// Candidates lists the backups of guests on a storage: those with a VMID, or all for 0.
func Candidates(ctx context.Context, c storage.Catalog, id string, vmid uint32) (backups []storage.Candidate, err error) {
	found, err := c.List(ctx, id, storage.Backup, vmid)
	for _, i := range found {
		backups = append(backups, storage.Candidate{ID: id + ":" + i.Name, VMID: i.VMID, Created: i.Created, Protected: i.Protected, Damaged: i.Verified == datastore.Failed, Series: i.Series})
	}
	return backups, err
}

// DecideFormer marks the backups that Decide leaves out for a VMID: those of its former guests.
func DecideFormer(ctx context.Context, c storage.Catalog, id string, keep storage.Retention, kind string, vmid uint32) ([]storage.Candidate, error) {
	backups, err := Candidates(ctx, c, id, vmid)
	if err != nil {
		return nil, err
	}
	_, former, err := MarksByOwner(c.Tree, backups, keep, kind, vmid)
	return former, err
}

// DecideCluster marks the backups of the cluster that a node has made, or those of each node for "".
func DecideCluster(ctx context.Context, c storage.Catalog, id string, keep storage.Retention, node string) ([]storage.Candidate, error) {
	s, p, err := c.Activate(ctx, id)
	if err != nil {
		return nil, err
	}
	depot, ok := p.(storage.Depot)
	if !ok {
		return nil, nil
	}
	store, err := depot.Store(s, user.Root)
	if err != nil {
		return nil, err
	}
	only := ""
	if node != "" {
		only = ClusterGroup + node
	}
	all, err := store.Snapshots(ctx, s.Value("namespace"), only)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(i datastore.Info) bool { return !IsOfCluster(i.Snapshot) })
	decided, groups := make([]storage.Candidate, len(all)), map[string][]*storage.Candidate{}
	for n, i := range all {
		decided[n] = storage.Candidate{ID: id + ":backup/" + i.String(), Created: i.Time.Unix(), Protected: i.Protected, Damaged: i.Verified == datastore.Failed || IsInFuture(i.Time.Unix()), Type: "host"}
		if i.Protected {
			decided[n].Mark = storage.Protected
		} else {
			groups[i.ID] = append(groups[i.ID], &decided[n])
		}
	}
	for _, group := range groups {
		keep.Decide(group, host.Location())
	}
	slices.SortFunc(decided, func(a, b storage.Candidate) int { return strings.Compare(a.ID, b.ID) })
	return decided, nil
}
