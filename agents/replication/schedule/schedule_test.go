package schedule

import (
	"context"
	"slices"
	"testing"

	"etcpve/agents/guest/replica"
)

func TestCopiesAreComparedOnScheduleAndInterruptionsDoNotHoldUpUpdates(t *testing.T) {
	const hour, day = 3600, 24 * 3600
	var compared []int64
	s := Scheduler{Node: "n1", States: Files{Store: replica.Store(t.TempDir()), Logs: t.TempDir()}}
	s.Sync = func(_ context.Context, j Job, now int64, _ Say) (Outcome, error) {
		if j.Verifies {
			if compared = append(compared, now/hour); len(compared) == 1 {
				return Outcome{}, Postponed(replica.ErrBusy)
			}
		}
		return Outcome{Verified: j.Verifies || now == day}, nil // the first run has no base
	}
	for now := int64(day); now < 4*day; now += 3 * hour {
		if err := s.Run(t.Context(), Job{Job: replica.Job{ID: "100-0", Target: "n2", Verify: day}}, now); err != nil && !IsPostponed(err) {
			t.Fatal(err)
		}
	}
	if want := []int64{48, 54, 78}; !slices.Equal(compared, want) {
		t.Errorf("compared in the hours %v, want %v", compared, want)
	}
}
