package wiring

import (
	"context"
	"log/slog"

	"etcpve/agents/access"
	"etcpve/agents/kit/tx"
	"etcpve/agents/plan"
	"etcpve/agents/plan/cluster"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// transactionPlans is the agent that answers the readers of .tx/NAME/.plan.
type transactionPlans struct {
	tree pvefs.Tree
	plan plan.Func
}

func newTransactionPlans(p env, _ *slog.Logger) (agent, error) {
	return transactionPlans{p.Tree, p.clusterPlan(access.NewAuthenticator(p.Tree))}, nil
}

// Run answers until ctx ends.
func (a transactionPlans) Run(ctx context.Context) error {
	tx.ServePlans(ctx, a.tree, func(ctx context.Context, files map[string][]byte) (string, error) {
		warnings := cluster.AsSaved(view.Of(a.tree), files)
		r, err := a.plan(ctx, files)
		r.Warnings = append(r.Warnings, warnings...)
		return r.String(), err
	})
	return nil
}
