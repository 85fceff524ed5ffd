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

	"etcpve/agents/kit/host"
	"etcpve/cfs/format/secret"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/layout/statefile"
)

// A destructive request runs at most once. Copies of the tree hold old requests, so saving one again
// says nothing about what its author wants now.

func (r Request) isDestructive() bool { return tasks.IsDestructive(r.Type, r.normalized().Params) }

// A list of the destructive requests that have run has a line "DIGEST TIME" for each, oldest first.
const (
	ranListHeader = "format 1\n"
	maxRanList    = 2000 // requests
)

// ranListName is the list of the destructive requests.
const ranListName = "requests-run"

// A list has two copies. The one on the node's own disk survives an older copy of the tree, and the one
// in the tree follows a guest to another node.

func (a *Agent) localList(name string) string { return filepath.Join(a.LogDir, name+".list") }

// sharedList returns the copy in the tree, if a request belongs there.
func sharedList(name string, f File) (path string, isNeeded bool) {
	_, isGuest := layout.ParseVMID(f.Request.ID)
	return "priv/" + name, isGuest || name == guestListName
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
func (a *Agent) noteRun(f File) error {
	if !f.Request.isDestructive() {
		return nil
	}
	return a.addToList(ranListName, f, time.Now().UTC().Format(time.RFC3339))
}

// addToList makes a request's line the last one of a list.
func (a *Agent) addToList(name string, f File, value string) (err error) {
	prefix := requestDigest(f) + " "
	add := func(list string) (string, error) {
		lines := slices.Collect(strings.Lines(strings.TrimPrefix(list, ranListHeader)))
		lines = append(slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, prefix) }), prefix+value+"\n")
		return ranListHeader + strings.Join(lines[max(0, len(lines)-maxRanList):], ""), nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), claimWait) // the task has started, so a stop of the agent must not lose the note
	defer cancel()
	err = editLocalFile(ctx, a.localList(name), add)
	if path, isNeeded := sharedList(name, f); isNeeded {
		err = errors.Join(err, a.Tree.MkdirAll("priv"), a.Tree.Edit(ctx, path, add))
	}
	return err
}

// editLocalFile changes a file on the node's own disk, which several processes write.
func editLocalFile(ctx context.Context, path string, change func(string) (string, error)) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	unlock, err := host.Flock(ctx, path+".lock")
	if err != nil {
		return err
	}
	defer unlock()
	old, err := os.ReadFile(path)
	if pvefs.IgnoreMissing(err) != nil {
		return err
	}
	text, err := change(string(old))
	if err != nil {
		return err
	}
	return statefile.WriteUnsynced(path, []byte(text), 0o600)
}

// findInList returns the value of a request's line in a list, or "".
func (a *Agent) findInList(name string, f File) (string, error) {
	prefix := "\n" + requestDigest(f) + " "
	list, err := os.ReadFile(a.localList(name))
	isOnlyShared := pvefs.IgnoreMissing(err) == nil && !strings.Contains(string(list), prefix)
	if path, isNeeded := sharedList(name, f); isNeeded && isOnlyShared {
		list, err = a.Tree.ReadFile(path)
	}
	_, rest, _ := strings.Cut(string(list), prefix)
	value, _, _ := strings.Cut(rest, "\n")
	return value, pvefs.IgnoreMissing(err)
}

// wasClaimed reports whether a request of Asking has been saved a second time. A writer repeats a save
// that was interrupted or not answered, although it may have been committed.
func (a *Agent) wasClaimed(f File) (bool, error) {
	if !strings.HasPrefix(f.Name, ownPrefix) || f.Request.Params[requestKey] != f.Name {
		return false, nil
	}
	_, err := a.Tree.Stat(filepath.Join(layout.ClaimedDir, f.Name))
	return err == nil, pvefs.IgnoreMissing(err)
}

// repeatHint tells how to run a destructive request a second time.
const repeatHint = "it deletes or overwrites data, so it runs only once: change its 'run' line or its name to run it again"

// whyStale says why a request must not start a task; it is "" if it may.
func (a *Agent) whyStale(f File, s State) (reason string, err error) {
	if f.Name == "" || !f.IsUnfinished() {
		return "", nil
	}
	if f.Request.isDestructive() {
		if when, err := a.findInList(ranListName, f); err != nil {
			return "", err
		} else if when != "" {
			return fmt.Sprintf("this request ran at %s; %s", when, repeatHint), nil
		}
	}
	if reason, err = a.whyRanForOtherGuest(f); reason != "" || err != nil {
		return reason, err
	}
	// Reading the history takes a write to the database, and each start of a guest comes here.
	isFresh := s.Now.Sub(s.Written) <= 2*time.Second && !f.Request.isDestructive()
	if isFresh || f.unsaved {
		return "", nil
	}
	return a.whySavedForOtherGuest(f.Name, f.Request, lastSave)
}
