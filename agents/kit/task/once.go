package task

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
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

// A list of the destructive requests that have run has a line "DIGEST TIME" for each, oldest first.
const (
	ranListHeader = "format 1\n"
	maxRanList    = 2000 // requests
)

// ranLists returns the lists for a request. The one on the node's own disk survives an older copy of
// the tree, and the one in the tree follows a guest to another node.
func (a *Agent) ranLists(f File) []string {
	lists := []string{filepath.Join(a.LogDir, "requests-run.list")}
	if _, isGuest := layout.ParseVMID(f.Request.ID); isGuest {
		lists = append(lists, filepath.Join(a.Tree, "priv/requests-run"))
	}
	return lists
}

// requestDigest identifies a named request. Secrets in it do not count.
func requestDigest(f File) string {
	r := f.Request.normalized()
	r.Params = maps.Clone(r.Params)
	maps.DeleteFunc(r.Params, func(key, _ string) bool { return secret.IsKey(key) })
	sum := sha256.Sum256([]byte(f.Name + "\n" + r.String()))
	return fmt.Sprintf("%x", sum[:12])
}

// noteRun records that a named request has started its task.
func (a *Agent) noteRun(f File) (err error) {
	if !f.Request.isDestructive() {
		return nil
	}
	line := requestDigest(f) + " " + time.Now().UTC().Format(time.RFC3339) + "\n"
	add := func(list string) (string, error) {
		lines := append(slices.Collect(strings.Lines(strings.TrimPrefix(list, ranListHeader))), line)
		return ranListHeader + strings.Join(lines[max(0, len(lines)-maxRanList):], ""), nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), claimWait) // the task has started, so a stop of the agent must not lose the note
	defer cancel()
	for _, path := range a.ranLists(f) {
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700), draft.Edit(ctx, path, 0o600, add))
	}
	return err
}

// ranAt returns when a destructive request has run, or "".
func (a *Agent) ranAt(f File) (string, error) {
	for _, path := range a.ranLists(f) {
		list, err := os.ReadFile(path)
		if ignoreMissing(err) != nil {
			return "", err
		}
		if _, rest, found := strings.Cut(string(list), "\n"+requestDigest(f)+" "); found {
			when, _, _ := strings.Cut(rest, "\n")
			return when, nil
		}
	}
	return "", nil
}

// repeatHint tells how to run a destructive request a second time.
const repeatHint = "it deletes or overwrites data, so it runs only once: change its 'run' line or its name to run it again"

// whyStale says why a destructive request must not start a task; it is "" if it may.
func (a *Agent) whyStale(f File) (reason string, err error) {
	if f.Name == "" || !f.IsUnfinished() || !f.Request.isDestructive() {
		return "", nil
	}
	if when, err := a.ranAt(f); err != nil {
		return "", err
	} else if when != "" {
		return fmt.Sprintf("this request ran at %s; %s", when, repeatHint), nil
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
