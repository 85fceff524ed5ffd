package main

import (
	"context"

	"etcpve/cfs/mount/transaction"
	"etcpve/cfs/policy"
)

// checkPolicies runs the installed policy checks on a transaction.
func (d *daemon) checkPolicies(ctx context.Context, r transaction.Review) error {
	return policy.Run(ctx, policy.Installed(d.tree), policy.Transaction{
		Author: r.Author, Message: r.Message, Before: d.o.mount, After: r.Dir, Files: r.Files, Changes: r.Changes, Diff: r.Diff,
	})
}
