package gitops

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"

	"etcpve/agents/gitops/gitcall"
	"etcpve/agents/treesync"
	"etcpve/cfs/layout"
)

// foldCommits leaves out the commits after which a guest or file would be in another state than at the
// head. Their changes come with a later commit, so agents act only on what a plan of the head shows:
// a disk that one commit grows and the next one reverts never grows. The other commits stay, so that
// the history names their authors.
func (r *round) foldCommits(ctx context.Context, commits []gitcall.Commit) (applied []gitcall.Commit, err error) {
	if len(commits) < 2 {
		return commits, nil
	}
	before, err := r.appliedFiles(ctx)
	if err != nil {
		return nil, err
	}
	changed, lastChange := make([]map[string]bool, len(commits)), map[string]int{}
	for i, c := range commits {
		s, err := r.Read(ctx, c.Hash)
		if err != nil {
			return nil, err
		}
		if len(s.Files) > 0 { // else it is refused
			changed[i], before = changedSubjects(before, s.Files), s.Files
		}
		for subject := range changed[i] {
			lastChange[subject] = i
		}
	}
	settledAt, folded := 0, 0
	for i, c := range commits {
		for subject := range changed[i] {
			settledAt = max(settledAt, lastChange[subject])
		}
		if i < settledAt {
			folded++
			continue
		}
		if folded > 0 {
			c.Subject = fmt.Sprintf("(%d commits) %s", folded+1, c.Subject)
		}
		applied, folded = append(applied, c), 0
	}
	return applied, nil
}

// changedSubjects returns the VMIDs of the guests whose files differ, and the paths of other files that do.
func changedSubjects(before, after treesync.Files) map[string]bool {
	subjects, all := map[string]bool{}, treesync.Files{}
	maps.Copy(all, before)
	maps.Copy(all, after)
	for path := range all {
		if (before[path] == nil) == (after[path] == nil) && bytes.Equal(before[path], after[path]) {
			continue
		}
		if vmid := vmidOf(path); vmid != 0 {
			path = fmt.Sprint(vmid)
		}
		subjects[path] = true
	}
	return subjects
}

// vmidOf returns the guest that a configuration, power or firewall file belongs to, and 0 for other files.
func vmidOf(path string) uint32 {
	g, _ := layout.GuestOf(path)
	power, _ := layout.PowerOf(path)
	rules, _ := layout.FirewallOf(path)
	return cmp.Or(g.VMID, power, rules)
}
