package checks

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"etcpve/agents/alerts/problem"
	"etcpve/agents/kit/jobs"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/storage"
	"etcpve/cfs/format"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// To answer .drift, pmxcfs looks at every file. In a large cluster the check therefore pauses for a multiple of the time that it took.
const (
	filePauseFactor = 100
	maxFilePause    = 5 * time.Minute
)

// A fileCheck finds the files of this node and of the whole cluster that are not in effect.
type fileCheck struct {
	Options
	last []problem.Finding
	next time.Time
}

func (c *fileCheck) look(_ context.Context, s *Snapshot) (all []problem.Finding, _ error) {
	began := time.Now()
	if began.Before(c.next) {
		return c.last, nil
	}
	drift, err := view.Of(c.Tree).Text(".drift")
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(drift) {
		kind, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		path, reason, _ := strings.Cut(rest, ": ")
		if f, ok := c.fileFinding(s, kind, path, reason); ok {
			all = append(all, f)
		}
	}
	for _, f := range format.Files() {
		isOfStandalone := f.Pattern == corosync.File && !s.Members.Cluster // it has no such file, and strandedGuests says the same
		if !f.IsShared() || layout.IsPrivate(f.Pattern) || isOfStandalone {
			continue
		}
		if warnings := reconcile.Read(c.Tree, f.Pattern).Values("warning"); warnings != nil {
			all = append(all, found(problem.Problem{Condition: problem.FileWarning, Object: f.Pattern}, f.Pattern+" has a warning: "+firstOf(warnings)))
		}
	}
	all = append(all, c.strandedGuests(s)...)
	c.last, c.next = all, began.Add(min(filePauseFactor*time.Since(began), maxFilePause))
	return all, nil
}

// strandedGuests finds the guests that a standalone node has under another name, as after a change of its host name.
func (c *fileCheck) strandedGuests(s *Snapshot) (all []problem.Finding) {
	counts := map[string]int{}
	for _, g := range s.Guests {
		if g.Node != c.Node && !s.Members.Cluster {
			counts[g.Node]++
		}
	}
	for _, node := range slices.Sorted(maps.Keys(counts)) {
		all = append(all, found(problem.Problem{Condition: problem.FileFailed, Object: "nodes/" + node}, fmt.Sprintf(
			"The guests in nodes/%s (%d) cannot run, because this node is named %s. If its host name has changed, run: pvecm rename %[1]s %[3]s", node, counts[node], c.Node)))
	}
	return all
}

// fileFinding turns a line of .drift into a finding, unless another node or another check reports it.
func (c *fileCheck) fileFinding(s *Snapshot, kind, path, reason string) (f problem.Finding, ok bool) {
	p, name := ownerOf(s, path)
	_, isPower := layout.PowerOf(path) // its status repeats that of the guest
	if isPower || p.Node != "" && p.Node != c.Node {
		return f, false
	}
	hasOwnCheck := path == storage.File || path == jobs.File || slices.Contains(replicationFiles, path)
	switch kind {
	case string(reconcile.Failed):
		p.Condition = problem.FileFailed
		return found(p, name+" could not be applied: "+reason), !hasOwnCheck
	case string(reconcile.Unknown):
		p.Condition = problem.FileFailed
		return unknown(p), true
	case string(reconcile.Deferred):
		p.Condition = problem.FilePending
		return found(p, name+" is not in effect yet: "+reason), true
	case "running", "paused":
		p.Condition = problem.GuestWithoutFile
		return found(p, s.describeGuest(guestAt(path))+" is "+kind+", but has no configuration file"), true
	case "added", "changed", "removed":
		p.Condition, p.Object = problem.GitDrift, path
		return found(p, path+" was "+kind+" locally, and differs from the git repository"), true
	}
	return f, false
}

func guestAt(path string) layout.Guest {
	g, _ := layout.GuestOf(path)
	return g
}

// ownerOf returns the node and guest that a file belongs to, and what a message calls the file.
func ownerOf(s *Snapshot, path string) (p problem.Problem, name string) {
	if g, ok := layout.GuestOf(path); ok {
		return problem.Problem{Node: g.Node, VMID: g.VMID}, "The configuration of " + strings.Replace(s.describeGuest(g), "Container", "container", 1)
	}
	p.Object = path
	if vmid, ok := layout.FirewallOf(path); ok {
		p.Node, p.VMID = s.Guests[vmid].Node, vmid
	} else if rest, ok := strings.CutPrefix(path, "nodes/"); ok {
		p.Node, _, _ = strings.Cut(rest, "/")
	}
	return p, path
}
