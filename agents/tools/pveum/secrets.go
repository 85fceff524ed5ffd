package pveum

import (
	"context"
	"fmt"

	"etcpve/agents/access/accounts"
	"etcpve/agents/kit/audit"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/clusterlog"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout/pvefs"
)

// restoreSecretsCommand has no API method: whoever may add a user must not get an earlier user's secrets.
func restoreSecretsCommand(tree pvefs.Tree) cli.Command {
	return cli.Command{
		Words:   "user restore-secrets",
		Summary: "Restore the password, second factors and token secrets that an edit of user.cfg has deleted. Newer ones stay.",
		Args:    []cli.Param{{Name: "id", Rule: schema.Text().Must().Help("A user, as name@realm, or a single token, as name@realm!token.")}},
		Options: schema.Keys{
			"from":    schema.Named("pve-userid").Help("The earlier name of a user who was renamed."),
			"discard": schema.Bool().Help("Restore nothing, and end the warning in the status of user.cfg."),
		},
		Run: func(ctx context.Context, c *cli.Call) error {
			all := accounts.Accounts{Tree: tree}
			if c.Bool("discard") {
				return all.DiscardSecrets(ctx, c.Value("id"))
			}
			restored, err := all.RestoreSecrets(ctx, c.Value("id"), c.Value("from"))
			for _, line := range restored {
				audit.Log(tree, clusterlog.Access, clusterlog.Info, user.Root, line)
				fmt.Fprintln(c.Out, line)
			}
			return err
		},
	}
}
