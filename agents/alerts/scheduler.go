package alerts

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"etcpve/agents/alerts/checks"
	"etcpve/agents/alerts/problem"
	"etcpve/agents/kit/reconcile"
)

const (
	slowCheckTimeout = 2 * time.Minute
	// retryFailedCheck is when a check that runs less often is repeated after an error.
	retryFailedCheck = 5 * time.Minute
	// failedChecks names the result that lists the checks with an error.
	failedChecks = "checks"
)

// A result is what the last run of a check has found.
type result struct {
	findings []problem.Finding
	// isComplete says that whatever is not among the findings is no problem.
	isComplete bool
	err        error
}

// A scheduler runs each check when it is due, and keeps its last result.
type scheduler struct {
	checks     []checks.Check
	node       string
	started    time.Time            // of the first round
	began      map[string]time.Time // the last run of each check
	definition map[string]string    // of the cluster, at that run
	background reconcile.Attempts[string, string]

	mu   sync.Mutex // guards last
	last map[string]result
}

func newScheduler(all []checks.Check, node string, log *slog.Logger) *scheduler {
	s := &scheduler{checks: all, node: node, began: map[string]time.Time{}, definition: map[string]string{}, last: map[string]result{}}
	s.background.Log, s.background.Ended = log, func(string, error, error) {}
	return s
}

// results runs the checks that are due, the slow ones in the background, and returns a result for each check.
func (s *scheduler) results(ctx context.Context, snapshot *checks.Snapshot) map[string]result {
	now := snapshot.Now
	if s.started.IsZero() {
		s.started = now
	}
	all, failed := map[string]result{}, result{isComplete: true}
	for _, c := range s.checks {
		isRunning := s.background.Get(c.Name).Running
		if !isRunning && s.isDue(c, snapshot) {
			s.began[c.Name], s.definition[c.Name] = now, snapshot.Definition
			s.start(ctx, c, snapshot)
		}
		r := s.lastResult(c.Name)
		if isRunning && now.Sub(s.began[c.Name]) > slowCheckTimeout {
			r.isComplete, r.err = false, errors.New("the check does not end")
		}
		if all[c.Name] = r; r.err != nil {
			text := fmt.Sprintf("Node %s cannot check the %s: %s", s.node, c.Name, r.err)
			failed.findings = append(failed.findings, problem.Finding{Problem: problem.Problem{Condition: problem.NotChecked, Node: s.node, Object: c.Name, Text: text}})
		}
	}
	all[failedChecks] = failed
	return all
}

func (s *scheduler) isDue(c checks.Check, snapshot *checks.Snapshot) bool {
	now := snapshot.Now
	began, hasRun := s.began[c.Name]
	if !hasRun {
		return now.Sub(s.started).Abs() >= c.Delay
	}
	if c.IsAboutMembers && s.definition[c.Name] != snapshot.Definition {
		return true
	}
	pause := c.Every
	if s.lastResult(c.Name).err != nil {
		pause = min(pause, retryFailedCheck)
	}
	return now.Sub(began).Abs()+interval/2 >= pause // the clock may have been set back
}

func (s *scheduler) start(ctx context.Context, c checks.Check, snapshot *checks.Snapshot) {
	run := func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, slowCheckTimeout)
		defer cancel()
		var r result
		r.err = reconcile.Recover(s.background.Log, func() (err error) {
			r.findings, err = c.Look(ctx, snapshot)
			return err
		})
		r.isComplete = r.err == nil
		s.mu.Lock()
		defer s.mu.Unlock()
		s.last[c.Name] = r
		return nil // the result has the error, and the check its own interval
	}
	if c.IsSlow {
		s.background.Go(ctx, c.Name, c.Name, run)
	} else {
		_ = run(ctx)
	}
}

func (s *scheduler) lastResult(name string) result {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last[name]
}
