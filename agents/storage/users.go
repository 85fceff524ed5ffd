package storage

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/guests/replica"
	holders "etcpve/cfs/format/holding"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A claimant is a guest whose configuration names a volume.
type claimant struct {
	*inventory.Guest
	places     []inventory.Mention
	namedAfter bool // the volume has this guest's VMID in its name
}

func (g claimant) attached() []inventory.Mention {
	return slices.DeleteFunc(slices.Clone(g.places), func(m inventory.Mention) bool { return !m.Attached })
}

// A usage is who has to do with one volume.
type usage struct {
	resolvedTarget
	named []claimant // in the order of their VMIDs
	open  []opener
	owner claimant // its Guest is nil if no guest names the volume

	replicationJob string // that keeps it as the copy of the guest that it is named after; "" if none
}

// An opener is a running guest that has a volume open, with the node that it runs on.
type opener struct {
	layout.Guest
	shares      bool
	unconfirmed bool // only its holder record says so; see inventory.Run

	isOutOfSight bool // it is a container that has detached the volume, and only its node can see its mounts
}

func (u usage) claimantOf(vmid uint32) (claimant, bool) {
	i := slices.IndexFunc(u.named, func(g claimant) bool { return g.VMID == vmid })
	if i < 0 {
		return claimant{}, false
	}
	return u.named[i], true
}

// A matcher compares volumes with one target.
type matcher struct {
	resolver
	wanted    resolvedTarget
	notBefore time.Time // of resolutions that are trusted to be different
	vmids     map[uint32]bool
}

// matches reports whether a volume, as a guest on a node names it, is the wanted one.
func (m matcher) matches(ctx context.Context, node, volume string) bool {
	if node != m.Node && !m.onShared(volume) && !(m.wanted.Shared && volume[0] == '/') { // it is that node's own
		return false
	}
	same := func(t resolvedTarget) bool { return m.wanted.Is(t) || m.wanted.Contains(t) }
	if !same(m.resolve(ctx, volume, m.notBefore)) {
		return false
	}
	t := m.resolve(ctx, volume, m.wanted.Resolved) // an inode may have been used again
	if m.wanted.Is(t) {
		m.vmids[t.VMID] = true
	}
	return same(t)
}

// jobOfCopy returns the replication job that keeps the wanted volume as the copy of another guest, or "".
func (m matcher) jobOfCopy(ctx context.Context, x *inventory.Index) string {
	if m.wanted.VMID == m.Guest || x.Find(m.wanted.VMID) == nil {
		return ""
	}
	copies, job := replica.MaintainedCopy(view.Of(m.Tree), m.wanted.VMID, m.Node)
	if !slices.ContainsFunc(copies, func(volume string) bool { return m.matches(ctx, m.Node, volume) }) {
		return ""
	}
	return job
}

// A rigor says how hard usageOf looks.
type rigor int

const (
	forOwner   rigor = iota // only at the guests whose files name the volume; their paths are resolved again
	forStatus               // at the guests whose files or records name the volume
	forUse                  // also at the holder records of all running guests, whose files may be gone
	forDestroy              // and other guests' volumes are resolved again
)

// trustedAge is how long the list of holder records and the resolution of another guest's volume are trusted.
const trustedAge = time.Second

// usageOf finds the guests that name a volume or have it open. The guest c.Guest does not count as
// having it open on this node.
func (c Catalog) usageOf(ctx context.Context, x *inventory.Index, volume string, rigor rigor) (u usage, err error) {
	var held map[uint32]holders.Record
	var notBefore time.Time
	if rigor == forDestroy || rigor == forOwner {
		notBefore = time.Now().Add(-trustedAge)
	}
	if rigor >= forUse {
		if held, err = inventory.Holders(c.Tree, time.Now().Add(-trustedAge)); err != nil {
			return u, err
		}
	}
	var unread error // of the records that say who has the volume
	err = c.resolving(func(r resolver) {
		u.resolvedTarget = r.resolve(ctx, volume, time.Now())
		if !u.Disk {
			return
		}
		if rigor == forOwner {
			r.updateIndex(ctx, x.Guests, time.Time{})
		} else {
			r.updateIndex(ctx, x.Guests, notBefore)
		}
		m := matcher{r, u.resolvedTarget, notBefore, map[uint32]bool{u.VMID: true}}
		if u.named, unread = m.findClaimants(ctx, x); unread != nil || rigor == forOwner {
			return
		}
		u.replicationJob = m.jobOfCopy(ctx, x)
		mayRun := map[uint32]bool{u.VMID: u.VMID != 0}
		for _, g := range u.named {
			mayRun[g.VMID] = true
		}
		for vmid, volumes := range x.Deleted {
			if slices.ContainsFunc(volumes, func(v string) bool { return m.matches(ctx, c.Node, v) }) {
				mayRun[vmid] = true
			}
		}
		for vmid, h := range held {
			if slices.ContainsFunc(h.Volumes, func(v string) bool { return m.matches(ctx, h.Node, v) }) {
				mayRun[vmid] = true
			}
		}
		u.open, unread = m.findOpeners(ctx, x, mayRun, u, rigor)
	})
	if err = cmp.Or(err, unread); err == nil {
		u.owner, err = u.findOwner(c.Tree)
	}
	return u, err
}

// findClaimants returns the guests whose files name the wanted volume.
func (m matcher) findClaimants(ctx context.Context, x *inventory.Index) (all []claimant, err error) {
	for _, g := range m.index.Candidates(x, m.wanted) {
		var places []inventory.Mention
		node := g.Node
		if g.VMID == m.wanted.VMID { // its file may have been moved ahead of its volumes
			if node, err = x.NodeOf(g); err != nil {
				return nil, err
			}
		}
		for _, mention := range g.Mentions {
			if m.matches(ctx, node, mention.Volume) {
				places = append(places, mention)
			}
		}
		if places != nil {
			all = append(all, claimant{Guest: g, places: places})
		}
	}
	for i, g := range all {
		all[i].namedAfter = m.vmids[g.VMID]
	}
	return all, nil
}

// findOpeners returns those of some guests that run and have the wanted volume open.
func (m matcher) findOpeners(ctx context.Context, x *inventory.Index, mayRun map[uint32]bool, u usage, rigor rigor) (all []opener, err error) {
	for _, vmid := range slices.Sorted(maps.Keys(mayRun)) {
		if !mayRun[vmid] {
			continue
		}
		runs, err := x.Runs(vmid, m.Node)
		if err != nil {
			return nil, err
		}
		all = append(all, m.openersAmong(ctx, runs, u, rigor)...)
	}
	return all, nil
}

// openersAmong returns the running guests that have the wanted volume open.
func (m matcher) openersAmong(ctx context.Context, runs []inventory.Run, u usage, rigor rigor) (all []opener) {
	isFreedByOperator := m.Guest == 0 && rigor == forDestroy
	for _, run := range runs {
		if !m.countsAsUser(run, rigor) {
			continue
		}
		o, has := m.openBy(ctx, run)
		switch {
		case has || !isFreedByOperator:
		case run.Kind == layout.LXC:
			has, o.isOutOfSight = m.mayHaveMounted(ctx, run, u), run.Node != m.Node
		default: // the status of a VM that does not answer lacks its detached disks, and the record follows an unplug a moment late
			has, o.unconfirmed = m.isHeldBy(ctx, run), true
		}
		if has {
			all = append(all, o)
		}
	}
	return all
}

// countsAsUser reports whether a running guest can be in the way of the guest c.Guest.
func (c Catalog) countsAsUser(run inventory.Run, rigor rigor) bool {
	if run.VMID == c.Guest { // the source of a migration keeps its record after it has stopped the guest
		return run.Node != c.Node && !run.Unconfirmed
	}
	return !run.Unconfirmed || rigor != forStatus // a status must not flicker with another guest's failed starts
}

// findOwner returns the guest that a volume belongs to: the one that it is named after, else the one
// that had it first, else the one with the lowest VMID. Only guests that name it count.
func (u usage) findOwner(tree pvefs.Tree) (claimant, error) {
	candidates := slices.DeleteFunc(slices.Clone(u.named), func(g claimant) bool { return !g.namedAfter })
	if len(candidates) == 0 {
		candidates = u.named
	}
	if len(candidates) == 0 {
		return claimant{}, nil
	}
	for _, g := range candidates {
		if len(candidates) == 1 {
			break
		}
		r, err := inventory.Load(tree, g.VMID)
		if err != nil {
			return claimant{}, err
		}
		if slices.ContainsFunc(g.places, func(m inventory.Mention) bool {
			v, had := r.Volumes[m.Volume]
			return had && !v.Borrowed
		}) {
			return g, nil
		}
	}
	return candidates[0], nil
}

// mayHaveMounted holds for a running container that names the volume, even as unused, and for one that
// has kept a copy of the mount after its line was deleted. On another node, any that has had the volume may have.
func (m matcher) mayHaveMounted(ctx context.Context, run inventory.Run, u usage) bool {
	if _, isNamed := u.claimantOf(run.VMID); isNamed {
		return true
	}
	if run.Node != m.Node {
		return m.isHeldBy(ctx, run)
	}
	if u.Path == "" || m.HasMounted == nil {
		return false
	}
	isMounted, err := m.HasMounted(run.VMID, u.Path)
	return isMounted || err != nil
}

// isHeldBy reports whether the holder record of a running guest lists the wanted volume, or cannot be read.
func (m matcher) isHeldBy(ctx context.Context, run inventory.Run) bool {
	r, err := holders.Read(view.Of(m.Tree), run.VMID)
	return err != nil || slices.ContainsFunc(r.Volumes, func(volume string) bool { return m.matches(ctx, r.Node, volume) })
}

// openBy reports whether a running guest has the wanted volume open.
func (m matcher) openBy(ctx context.Context, run inventory.Run) (o opener, has bool) {
	if run.Unknown {
		return opener{Guest: run.Guest}, run.VMID == m.wanted.VMID && (m.wanted.Shared || run.Node == m.Node)
	}
	o = opener{Guest: run.Guest, shares: true, unconfirmed: run.Unconfirmed}
	for _, v := range run.Volumes {
		if m.matches(ctx, run.Node, v.Volume) {
			has, o.shares = true, o.shares && v.Shares
		}
	}
	return o, has
}
