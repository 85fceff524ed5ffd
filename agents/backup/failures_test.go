package backup

import (
	"context"
	"errors"
	"testing"

	"etcpve/agents/backup/trial"
	"etcpve/agents/guest/job"
	"etcpve/agents/storage/series"
)

func TestWhenABackupCountsAsFailed(t *testing.T) {
	t.Parallel()
	const name, formerGuest = "vault:backup/ct/300/2020-01-01T00:00:00Z", 300
	s, ctx := newScene(t), t.Context()
	expect := func(when string, want bool) {
		t.Helper()
		all, err := series.ReadFailures(s.Tree)
		if got := all.Has(formerGuest, 1577836800); err != nil || got != want {
			t.Errorf("%s: got %t and %v, want %t", when, got, err, want)
		}
	}
	s.must(s.recordingFailures(ctx, job.Job{VMID: formerGuest}, name, func(options) error {
		expect("before it is complete", true)
		return nil
	})(options{verify: new(trial.Limits), guest: new(guestRun)}))
	s.must(s.recordBootTest(ctx, name, formerGuest, nil))
	expect("after it has booted", false)

	stopped, stop := context.WithCancel(ctx)
	stop()
	s.must(s.recordBootTest(stopped, name, formerGuest, trial.BootError{Cause: stopped.Err()}))
	s.must(s.recordBootTest(ctx, name, formerGuest, errors.New("no scratch directory")))
	expect("after tests without a result", false)
	s.must(s.recordBootTest(ctx, name, formerGuest, trial.BootError{Cause: errors.New("no init")}))
	expect("after a failed test", true)
}
