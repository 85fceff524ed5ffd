package plan

import (
	"cmp"
	"slices"
	"strconv"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/state"
	"etcpve/cfs/format/cephcluster"
)

// minSizeBeforeResize is the key for the min_size that a pool had before its line 'size'.
// Ceph resets min_size with each change of the size.
const minSizeBeforeResize = "min_size-before-size"

// number returns the value of a numeric setting, or 0.
func number(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}

// minSizeToRestore returns the min_size that belongs to a pool's former size, once the line 'size' is gone.
func (p *planner) minSizeToRestore(s cephcluster.Pool, pool state.Pool) (value string, known bool) {
	value, known = p.formerValue(poolSetting(pool, minSizeBeforeResize))
	return value, known && s.Settings["size"] == ""
}

// defaultMinSize returns the min_size that Ceph gives a pool with a new size.
func (p *planner) defaultMinSize(size int) int {
	return min(size, cmp.Or(number(p.conf.Get("global", "osd_pool_default_min_size")), size-size/2))
}

// withMinSize returns the keys to be set. If the size is among them, so is min_size, whose value it puts into wanted.
// Without a line, that is Ceph's default for the new size, unless the pool has a stricter one.
func (p *planner) withMinSize(s cephcluster.Pool, pool state.Pool, wanted map[string]string, differing []string) []string {
	former, returns := p.minSizeToRestore(s, pool)
	at, size := slices.Index(differing, "size"), number(wanted["size"])
	switch {
	case at < 0:
		if returns {
			p.forgetFormer(poolSetting(pool, minSizeBeforeResize))
		}
		return differing
	case s.Settings["min_size"] != "":
	case returns:
		wanted["min_size"] = former
	case number(wanted["min_size"]) == pool.MinSize:
		wanted["min_size"] = strconv.Itoa(max(pool.MinSize, p.defaultMinSize(size)))
	}
	return slices.Compact(slices.Insert(differing, at+1, "min_size"))
}

// hasReplicasFor reports whether a pool accepts I/O with a min_size right now, and makes the section wait if not.
// An OSD that is still being backfilled does not count, although CRUSH places the group on it.
func (p *planner) hasReplicasFor(pool state.Pool, minSize int) bool {
	if minSize <= pool.MinSize {
		return true
	}
	groups, err := p.groupsOf(pool)
	if err == nil {
		err = state.Require(groups, "active with that many replicas", func(g state.Group) bool {
			return g.Is("active") && g.IsCurrent(p.Ceph.OSDMap) && g.Replicas() >= minSize
		})
	}
	if err != nil {
		p.wait("min_size %d waits, because it could stop the I/O of pool %s: %v", minSize, pool.Name, err)
	}
	return err == nil
}

// noteWaitingMinSize returns the commands that keep the min_size of a new size until the pool has the
// replicas for it. It is recorded as the value that the pool has without a line 'min_size'.
func noteWaitingMinSize(s cephcluster.Pool, pool state.Pool, wanted map[string]string, differing []string) []client.Command {
	if s.Settings["min_size"] != "" || !slices.Contains(differing, "size") {
		return nil
	}
	return []client.Command{noteFormer(poolSetting(pool, "min_size"), wanted["min_size"])}
}

// withoutHigherMinSize returns the keys to be set while min_size has to stay as it is.
func withoutHigherMinSize(pool state.Pool, wanted map[string]string, differing []string) []string {
	wanted["min_size"] = strconv.Itoa(pool.MinSize)
	if slices.Contains(differing, "size") {
		return differing
	}
	return slices.DeleteFunc(differing, func(key string) bool { return key == "min_size" })
}
