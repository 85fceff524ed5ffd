package dump

import (
	"context"

	"etcpve/agents/guest/job"
	"etcpve/cfs/format/guest"
)

// CanSnapshot reports whether a container can be backed up in mode snapshot. If not, a backup
// falls back to mode suspend.
func CanSnapshot(ctx context.Context, j job.Job, c *guest.Config) bool {
	w := work{Job: j}
	err := w.findVolumes(ctx, c) // the backup itself reports it
	return err == nil && w.unable(c) == ""
}

// findVolumes is choose without a log.
func (w *work) findVolumes(ctx context.Context, c *guest.Config) error {
	settings, err := w.WithBackupDefaults(ctx, c.Main)
	if err != nil {
		return err
	}
	for _, v := range guest.BackupVolumes(w.Kind, settings) {
		if v.Included {
			w.volumes = append(w.volumes, v.Volume)
		}
	}
	return nil
}
