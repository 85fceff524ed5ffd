package series

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"

	"etcpve/cfs/format/attachment"
	"etcpve/cfs/layout/draft"
	"etcpve/cfs/layout/treefile"
)

// A guest's backups outlive its record. So the cluster also lists the failed ones of all series in one file.
const (
	failedFormat = 1
	maxFailed    = 2048 // backups in that file; the oldest entries go
)

type failedBackup struct {
	Series  string `json:"series"`
	Created int64  `json:"time"`
}

type failedList struct {
	Format  int            `json:"format"`
	Backups []failedBackup `json:"backups"`
}

func parseFailed(text []byte) ([]failedBackup, error) {
	if len(text) == 0 {
		return nil, nil
	}
	var list failedList
	switch err := json.Unmarshal(text, &list); {
	case list.Format > failedFormat:
		return nil, fmt.Errorf("%s: format %d is that of a newer release; upgrade this node", attachment.FailedBackups, list.Format)
	case err != nil:
		return nil, fmt.Errorf("%s is damaged; restore it from the history: %w", attachment.FailedBackups, err)
	}
	return list.Backups, nil
}

// readFailed returns the times of the listed backups, by series. The map is never nil.
func readFailed(tree string) (map[string][]int64, error) {
	times := map[string][]int64{}
	text, err := treefile.ReadFile(filepath.Join(tree, attachment.FailedBackups))
	if err != nil {
		return times, draft.IgnoreMissing(err)
	}
	all, err := parseFailed(text)
	for _, b := range all {
		times[b.Series] = append(times[b.Series], b.Created)
	}
	return times, err
}

// setFailed adds a backup to the list, or takes it out.
func setFailed(ctx context.Context, tree string, b failedBackup, hasFailed bool) error {
	return draft.Edit(ctx, filepath.Join(tree, attachment.FailedBackups), 0o600, func(text []byte) ([]byte, error) {
		all, err := parseFailed(text)
		if err != nil {
			return nil, err
		}
		all = slices.DeleteFunc(all, func(other failedBackup) bool { return other == b })
		if hasFailed {
			all = append(all, b)
		}
		text, err = json.Marshal(failedList{failedFormat, all[max(0, len(all)-maxFailed):]})
		return append(text, '\n'), err
	})
}
