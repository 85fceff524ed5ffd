package task

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"etcpve/cfs/format/upid"
	"etcpve/cfs/layout/pvefs"
)

// maxLogs is how many task logs a node keeps. The indexes list far fewer tasks.
const maxLogs = 10000

// removeOldLogs deletes the logs of all tasks but the latest ones. It leaves other files alone.
func removeOldLogs(dir string, keep int) error {
	paths, err := filepath.Glob(filepath.Join(dir, "[0-9A-F]", "UPID:*"))
	var ids []upid.UPID
	for _, path := range paths {
		if id, err := upid.Parse(filepath.Base(path)); err == nil {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, func(a, b upid.UPID) int { return cmp.Compare(b.StartTime, a.StartTime) })
	for _, id := range ids[min(keep, len(ids)):] {
		err = errors.Join(err, pvefs.IgnoreMissing(os.Remove(logPath(dir, id))))
	}
	return err
}
