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
		rule.Optional, rule.Default, rule.Description = true, defaults[name], backupHelp[name]
		all[name] = &rule
	}
	return all
}

var backupHelp = map[string]string{
	"all":            "Back up all guests of the node.",
	"bwlimit":        "Bandwidth limit for reading, in KiB/s.",
	"compress":       "Compression of the archive: zstd, gzip, lzo (also written as 1), or 0 for none.",
	"dumpdir":        "Write the backup archives to this directory instead of a storage.",
	"exclude":        "Back up all guests except those with these VMIDs.",
	"fleecing":       "Backup fleecing: a file-based storage that temporarily holds the old data of blocks that a VM overwrites during the backup.",
	"ionice":         "I/O priority for compressing and for reading containers, from 0 (highest) to 8 (idle).",
	"lockwait":       "Maximum number of minutes to wait for another backup on this node to finish.",
	"mode":           "Backup mode: snapshot keeps the guest running, suspend pauses it briefly, and stop shuts it down and restarts it.",
	"notes-template": "Template for the backup's notes. It may use the variables {{cluster}}, {{guestname}}, {{node}} and {{vmid}}.",
	"performance":    "Performance settings: max-workers is the number of parallel reads from a VM's disk, 16 by default.",
	"pool":           "Back up all guests in this pool.",
	"protected":      "Protect the backup from deletion and pruning.",
	"prune-backups":  "Retention settings, such as keep-last=3,keep-weekly=4. They override the retention settings of the storage.",
	"remove":         "Prune old backups according to the retention settings. With 0, nothing is pruned, and a backup that would exceed the limit is refused.",
	"script":         "A hook script that is run at each phase of the backup.",
	"stop":           "First stop any backups that are running on this node.",
	"stopwait":       "Maximum number of minutes to wait for a guest to shut down.",
	"storage":        "The storage to write the backups to.",
	"tmpdir":         "Directory for temporary files, such as the old data of blocks that a guest overwrites during the backup.",
	"verify":         "Test each backup by booting it in isolation: give boot, optionally with memory (in MiB, 1024 by default) and timeout (in seconds, 600 by default).",
	"vmid":           "The VMIDs of the guests to back up.",
	"zstd":           "Number of zstd compression threads; 0 uses half of the CPUs.",
}
