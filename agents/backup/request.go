package backup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	choice "etcpve/agents/backup/jobs"
	"etcpve/agents/guest"
	"etcpve/agents/kit/jobs"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout"
)

// A Cluster is what jobs choose their guests from.
type Cluster struct {
	Guests []layout.Guest
	users  string // the text of user.cfg, which has the pools
}

// Look reads the guests and pools of the cluster whose file system is at tree.
func Look(tree string) (c Cluster, err error) {
	text, err := os.ReadFile(filepath.Join(tree, user.File))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return c, err
	}
	c.users = string(text)
	c.Guests, err = guest.All(tree)
	return c, err
}

// Chosen returns the VMIDs that a job is for, by node. Those that exist nowhere have
// none.
func (c Cluster) Chosen(job map[string]string) (map[string][]uint32, error) {
	if err := guest.HasPool(c.users, job["pool"]); err != nil {
		return nil, err
	}
	return choice.Guests(job, c.Guests, func(id string) []uint32 { return guest.PoolMembers(c.users, id) })
}

// Uncovered returns the guests that no job backs up: one that is switched off does not.
func (c Cluster) Uncovered(all []map[string]string) (left []layout.Guest, err error) {
	covered := map[uint32]bool{}
	for _, job := range all {
		if job["enabled"] == "0" {
			continue
		}
		byNode, e := c.Chosen(job)
		err = errors.Join(err, e)
		for _, vmids := range byNode {
			for _, vmid := range vmids {
				covered[vmid] = true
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

// Jobs says what the jobs of jobs.cfg are that make backups. Tried has the outcomes of
// trials.
func Jobs(tree, node string, tried Tried) jobs.Kind {
	return jobs.Kind{
		Request: func(j jobs.Job) (*task.Request, error) {
			job := choice.Settings(j.Values)
			job["job-id"] = j.ID
			return Request(tree, node, user.Root, job)
		},
		Remarks: func(all []jobs.Job) ([]reconcile.Line, error) { return remarks(tree, all) },
		Local: func() []reconcile.Line {
			all, _ := guest.All(tree) // Remarks tells of the error
			return tried.lines(node, all)
		},
	}
}

// mostNamed is how many guests a status names: a document has 32 KiB.
const mostNamed = 500

// remarks name the guests of the cluster that no job backs up.
func remarks(tree string, all []jobs.Job) ([]reconcile.Line, error) {
	c, err := Look(tree)
	if err != nil {
		return nil, err
	}
	var sections []map[string]string
	for _, j := range all {
		sections = append(sections, choice.Settings(j.Values))
	}
	left, err := c.Uncovered(sections)
	if len(left) == 0 {
		return nil, err
	}
	slices.SortFunc(left, func(a, b layout.Guest) int { return cmp.Compare(a.VMID, b.VMID) })
	var vmids []string
	for _, g := range left[:min(len(left), mostNamed)] {
		vmids = append(vmids, fmt.Sprint(g.VMID))
	}
	if len(left) > mostNamed {
		vmids = append(vmids, fmt.Sprintf("and %d more", len(left)-mostNamed))
	}
	return []reconcile.Line{{Key: "not backed up", Value: strings.Join(vmids, " ")}}, err
}

// notForRuns are settings of jobs that are about when, where and of whom, which a run
// does not ask for again.
var notForRuns = []string{"comment", "enabled", "exclude", "node", "pool", "quiet", "repeat-missed", "schedule", "all", "vmid"}

// Request is the task by which a node backs up those of a job's guests that it has, and
// those that exist nowhere, so that somebody hears of them. It is nil where there are
// none.
func Request(tree, node, caller string, job map[string]string) (*task.Request, error) {
	c, err := Look(tree)
	if err != nil {
		return nil, err
	}
	byNode, err := c.Chosen(job)
	if err != nil {
		return nil, err
	}
	chosen := slices.Concat(byNode[node], byNode[choice.Nowhere])
	if len(chosen) == 0 {
		return nil, nil
	}
	slices.Sort(chosen)
	r := &task.Request{Type: Task, User: caller, Params: maps.Clone(job)}
	maps.DeleteFunc(r.Params, func(key, _ string) bool { return slices.Contains(notForRuns, key) })
	r.Params["vmid"] = strings.Trim(strings.ReplaceAll(fmt.Sprint(chosen), " ", ","), "[]")
	if len(chosen) == 1 {
		r.ID = fmt.Sprint(chosen[0])
	}
	return r, nil
}
