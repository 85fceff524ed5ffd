package series

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"

	"etcpve/cfs/format/rules/attachment"
	"etcpve/cfs/layout/draft"
	"etcpve/cfs/layout/treefile"
)

// The format and the limits of the list of failed backups. The oldest entries go.
const (
	failedFormat     = 1
	maxFailed        = 4096
	maxFailedPerVMID = 256
)

// A Reason says why a backup must not displace others.
type Reason string

// The reasons. A backup can have both.
const (
	NotBooted Reason = "boot" // it has failed its boot test, or still awaits it
	LacksData Reason = "data" // a volume had lost data
)

// A Failure names a backup by the VMID and the time in its name, so it outlives the guest.
type Failure struct {
	VMID    uint32 `json:"vmid"`
	Created int64  `json:"time"`
	Reason  Reason `json:"reason"`
}

// Failures are those of the cluster, oldest first.
type Failures []Failure

// Has reports whether a backup has failed for any reason.
func (all Failures) Has(vmid uint32, created int64) bool {
	return slices.ContainsFunc(all, func(f Failure) bool { return f.VMID == vmid && f.Created == created })
}

type failedList struct {
	Format  int      `json:"format"`
	Backups Failures `json:"backups"`
}

func parseFailures(text []byte) (Failures, error) {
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

// ReadFailures returns the cluster's list.
func ReadFailures(tree string) (Failures, error) {
	text, err := treefile.ReadFile(filepath.Join(tree, attachment.FailedBackups))
	if err != nil {
		return nil, draft.IgnoreMissing(err)
	}
	return parseFailures(text)
}

// Record adds the failure to the list.
func (f Failure) Record(ctx context.Context, tree string) error {
	return editFailures(ctx, tree, func(all Failures) Failures {
		if slices.Contains(all, f) {
			return all
		}
		own := slices.DeleteFunc(slices.Clone(all), func(other Failure) bool { return other.VMID != f.VMID })
		if len(own) >= maxFailedPerVMID {
			all = all.without(own[0])
		}
		return append(all[max(0, len(all)+1-maxFailed):], f)
	})
}

// Withdraw takes the failure out of the list.
func (f Failure) Withdraw(ctx context.Context, tree string) error {
	return editFailures(ctx, tree, func(all Failures) Failures { return all.without(f) })
}

func (all Failures) without(f Failure) Failures {
	return slices.DeleteFunc(all, func(other Failure) bool { return other == f })
}

func editFailures(ctx context.Context, tree string, change func(Failures) Failures) error {
	path := filepath.Join(tree, attachment.FailedBackups)
	if err := treefile.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return draft.Edit(ctx, path, 0o600, func(text []byte) ([]byte, error) {
		all, err := parseFailures(text)
		if err != nil {
			return nil, err
		}
		text, err = json.Marshal(failedList{failedFormat, change(all)})
		return append(text, '\n'), err
	})
}
