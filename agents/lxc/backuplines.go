package lxc

import (
	"strings"

	"etcpve/agents/guest/readiness"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// backupLines returns the lines of a status that say which mount points a backup includes, and which it leaves out.
func backupLines(f readiness.Files) (lines []reconcile.Line) {
	if f.Config == nil {
		return nil
	}
	var included, excluded []string
	for _, v := range guest.BackupVolumes(layout.LXC, guest.WithBackupDefaults(layout.LXC, f.Config.Main, f.Record.IsBackedUp)) {
		_, _, isRequest := guest.NewVolume(v.Volume.Volume)
		switch {
		case v.Key == "rootfs" || isRequest:
		case v.Included:
			included = append(included, v.Key)
		default:
			excluded = append(excluded, v.Key)
		}
	}
	if len(included) > 0 {
		lines = append(lines, reconcile.Line{Key: "backed-up", Value: strings.Join(included, " ")})
	}
	if len(excluded) > 0 {
		lines = append(lines, reconcile.Line{Key: "not-backed-up", Value: strings.Join(excluded, " ")})
	}
	return lines
}
