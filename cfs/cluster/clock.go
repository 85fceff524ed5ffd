package cluster

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// How far apart clocks may be before status names it, and before no certificate is made
// or judged by them.
const (
	clockApart = time.Minute
	clockWrong = 24 * time.Hour
)

// ahead returns by how much the clock of each node that answers is ahead of the cluster's
// time, which is that in the middle. Of two clocks nobody can say which is right: that of
// the other is compared with this node's.
func ahead(own string, others map[string]time.Duration) map[string]time.Duration {
	all := maps.Clone(others)
	if all == nil {
		all = map[string]time.Duration{}
	}
	all[own] = 0
	middle := time.Duration(0)
	if len(all) > 2 {
		middle = slices.Sorted(maps.Values(all))[(len(all)-1)/2]
	}
	for node := range all {
		all[node] -= middle
	}
	return all
}

func (c *Cluster) clocks() map[string]time.Duration {
	var others map[string]time.Duration
	if g := c.speaker(); g != nil {
		others = g.ClockOffsets()
	}
	return ahead(c.config.Node, others)
}

// doubt says which clock may be the reason for which a certificate seems to be out of its
// time: that of the node or, if there are only two, either.
func (c *Cluster) doubt(node string) string {
	clocks := c.clocks()
	for _, name := range []string{c.config.Node, node} {
		if clocks[name].Abs() >= clockWrong {
			return wrongClock(name, clocks[name], len(clocks))
		}
	}
	if len(clocks) == 2 {
		for name, d := range clocks {
			if d.Abs() >= clockWrong {
				return wrongClock(name, d, 2)
			}
		}
	}
	return ""
}

// wrongClock names a clock, among so many.
func wrongClock(node string, by time.Duration, among int) string {
	than, way := "those of the others", "ahead of"
	if among <= 2 {
		than = "that of the other node"
	}
	if by < 0 {
		way = "behind"
	}
	amount := by.Abs().Round(time.Second).String()
	if day := 24 * time.Hour; by.Abs() >= day { // to the nearest: what is measured differs by the way of a datagram
		amount = fmt.Sprintf("%d days", by.Abs().Round(day)/day)
	}
	return fmt.Sprintf("the clock of node %s is %s %s %s", node, amount, way, than)
}

// wrongClocks names the clocks that are off, in the order of the nodes.
func (c *Cluster) wrongClocks() (list []string) {
	clocks := c.clocks()
	for _, node := range slices.Sorted(maps.Keys(clocks)) {
		if d := clocks[node]; d.Abs() >= clockApart {
			list = append(list, wrongClock(node, d, len(clocks)))
		}
	}
	return list
}
