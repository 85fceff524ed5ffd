package main

import (
	"context"

	"etcpve/cfs/mount/transaction"
	"etcpve/cfs/policy"
)

// checkPolicies runs the installed policy checks on a transaction.
func (d *daemon) checkPolicies(ctx context.Context, r transaction.Review) error {
	checks := policy.Installed(d.tree)
	if len(checks) == 0 { // the diff of a large transaction takes time
		return nil
	}
	return policy.Run(ctx, checks, policy.Transaction{
		Author: r.Author, Message: r.Message, Before: d.o.mount, After: r.Dir, Files: r.Files(), Changes: r.Changes(), Diff: r.Diff(),
	})
}
