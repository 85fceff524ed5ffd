package etcpve

import (
	"context"
	"errors"
	"strconv"
	"time"

	"etcpve/agents/kit/method"
	"etcpve/agents/plan"
	"etcpve/agents/tools"
	"etcpve/agents/tools/etcpve/edit"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout/pvefs"
)

const (
	filesPlan          = "POST /etcpve/plan/files"
	defaultEditTimeout = 30 // seconds
)

var editExitCodes = map[error]int{
	edit.ErrRefused: exitRefused, edit.ErrFailed: exitRefused, edit.ErrNotConfirmed: exitChanges, edit.ErrUnknown: exitUnknown, edit.ErrConflict: exitConflict,
}

func editCommand(tree pvefs.Tree, planner *method.Method) cli.Command {
	return cli.Command{
		Words:   "edit",
		Summary: "Edit a file in your editor, check it, and save exactly what you have written.",
		Args:    []cli.Param{{Name: "file", Rule: schema.Text().Must().Help("A VMID, or the path of a file in /etc/pve.")}},
		Options: schema.Keys{
			"yes":     schema.Bool().Help("Do not ask before a change that interrupts a guest or cuts data off."),
			"resume":  schema.Bool().Help("Continue with the text that the last edit of this file has not saved."),
			"timeout": schema.Integer().Min(0).Else(defaultEditTimeout).Help("Seconds to wait for the file's status. 0 does not wait."),
		},
		Run: func(ctx context.Context, c *cli.Call) error {
			s := edit.Session{Tree: tree, In: c.In, Out: c.Out, Err: c.Err, Yes: c.Bool("yes"), Resume: c.Bool("resume"), Timeout: defaultEditTimeout * time.Second}
			if seconds, err := strconv.Atoi(c.Value("timeout")); err == nil {
				s.Timeout = time.Duration(seconds) * time.Second
			}
			if isTerminal(c) {
				s.Ask = func(ctx context.Context, question string) string { return ask(ctx, c, question) }
			}
			s.Plan = func(ctx context.Context, files plan.Files) (plan.Result, error) {
				answer, err := tools.Ask(ctx, planner, schema.Values{"files": plan.EncodeFiles(files)}, c)
				result, _ := answer.(plan.Result)
				return result, err
			}
			err := s.Run(ctx, c.Value("file"))
			for reason, code := range editExitCodes {
				if errors.Is(err, reason) {
					return &cli.Coded{Code: code, Err: err}
				}
			}
			return err
		},
	}
}
