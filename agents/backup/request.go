package backup

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	choice "etcpve/agents/backup/jobs"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/jobs"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A Cluster is what jobs choose their guests from.
type Cluster struct {
	Guests []layout.Guest
	users  string // the text of user.cfg, which has the pools
}

// Look reads the guests and pools of the cluster whose file system is at tree.
func Look(tree pvefs.Tree) (c Cluster, err error) {
	text, err := tree.ReadFile(user.File)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return c, err
	}
	c.users = string(text)
	c.Guests, err = guestkit.All(tree)
	return c, err
}

// Chosen returns the VMIDs that a job is for, by node. Those that exist nowhere have
// none.
func (c Cluster) Chosen(job map[string]string) (map[string][]uint32, error) {
	if err := guestkit.HasPool(c.users, job["pool"]); err != nil {
		return nil, err
	}
	return choice.Guests(job, c.Guests, func(id string) []uint32 { return guestkit.PoolMembers(c.users, id) })
}

// Uncovered returns the guests that no job backs up. A job that is disabled backs up none, nor
// does one on the nodes where it is blocked.
func (c Cluster) Uncovered(all []jobs.Job) (left []layout.Guest, err error) {
	covered := map[uint32]bool{}
	for _, job := range all {
		if !job.Enabled() {
			continue
		}
		byNode, e := c.Chosen(choice.Settings(job.Values))
		err = errors.Join(err, e)
		for node, vmids := range byNode {
			for _, vmid := range vmids {
				covered[vmid] = covered[vmid] || !slices.Contains(job.Blocked, node)
			}
		}
	}
	for _, g := range c.Guests {
		if !covered[g.VMID] {
			left = append(left, g)
		}
	}
	return left, err
}

// notForRuns are settings of jobs that are about when, where and of whom, which a run
// does not ask for again.
var notForRuns = []string{"comment", "enabled", "exclude", "node", "pool", "quiet", "repeat-missed", "schedule", "stop", "all", "vmid"}

// OnNode returns those of a job's guests that a node has, and those that exist nowhere, so that
// somebody hears of them.
func (c Cluster) OnNode(node string, job map[string]string) ([]uint32, error) {
	if only := job["node"]; only != "" && only != node {
		return nil, nil
	}
	byNode, err := c.Chosen(job)
	return slices.Sorted(slices.Values(slices.Concat(byNode[node], byNode[choice.Nowhere]))), err
}

// Request is the task by which a node backs up guests with the settings of a job.
func Request(caller string, job map[string]string, vmids []uint32) *task.Request {
	r := &task.Request{Type: Task, User: caller, Params: maps.Clone(job)}
	maps.DeleteFunc(r.Params, func(key, _ string) bool { return slices.Contains(notForRuns, key) })
	r.Params["vmid"] = strings.Trim(strings.ReplaceAll(fmt.Sprint(vmids), " ", ","), "[]")
	if len(vmids) == 1 {
		r.ID = fmt.Sprint(vmids[0])
	}
	if schema.IsTrue(job["stop"], false) {
		r.Params[stopOthersKey] = "1"
	}
	return r
}
