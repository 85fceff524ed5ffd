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
	"bwlimit":        "KiB/s to read at most.",
	"compress":       "How to compress: zstd, gzip, lzo or 1, or not.",
	"dumpdir":        "Directory for archives, instead of a storage.",
	"exclude":        "All guests but these.",
	"fleecing":       "Storage with a directory for what VMs overwrite while they are read.",
	"ionice":         "Priority at the disks of what compresses and of what reads containers: 0 is the highest, 8 idle.",
	"lockwait":       "Minutes to wait for another run of this node.",
	"mode":           "The guest goes on, stands still for a moment, or is switched off before.",
	"notes-template": "Notes; {{cluster}}, {{guestname}}, {{node}} and {{vmid}} are filled in.",
	"performance":    "How many reads of a VM's disk are under way at once: max-workers, 16.",
	"pool":           "The guests of this pool.",
	"protected":      "Refuse to remove the backup.",
	"prune-backups":  "Which backups of a guest to keep.",
	"remove":         "Remove those that are not kept; else, refuse more than that.",
	"script":         "Program to run at each phase.",
	"stop":           "Stop the backups that are running on this node first.",
	"stopwait":       "Minutes that a guest may take to switch off.",
	"storage":        "Storage for archives.",
	"tmpdir":         "Directory for what guests overwrite while they are read.",
	"verify":         "Have the backup boot, apart from everything: boot, with memory (MiB, 1024) and timeout (seconds, 600).",
	"vmid":           "The guests.",
	"zstd":           "Threads of zstd; 0 for half the processors.",
}
