package task

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"etcpve/agents/kit/history"
	"etcpve/cfs/format/secret"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/draft"
)

// A destructive request runs at most once, and only on the guest for which it was saved. Copies of
// the tree hold old requests, so saving one again says nothing about what its author wants now.

func (r Request) isDestructive() bool { return tasks.IsDestructive(r.Type, r.normalized().Params) }

// ranPath is the file on the node's own disk that says when a destructive named request has run.
// It is never removed. Secrets in the request do not count.
func (a *Agent) ranPath(f File) string {
	r := f.Request.normalized()
	r.Params = maps.Clone(r.Params)
	maps.DeleteFunc(r.Params, func(key, _ string) bool { return secret.IsKey(key) })
	return filepath.Join(a.LogDir, "requests-run", fmt.Sprintf("%x", sha256.Sum256([]byte(f.Name+"\n"+r.String()))))
}

// noteRun records that a named request has started its task.
func (a *Agent) noteRun(f File) error {
	if !f.Request.isDestructive() {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(a.ranPath(f)), 0o755); err != nil {
		return err
	}
	return draft.Save(a.ranPath(f), []byte(time.Now().UTC().Format(time.RFC3339)), 0o640)
}

// repeatHint tells how to run a destructive request a second time.
const repeatHint = "it deletes or overwrites data, so it runs only once: change its 'run' line or its name to run it again"

// whyStale says why a destructive request must not start a task; it is "" if it may.
func (a *Agent) whyStale(f File) (reason string, err error) {
	if f.Name == "" || !f.IsUnfinished() || !f.Request.isDestructive() {
		return "", nil
	}
	if when, err := os.ReadFile(a.ranPath(f)); err == nil {
		return fmt.Sprintf("this request ran at %s; %s", when, repeatHint), nil
	} else if !errors.Is(err, os.ErrNotExist) {
		return "", err
	}
	vmid, isGuest := layout.ParseVMID(f.Request.ID)
	if !isGuest || f.unsaved {
		return "", nil
	}
	saves, e1 := a.saves(f.Name)
	guest, e2 := history.GuestLifetime(a.Tree, vmid)
	if err := errors.Join(e1, e2); err != nil || len(saves) == 0 {
		return "", err
	}
	if !slices.ContainsFunc(saves, func(s save) bool { return s.version >= guest.Created.Index }) {
		return fmt.Sprintf("VMID %d was given to another guest after this request was saved", vmid), nil
	}
	return "", nil
}
