// Package verify compares the files of guests with the processes and volumes on the nodes, and says
// what differs and how to mend it. It changes nothing.
//
// Each node checks its own guests and storages. What a node cannot check is a finding too.
package verify

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"etcpve/agents/kit/wait"
)

// A Kind is a class of findings. etcpve(1) describes each.
type Kind string

// The kinds of findings.
const (
	RunsTwice          Kind = "runs-twice"
	RunsElsewhere      Kind = "runs-elsewhere"
	RunsWithoutConfig  Kind = "runs-without-config"
	MissingVolume      Kind = "missing-volume"
	OrphanVolume       Kind = "orphan-volume"
	MissingSnapshot    Kind = "missing-snapshot"
	OrphanSnapshot     Kind = "orphan-snapshot"
	IncompleteSnapshot Kind = "incomplete-snapshot"
	StaleLock          Kind = "stale-lock"
	StaleMemory        Kind = "stale-memory"
	StaleRecord        Kind = "stale-record"
	NotChecked         Kind = "not-checked"
)

// A Finding is one difference between the files and the nodes.
type Finding struct {
	Kind   Kind   `json:"kind"`
	VMID   uint32 `json:"vmid,omitempty"`
	Node   string `json:"node,omitempty"` // where to follow the advice; "" for any node
	Volume string `json:"volume,omitempty"`
	Text   string `json:"text"`
	Advice string `json:"advice"`
}

// A Report is the result of one node's check.
type Report struct {
	Findings []Finding `json:"findings,omitempty"`
	Running  []uint32  `json:"running,omitempty"` // without the guests that a task works on
}

// An AskFunc returns the report of a node.
type AskFunc func(ctx context.Context, node string) (Report, error)

// Collect asks all nodes at once, and returns their findings in the order of the VMIDs.
func Collect(ctx context.Context, nodes []string, ask AskFunc) []Finding {
	reports := make([]Report, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() {
			var err error
			if reports[i], err = ask(ctx, node); err != nil {
				reports[i] = Report{Findings: []Finding{{Kind: NotChecked, Node: node, Text: fmt.Sprintf("node %s was not checked: %s", node, err),
					Advice: "check that the node is online, has quorum, and runs pveagent of this release"}}}
			}
		})
	}
	asking.Wait()

	found, runsOn := map[Finding]bool{}, map[uint32][]string{} // every node reports what it sees on a shared storage
	for i, r := range reports {
		for _, f := range r.Findings {
			found[f] = true
		}
		for _, vmid := range r.Running {
			runsOn[vmid] = append(runsOn[vmid], nodes[i])
		}
	}
	for vmid, on := range runsOn {
		if len(on) > 1 {
			found[Finding{Kind: RunsTwice, VMID: vmid, Text: fmt.Sprintf("guest %d runs on the nodes %s", vmid, strings.Join(on, " and ")),
				Advice: fmt.Sprintf("kill its process on each node that /etc/pve/.holders/%d does not name, then check its file systems", vmid)}] = true
		}
	}
	return slices.SortedFunc(maps.Keys(found), func(a, b Finding) int {
		return cmp.Or(cmp.Compare(a.VMID, b.VMID), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Text, b.Text))
	})
}

// recheckDelay is how long the agents get to catch up with a guest that has just changed.
const recheckDelay = 2 * time.Second

// collectLasting is Collect for a cluster that is in use. The check takes no locks, so it reports a
// difference only if a second look shows it too.
func collectLasting(ctx context.Context, nodes []string, ask AskFunc) ([]Finding, error) {
	first := Collect(ctx, nodes, ask)
	if !slices.ContainsFunc(first, func(f Finding) bool { return f.Kind != NotChecked }) {
		return first, nil
	}
	if err := wait.Sleep(ctx, recheckDelay); err != nil {
		return nil, err
	}
	wasUnchecked := func(f Finding) bool { return f.Kind == NotChecked }
	second := Collect(ctx, nodes, ask)
	if slices.ContainsFunc(first, func(f Finding) bool { return wasUnchecked(f) && !slices.Contains(second, f) }) {
		return second, nil // it has seen more than the first
	}
	return slices.DeleteFunc(second, func(f Finding) bool { return !wasUnchecked(f) && !slices.Contains(first, f) }), nil
}
