package inventoryfile

import (
	"encoding/json"
	"maps"
	"strings"
)

// backupPrefix and a volume ID are the key of a backup mark. Like IDKey, the marks stand in the record's
// object "identity", because older releases keep its entries when they rewrite the record.
const backupPrefix = "backup "

// BackupKey returns the key of the mark that has a container's volume backed up if its line lacks the key backup.
func BackupKey(volume string) string { return backupPrefix + volume }

// BackupMarks returns the backup marks of a record, by BackupKey. A missing or damaged record has none.
func BackupMarks(record []byte) map[string]string {
	var r struct{ Identity map[string]string }
	if json.Unmarshal(record, &r) != nil {
		return nil
	}
	maps.DeleteFunc(r.Identity, func(key, _ string) bool { return !strings.HasPrefix(key, backupPrefix) })
	return r.Identity
}
