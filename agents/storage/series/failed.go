package series

import (
	"context"
	"slices"

	"etcpve/cfs/format/rules/attachment"
	"etcpve/cfs/layout/pvefs"
)

// The limits of the list of failed backups. The oldest entries go.
const (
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
	Backups Failures `json:"backups"`
}

var failedRecord = pvefs.Record[failedList]{Name: attachment.FailedBackups, Format: 1, Remedy: "restore it from the history"}

// ReadFailures returns the cluster's list.
func ReadFailures(tree pvefs.Tree) (Failures, error) {
	list, err := failedRecord.Read(tree)
	return list.Backups, err
}

// Record adds the failure to the list.
func (f Failure) Record(ctx context.Context, tree pvefs.Tree) error {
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
func (f Failure) Withdraw(ctx context.Context, tree pvefs.Tree) error {
	return editFailures(ctx, tree, func(all Failures) Failures { return all.without(f) })
}

func (all Failures) without(f Failure) Failures {
	return slices.DeleteFunc(all, func(other Failure) bool { return other == f })
}

func editFailures(ctx context.Context, tree pvefs.Tree, change func(Failures) Failures) error {
	return failedRecord.Edit(ctx, tree, func(list *failedList) error {
		list.Backups = change(list.Backups)
		return nil
	})
}
