package dump

import (
	"etcpve/agents/guest/job"
	"etcpve/cfs/format/guest"
)

// CanSnapshot reports whether a container can be backed up in mode snapshot. If not, a backup
// falls back to mode suspend.
func CanSnapshot(j job.Job, c *guest.Config) bool {
	w := work{Job: j}
	for _, v := range guest.BackupVolumes(j.Kind, c.Main) {
		if v.Included {
			w.volumes = append(w.volumes, v.Volume)
		}
	}
	return w.unable(c) == ""
}
