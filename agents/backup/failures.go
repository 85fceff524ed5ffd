package backup

import (
	"context"
	"errors"

	"etcpve/agents/backup/trial"
	"etcpve/agents/guest/job"
	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
	"etcpve/agents/storage/series"
)

// failureOf describes a failure of the backup with a name. Only backups with standard names are pruned.
func failureOf(backup string, vmid uint32, reason series.Reason) (f series.Failure, isPruned bool) {
	a, _ := storage.ParseArchive(backup, host.Location())
	return series.Failure{VMID: vmid, Created: a.Created.Unix(), Reason: reason}, a.Standard
}

// recordingFailures wraps the writing of a backup. That it lacks data or has not booted yet is recorded
// before it appears on its storage, where a prune job could otherwise keep it in place of an intact one.
func (b Backups) recordingFailures(ctx context.Context, j job.Job, backup string, write func(options) error) func(options) error {
	return func(o options) error {
		var recorded []series.Failure
		record := func(reason series.Reason) {
			f, _ := failureOf(backup, j.VMID, reason)
			recorded = append(recorded, f)
			o.guest.recordingError = errors.Join(o.guest.recordingError, f.Record(ctx, b.Tree))
		}
		if o.verify != nil {
			record(series.NotBooted)
		}
		warn := o.Suspect
		o.Suspect = func(reason string) {
			warn(reason)
			record(series.LacksData)
		}
		err := write(o)
		if err != nil {
			for _, f := range recorded {
				_ = f.Withdraw(ctx, b.Tree) // an entry without a backup only takes room
			}
		}
		return err
	}
}

// recordBootTest lets pruning know the result of a test. One that was stopped or could not start has none.
func (b Backups) recordBootTest(ctx context.Context, backup string, vmid uint32, result error) error {
	switch f, isPruned := failureOf(backup, vmid, series.NotBooted); {
	case !isPruned, ctx.Err() != nil:
	case result == nil:
		return f.Withdraw(ctx, b.Tree)
	case errors.As(result, new(trial.BootError)):
		return f.Record(context.WithoutCancel(ctx), b.Tree)
	}
	return nil
}
