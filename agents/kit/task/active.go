package task

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/upid"
	"etcpve/cfs/layout/statefile"
)

// An entry is a task that runs, or one that ended.
type entry struct {
	id     upid.UPID
	end    int64 // 0 while it runs
	status string
}

// maxRecent is how many ended tasks are listed beside those that run.
const maxRecent = 25

// String is the entry as a line of the file "active": the UPID, whether it is
// in the index, and how it ended.
func (e entry) String() string {
	if e.end == 0 {
		return e.id.String() + " 0"
	}
	return fmt.Sprintf("%s 1 %08X %s", e.id, e.end, e.status)
}

var activeLine = lazyregexp.New(`^(\S+) [01](?: ([0-9A-Za-z]{8})(?: (\S.*))?)?$`)

// readActive reads the file "active", without the running tasks whose processes have died.
func (a *Agent) readActive() (all []entry) {
	text, _ := os.ReadFile(filepath.Join(a.LogDir, "active")) // the list begins anew where there is none
	for line := range strings.Lines(string(text)) {
		m := activeLine.FindStringSubmatch(strings.TrimRight(line, "\n"))
		if m == nil {
			continue
		}
		id, err := upid.Parse(m[1])
		end, _ := strconv.ParseInt(m[2], 16, 64) // 0 while it runs
		if err == nil && (end != 0 || a.hasProcess(id)) {
			all = append(all, entry{id, end, m[3]})
		}
	}
	return all
}

// hasProcess reports whether the agent that has claimed a task, or its worker, still runs.
func (a *Agent) hasProcess(id upid.UPID) bool {
	if a.mine(id) || isClaimantAlive(id) {
		return true
	}
	_, isAlive := a.Workers.find(id.String())
	return isAlive
}

// Runs reports whether a node's list of tasks says that one runs: the tree with its file may
// be away, as while the node joins a cluster.
func Runs(logs string, id upid.UPID) bool {
	text, err := os.ReadFile(filepath.Join(logs, "active"))
	return err == nil && strings.Contains("\n"+string(text), "\n"+entry{id: id}.String()+"\n")
}

// listLockTimeout is how long another process may take to change the list.
const listLockTimeout = 5 * time.Second

// note lists a task that has begun, or ended. A full disk loses the list only.
func (a *Agent) note(e entry) {
	if err := a.updateActive(e); err != nil {
		a.Log.Warn("cannot write the list of active tasks", "err", err)
	}
}

func (a *Agent) updateActive(e entry) error {
	a.listing.Lock()
	defer a.listing.Unlock()
	if err := os.MkdirAll(a.LogDir, 0o755); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), listLockTimeout)
	defer cancel()
	unlock, err := host.Flock(ctx, filepath.Join(a.LogDir, ".active.lock")) // workers change it too
	if err != nil {
		return err
	}
	defer unlock()
	var b strings.Builder
	ended := 0
	others := slices.DeleteFunc(a.readActive(), func(other entry) bool { return other.id == e.id })
	for _, e := range append([]entry{e}, others...) {
		if e.end != 0 {
			ended++
		}
		if e.end == 0 || ended <= maxRecent {
			fmt.Fprintln(&b, e)
		}
	}
	// Without fsync, which every verb would wait for twice: a damaged list only begins anew.
	return statefile.WriteUnsynced(filepath.Join(a.LogDir, "active"), []byte(b.String()), 0o640)
}
