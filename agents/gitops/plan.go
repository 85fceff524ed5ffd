package gitops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"etcpve/agents/gitops/gitcall"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/tx"
	"etcpve/agents/treesync"
)

// planHead reports what applying the head of the branch would do.
func (r *round) planHead(ctx context.Context, commits []gitcall.Commit) error {
	steps, err := r.foldCommits(ctx, commits)
	if len(steps) == 0 {
		return err
	}
	head := steps[len(steps)-1]
	s, err := r.readCommit(ctx, head.Commit)
	if err == nil {
		err = r.planStep(ctx, head, s.Files)
	}
	if err != nil {
		return fmt.Errorf("commit %s by %s would be refused: %w", short(head.Hash), authorOf(head.Commit), err)
	}
	r.pending = append(r.pending, reconcile.Pending{Key: "mode", Reason: fmt.Sprintf("commit %s is not applied while the mode is plan", short(head.Hash))})
	r.facts = append(r.facts, remarksOn(s)...)
	return nil
}

func (r *round) planStep(ctx context.Context, head step, files treesync.Files) error {
	var first, then []treesync.Change
	m, err := r.removalBefore(ctx, head)
	if m != nil {
		first, then, err = r.previewRemoval(ctx, m, files)
	} else if err == nil {
		then, err = r.changesTo(ctx, files)
	}
	for _, file := range r.skipped {
		r.plan = append(r.plan, "skip "+file)
	}
	if err != nil {
		return err
	}
	for _, c := range slices.Concat(first, then) {
		r.plan = append(r.plan, describe(c, "create", "change", "remove"))
		for _, conflict := range c.Conflicts {
			r.plan = append(r.plan, fmt.Sprintf("conflict in %s: %s was also changed in the cluster", c.Path, conflict))
		}
	}
	r.plan = limited(r.plan)
	// While a guest is there, the agents and the file system would take its successor for an edit of it.
	then = slices.DeleteFunc(then, func(c treesync.Change) bool {
		vmid := treesync.VMIDOf(c.Path)
		return vmid != 0 && slices.ContainsFunc(first, func(removed treesync.Change) bool { return treesync.VMIDOf(removed.Path) == vmid })
	})
	return errors.Join(r.planTransaction(ctx, head.Commit, first), r.planTransaction(ctx, head.Commit, then))
}

// planTransaction adds what the agents would do after some changes, and checks that these would be accepted.
func (r *round) planTransaction(ctx context.Context, head gitcall.Commit, changes []treesync.Change) error {
	if len(changes) == 0 {
		return nil
	}
	files := treesync.Batch(changes)
	result, err := r.Plan(ctx, files)
	if err != nil {
		return err
	}
	r.plan = append(r.plan, limited(strings.Split(strings.TrimSpace(result.String()), "\n"))...)
	t, err := tx.Open(r.Tree, tx.Options{Author: authorOf(head), Message: messageOf(head)})
	if err != nil {
		return err
	}
	defer t.Discard()
	if err := t.Put(files); err != nil {
		return err
	}
	return t.Check()
}
