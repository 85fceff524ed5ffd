package node

import (
	"cmp"
	"errors"
	"io/fs"
	"time"

	"etcpve/agents/guest/replica"
	"etcpve/agents/ha/crm"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// readCopies adds to a view where the replicated guests have their local volumes.
func (s crmStore) readCopies(v *crm.View) error {
	tree := cmp.Or(s.files.View, view.Dir(s.files.Root))
	jobs, e1 := replica.ReadJobs(tree)
	names, e2 := tree.List(replica.Dir)
	if errors.Is(e2, fs.ErrPermission) { // a plan for a user other than root
		e2 = nil
	}
	if err := errors.Join(e1, e2); err != nil || len(jobs.All)+len(names) == 0 {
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
		if g, err := guestOf(sid, r.Node); err == nil && replicated[g.VMID] && hasLocalVolumes(tree, g) {
			v.Copies[sid] = copiesOf(v, tree, g, jobs)
		}
	}
	return nil
}

// hasLocalVolumes also holds for a guest whose file cannot be read.
func hasLocalVolumes(tree *view.View, g layout.Guest) bool {
	c, _, e1 := tree.Guest(g)
	storages, e2 := tree.Storages()
	return e1 != nil || e2 != nil || holding.HasLocalVolumes(c, storages)
}

// copiesOf judges the age of each copy by the last sign of life of the node with the live volumes.
func copiesOf(v *crm.View, tree *view.View, g layout.Guest, jobs replica.Jobs) map[string]crm.Copy {
	r, _ := replica.Read(tree, g.VMID) // without its record, no node is known to have a copy
	live, now := cmp.Or(r.Node, g.Node), time.Now().Unix()
	if !v.Members[live].Connected {
		now = cmp.Or(v.LRMs[live].Timestamp, now)
	}
	own := jobs.Of(g.VMID, live, r)
	copies := map[string]crm.Copy{}
	for node := range v.Members {
		copies[node] = crm.Copy{Time: r.Copies[node].DataTime(), Obstacle: replica.WhyUnusable(r, own, node, now)}
	}
	copies[live] = crm.Copy{Time: time.Now().Unix()}
	return copies
}
