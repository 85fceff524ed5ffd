package schedule

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"etcpve/agents/kit/guests/replica"
	"etcpve/cfs/layout"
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

func TestAJobDoesNotWaitForItsSchedule(t *testing.T) {
	now := time.Now().Unix()
	for name, test := range map[string]struct {
		lastRun          int64
		lacksCopy, isDue bool
	}{
		"with a copy":                  {now - 100, false, false},
		"after its copy was lost":      {now - 100, true, true},
		"before the record is updated": {now - 1, true, false},
		"after the clock was set back": {now + 86400, false, true},
	} {
		s := Scheduler{Node: "n1", Zone: time.UTC, States: Files{Store: replica.Store(t.TempDir())}}
		j := Job{Job: replica.Job{ID: "100-0", Target: "n2", Schedule: time.Unix(now+12*3600, 0).UTC().Format("15:04")}, LacksCopy: test.lacksCopy}
		if err := s.States.Save(j.ID, State{LastTry: test.lastRun, LastSync: test.lastRun}); err != nil {
			t.Fatal(err)
		}
		if isDue := len(s.Due([]Job{j}, s.States.Load, now)) > 0; isDue != test.isDue {
			t.Errorf("%s: due is %t, want %t", name, isDue, test.isDue)
		}
	}
}

func TestAShortOutageDoesNotDelayAFrequentJob(t *testing.T) {
	s := Scheduler{Node: "n1", Zone: time.UTC, Online: func(string) bool { return true }}
	for schedule, want := range map[string][]int64{"*/1": {60, 60, 120, 240, 480, 960, 1800}, "daily": {300, 600, 900, 1800}} {
		for i, pause := range want {
			j := Job{Job: replica.Job{ID: "100-0", Target: "n2", Schedule: schedule}}
			if got := s.Next(j, State{LastTry: 3600, Failures: i + 1}) - 3600; got != pause {
				t.Errorf("%s after %d failures: due in %d s, want %d s", schedule, i+1, got, pause)
			}
		}
	}
}

func TestAJobRunsWhenItsCopyIsBack(t *testing.T) {
	s := Scheduler{Node: "n1", Zone: time.UTC, Online: func(string) bool { return true }, States: Files{Store: replica.Store(t.TempDir()), Logs: t.TempDir()}}
	s.Sync = func(context.Context, Job, int64, Say) (Outcome, error) { return Outcome{}, errors.New("no storage") }
	j := Job{Job: replica.Job{ID: "100-0", Target: "n2"}, Outdated: "its volume is missing"}
	expectNext := func(when string, want int64) {
		t.Helper()
		if got := s.Next(j, s.States.Load(j.ID)); got != want {
			t.Errorf("%s: due at %d, want %d", when, got, want)
		}
	}
	_ = s.Run(t.Context(), j, 1000)
	expectNext("while the copy is missing", 1300)
	j.Outdated = ""
	expectNext("when it is back", 1)
	_ = s.Run(t.Context(), j, 1100)
	expectNext("after another failure", 1700)
}

func TestASynchronousJobIsRetriedAfterDelaysThatDouble(t *testing.T) {
	s := Scheduler{Node: "n1", Online: func(string) bool { return true }}
	j := Job{Job: replica.Job{ID: "100-0", Target: "n2", Sync: true}, Kind: layout.QEMU}
	for failures, want := range map[int]int64{1: 5, 2: 10, 6: 160, 7: 300, 1000: 300} {
		if got := s.Next(j, State{LastTry: 1000, Failures: failures}) - 1000; got != want {
			t.Errorf("after %d failures: due in %d s, want %d s", failures, got, want)
		}
	}
}

func TestARunOfTheLastBootDoesNotCountAsRunning(t *testing.T) {
	for began, want := range map[int64]bool{time.Now().Unix(): true, time.Now().AddDate(-20, 0, 0).Unix(): false} {
		if got := (State{Process: ownProcess(), LastTry: began}).IsRunning(); got != want {
			t.Errorf("a run that began at %s: IsRunning is %t, want %t", time.Unix(began, 0), got, want)
		}
	}
}

func TestAJobRunsSoonAfterItsTargetIsBack(t *testing.T) {
	isOnline, notified := false, 0
	s := Scheduler{Node: "n1", Zone: time.UTC, Online: func(string) bool { return isOnline }, IsAway: func(string) bool { return !isOnline },
		Notify: func(context.Context, Job, State) { notified++ }, States: Files{Store: replica.Store(t.TempDir()), Logs: t.TempDir()}}
	s.Sync = func(context.Context, Job, int64, Say) (Outcome, error) { return Outcome{}, errors.New("no answer") }
	j := Job{Job: replica.Job{ID: "100-0", Target: "n2"}}
	var runs []int64
	for now := int64(1000); notified == 0; now = s.Next(j, s.States.Load(j.ID)) {
		_ = s.Run(t.Context(), j, now)
		runs, isOnline = append(runs, now), true
	}
	if want := []int64{1000, 1010, 1020, 1030, 1040, 1050, 1060}; !slices.Equal(runs, want) {
		t.Errorf("until the first notification it ran at %v, want %v", runs, want)
	}
}
