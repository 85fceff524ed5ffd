package jobs

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"etcpve/cfs/format/upid"
	"etcpve/cfs/layout/pvefs"
)

// sharedDir has notes of the jobs that one node does for all, relative to the tree. They
// have the form of Proxmox VE's.
const sharedDir = "priv/jobs"

// A shared note says who has done a job last.
type shared struct {
	Node string `json:"node"`
	Time int64  `json:"time,omitempty"` // while there is no task yet
	UPID string `json:"upid,omitempty"`
}

func sharedPath(j Job) string { return filepath.Join(sharedDir, j.name()+".json") }

// share tells all nodes what this one has done.
func (a *Agent) share(j Job, task string) error {
	text, err := json.Marshal(shared{Node: a.Node, UPID: task})
	if err != nil {
		return err
	}
	path := sharedPath(j)
	if err := a.Tree.MkdirAll(filepath.Dir(path)); err != nil {
		return err
	}
	return a.Tree.Save(path, text)
}

// unshare removes the note of a job that is no more.
func (a *Agent) unshare(j Job) error {
	if err := a.Tree.Remove(sharedPath(j)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// LastRun returns when some node did a job for all, in seconds since 1970; 0 is never.
func LastRun(tree pvefs.Tree, kind, id string) int64 {
	text, err := tree.ReadFile(sharedPath(Job{Type: kind, ID: id}))
	var n shared
	if err != nil || json.Unmarshal(text, &n) != nil {
		return 0
	}
	if task, err := upid.Parse(n.UPID); err == nil {
		return task.StartTime
	}
	return n.Time
}
