package tasks

import (
	"slices"

	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
)

// BackupKeys returns the options of a backup: those of a job that do not say when it runs.
func BackupKeys() schema.Keys {
	defaults := map[string]any{"all": 0, "bwlimit": 0, "compress": "0", "ionice": 7, "lockwait": 180, "mailnotification": "always", "mode": "snapshot", "notification-mode": "auto",
		"pigz": 0, "prune-backups": "keep-all=1", "quiet": 0, "remove": 1, "stdexcludes": 1, "stop": 0, "stopwait": 10, "zstd": 1}
	all := schema.Keys{}
	for name := range definitions.Jobs.Types["vzdump"].Options {
		if slices.Contains([]string{"comment", "enabled", "repeat-missed", "schedule"}, name) {
			continue
		}
		rule := *definitions.Jobs.Base[name]
		rule.Optional, rule.Default = true, defaults[name]
		all[name] = &rule
	}
	return all
}
