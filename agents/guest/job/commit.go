package job

import (
	"context"

	"etcpve/agents/guest/conf"
)

// Commit makes a change of ownership one commit: all that do saves through the job that it is given.
func (j Job) Commit(ctx context.Context, do func(Job) error) error {
	return j.Atomically(ctx, func(files conf.Files) error {
		in := j
		in.Files = files
		return do(in)
	})
}
