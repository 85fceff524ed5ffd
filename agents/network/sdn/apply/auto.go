package apply

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"time"

	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/sdn/staged"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// NewLoop returns the loop that applies saved changes by itself if datacenter.cfg has
// "sdn-apply: auto". It runs on every node, and the first one to get the lock does the work.
func NewLoop(name string, tree pvefs.Tree, node string, log *slog.Logger) *reconcile.Loop {
	return reconcile.NewLoop(automatic{tree}, reconcile.Options{
		Name: name, Tree: tree, Node: node, Log: log, Keys: reconcile.OneKey("auto-apply"),
		Settle: 500 * time.Millisecond, // for an editor that saves a file in several steps
	})
}

type automatic struct{ tree pvefs.Tree }

// waiting is the saved changes that are not applied.
type waiting struct {
	changes []sdn.Change
	isDue   bool
	reason  string
}

// Desired returns the changes, and whether they are to be applied now.
func (automatic) Desired(v *view.View, _ string) (waiting, error) {
	s, err := staged.Read(v)
	if err != nil || len(s.Changes) == 0 {
		return waiting{}, err
	}
	return waiting{s.Changes, s.IsAutomatic && !s.IsLocked && len(s.Problems) == 0, s.WaitsFor()}, nil
}

// Observe has nothing to look at: the applied configuration is in the tree.
func (automatic) Observe(context.Context, string, waiting) (struct{}, error) { return struct{}{}, nil }

// A commit applies changes.
type commit []sdn.Change

func (commit) String() string { return "apply the SDN configuration" }

// Describe names the first changes.
func (c commit) Describe() reconcile.Step {
	step := reconcile.Step{Object: "SDN configuration", Verb: "apply"}
	var reasons []string
	for i, change := range c {
		step.Interrupts = step.Interrupts || change.State != sdn.New
		if i < 10 {
			reasons = append(reasons, change.Object()+" is "+change.State)
		}
	}
	step.Reason = strings.Join(reasons, ", ")
	return step
}

// Plan has at most one action.
func (automatic) Plan(w waiting, _ struct{}) []commit {
	if !w.isDue {
		return nil
	}
	return []commit{w.changes}
}

// Apply commits the configuration, unless another node has done so.
func (a automatic) Apply(ctx context.Context, key string, _ commit) error {
	err := WithToken(ctx, a.tree, "", func(context.Context) error {
		w, err := a.Desired(view.Of(a.tree), key)
		if w.isDue {
			_, err = Commit(a.tree)
		}
		return err
	})
	if errors.Is(err, ErrLocked) {
		return nil
	}
	return err
}

// Report tells plans what waits. The file system derives the status of the files itself.
func (automatic) Report(_ string, w waiting, _ struct{}, _ error) (r reconcile.Report) {
	if len(w.changes) > 0 && !w.isDue {
		r.Pending = []reconcile.Pending{{Key: "SDN configuration", Reason: "not applied yet: " + w.reason}}
	}
	return r
}
