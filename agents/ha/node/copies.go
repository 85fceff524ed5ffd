package node

import (
	"cmp"
	"errors"
	"io/fs"
	"strings"
	"time"

	"etcpve/agents/guest/conf"
	"etcpve/agents/ha"
	"etcpve/agents/ha/crm"
	"etcpve/agents/ha/files"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// readCopies adds to a view where the replicated guests have their local volumes. A guest with local
// disks and no replication counts too once its node is lost: no other node has its data. So does
// a container that cannot leave its node, and a VM that cannot leave a node in maintenance.
func (s crmStore) readCopies(v *crm.View) error {
	tree := cmp.Or(s.files.View, view.Of(s.files.Root))
	jobs, e1 := replica.ReadJobs(tree)
	names, e2 := tree.List(replica.Dir)
	if errors.Is(e2, fs.ErrPermission) { // a plan for a user other than root
		e2 = nil
	}
	if err := errors.Join(e1, e2); err != nil {
		return err
	}
	replicated := map[uint32]bool{}
	for _, j := range jobs.All {
		replicated[j.VMID] = true
	}
	for _, name := range names {
		vmid, _ := layout.ParseVMID(name) // other names give 0, which no guest has
		replicated[vmid] = true
	}
	v.Copies = map[string]map[string]crm.Copy{}
	for sid, r := range v.Resources {
		g, err := guestOf(sid, r.Node)
		if err != nil {
			continue
		}
		pinned := ""
		hasToLeave := v.LRMs[g.Node].Mode == ha.ModeMaintenance || bool(v.Status.Requests[g.Node].EvacuateVMs)
		if g.Kind == layout.LXC || hasToLeave {
			pinned = files.WhyNoLiveMigration(tree, g, "")
		}
		switch {
		case replicated[g.VMID] && hasLocalVolumes(tree, g), (hasLostNode(v, sid) || pinned != "") && readNeeds(tree, sid, g.Node).LocalDisks:
			v.Copies[sid] = copiesOf(v, tree, g, jobs)
		case pinned != "": // it can still be recovered on any node
			v.Copies[sid] = map[string]crm.Copy{}
			for node := range v.Members {
				v.Copies[sid][node] = crm.Copy{Pinned: pinned}
			}
		}
	}
	return nil
}

// hasLostNode reports whether a service is being recovered, or soon may be.
func hasLostNode(v *crm.View, sid string) bool {
	if s := v.Status.Services[sid]; s != nil && s.IsRecovering() {
		return true
	}
	return !v.Members[v.Resources[sid].Node].Connected
}

// maxWarned is how many services the warning about local disks names.
const maxWarned = 20

// warnOfLocalDisks names the services that cannot be recovered because no job copies their local disks,
// and those that cannot migrate.
func warnOfLocalDisks(tree *view.View, services []crm.Verdict) (warnings []reconcile.Line) {
	jobs, err := replica.ReadJobs(tree)
	if err != nil {
		return []reconcile.Line{{Key: "warning", Value: "cannot tell which guests HA can recover: " + err.Error()}}
	}
	var sids []string
	for _, s := range services {
		g, err := guestOf(s.SID, s.Node)
		if err != nil {
			continue
		}
		if why := files.WhyNoLiveMigration(tree, g, ""); why != "" && len(warnings) < maxWarned {
			warnings = append(warnings, reconcile.Line{Key: "warning", Value: s.SID + ": " + why})
		}
		if len(sids) < maxWarned && len(jobs.Of(g.VMID, g.Node, replica.Record{})) == 0 && readNeeds(tree, s.SID, s.Node).LocalDisks {
			sids = append(sids, s.SID)
		}
	}
	if sids == nil {
		return warnings
	}
	return append(warnings, reconcile.Line{Key: "warning", Value: "HA cannot recover guests with local disks and no replication job: " + strings.Join(sids, ", ")})
}

// hasLocalVolumes also holds for a guest whose file cannot be read.
func hasLocalVolumes(tree *view.View, g layout.Guest) bool {
	c, _, e1 := tree.Guest(g)
	storages, e2 := tree.Storages()
	return e1 != nil || e2 != nil || holding.HasLocalVolumes(c, storages)
}

// copiesOf judges the age of each copy by the last sign of life of the node with the live volumes.
func copiesOf(v *crm.View, tree *view.View, g layout.Guest, jobs replica.Jobs) map[string]crm.Copy {
	r, unreadable := replica.Read(tree, g.VMID)
	live, now := cmp.Or(r.Node, g.Node), time.Now().Unix()
	if !v.Members[live].Connected {
		now = cmp.Or(v.LRMs[live].Timestamp, now)
	}
	own := jobs.Of(g.VMID, live, r)
	copies := map[string]crm.Copy{}
	for node := range v.Members {
		obstacle := replica.WhyUnusable(tree, r, g.Kind, own, node, now)
		if unreadable != nil && !errors.Is(unreadable, fs.ErrPermission) {
			obstacle = "the record of the guest's copies cannot be read: " + unreadable.Error()
		}
		copies[node] = crm.Copy{Time: r.Copies[node].DataTime(), Obstacle: obstacle,
			Damaged: r.Copies[node].Fault() != "", Pinned: files.WhyNoLiveMigration(tree, g, node)}
	}
	copies[live] = crm.Copy{Time: time.Now().Unix(), Pinned: files.WhyNoLiveMigration(tree, g, "")}
	return copies
}

// useCopyIfSourceIsLost gives a stopped guest to the node of its copy after a migration has failed because
// this node has lost the guest's volumes. The storage may come back, so the copy has to be in sync, or
// its job has to allow the loss by a max-age. Otherwise it returns the failure.
func (g guests) useCopyIfSourceIsLost(at layout.Guest, target string, failure error) error {
	if failure == nil || !strings.Contains(failure.Error(), replica.ErrSourceLost.Error()) { // a task's error is text
		return failure
	}
	tree := view.Of(g.files.Root)
	r, e1 := replica.Read(tree, at.VMID)
	jobs, e2 := replica.ReadJobs(tree)
	own := jobs.Of(at.VMID, g.node, r)
	j, _ := replica.To(own, target)
	allowsLoss := r.Copies[target].InSync || j.MaxAge > 0
	if e1 != nil || e2 != nil || !allowsLoss || replica.WhyUnusable(tree, r, at.Kind, own, target, time.Now().Unix()) != "" {
		return failure
	}
	if needs := readNeeds(tree, resources.ID(at.Kind, at.VMID), g.node); needs.LocalPaths != nil {
		return failure
	}
	g.log.Warn("guest %d: %s: using its copy on node '%s', which is %s", at.VMID, replica.ErrSourceLost, target, r.Copies[target].DescribeAge())
	return g.moveWithoutVolumes(at, target)
}

func (g guests) moveWithoutVolumes(at layout.Guest, target string) error {
	return conf.Files{Tree: g.files.Root, Node: g.node, Kind: at.Kind}.MoveWithoutVolumes(g.ctx, at.VMID, target, false, func() error { return nil })
}

// checkOwnCopy fails for a guest that was recovered to this node, whose copy of it cannot be activated.
func (g guests) checkOwnCopy(at layout.Guest) error {
	r, err := replica.Read(view.Of(g.files.Root), at.VMID)
	if err != nil { // the guest's agent does not start it either, and waits for the record
		return nil
	}
	if r.Copies[g.node].Fault() == "" || r.IsStandby() {
		return nil
	}
	return errors.New(r.WhyNotLive(g.node))
}

// leavesDamagedCopy reports whether a guest that cannot start from this node's copy goes to a node that has its data.
func (g guests) leavesDamagedCopy(at layout.Guest, target string) bool {
	r, err := replica.Read(view.Of(g.files.Root), at.VMID)
	if err != nil {
		return false
	}
	there := r.Copies[target]
	isUsable := there.IsComplete() && there.Fault() == ""
	return g.checkOwnCopy(at) != nil && (target == r.Node || isUsable)
}
