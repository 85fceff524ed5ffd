package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// maxRounds is how often a run plans anew before it gives up: what one round
// brings to light, such as a device that appears only after a reboot, the next
// can act on, but a plan that never empties is an agent's error.
const maxRounds = 5

// backlogPause is the time between the runs of a key that keeps getting new steps.
const backlogPause = 100 * time.Millisecond

// A runner does one run of one key for an agent.
type runner[D, O any, A Action] struct {
	agent  Agent[D, O, A]
	view   *view.View
	tree   pvefs.Tree
	node   string
	status *published
	log    *slog.Logger
	rounds int
	early  bool // see Options.ReportEarly
	busy   keyLocks
}

// run brings key to its desired state and publishes the outcome.
func (r *runner[D, O, A]) run(ctx context.Context, key string, w *watcher) (again time.Duration, err error) {
	unlock, err := r.busy.lock(ctx, key)
	if err != nil {
		return 0, err
	}
	defer unlock()
	status := &runStatus{published: r.status, key: key}
	defer status.end() // also after a panic
	desired, observed, backlog, err := r.settle(ctx, key, w, status)
	status.end()
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	var report Report
	lost := status.lostView // a report from a zero observation would call a running guest stopped
	if lost == nil {
		report, lost = r.report(key, desired, observed, err)
	}
	if lost != nil {
		status.fail(lost, func() Report { return r.subject(key, desired) })
		return 0, cmp.Or(err, lost)
	}
	if len(backlog) > 0 {
		report.Pending = append(report.Pending, Pending{"agent", "next: " + strings.Join(backlog, ", ")})
		report.Again = backlogPause
	}
	r.status.publish(key, report, err)
	return report.Again, err
}

func (r *runner[D, O, A]) report(key string, desired D, observed O, err error) (Report, error) {
	return recovering(r.log, key, func() (Report, error) { return r.agent.Report(key, desired, observed, err), nil })
}

// subject returns a report that serves only to tell which file a key is about.
func (r *runner[D, O, A]) subject(key string, desired D) Report {
	var nothing O
	report, _ := r.report(key, desired, nothing, errors.New("not observed")) // a panic is logged, and names no file
	return report
}

// settle plans and applies until the plan is empty. If the last round leaves only steps that were
// not tried yet, as a long queue of jobs does, they are the backlog for the next run.
func (r *runner[D, O, A]) settle(ctx context.Context, key string, w *watcher, status *runStatus) (desired D, observed O, backlog []string, err error) {
	tried := map[string]bool{}
	for round := 0; ; round++ {
		var plan []A
		desired, observed, plan, err = r.plan(ctx, key, w, status)
		if err != nil || len(plan) == 0 {
			return desired, observed, nil, err
		}
		steps := texts(plan)
		if round == r.rounds {
			if !slices.ContainsFunc(steps, func(step string) bool { return tried[step] }) {
				return desired, observed, steps, nil
			}
			return desired, observed, nil, fmt.Errorf("%s: steps remain after %d attempts: %s", key, r.rounds, strings.Join(steps, ", "))
		}
		for _, step := range steps {
			tried[step] = true
		}
		if r.early {
			progressOf(ctx).onOverdue(nil) // this report says more
			if report, e := r.report(key, desired, observed, nil); e == nil {
				r.status.publish(key, report, nil)
			}
		}
		if err = r.apply(ctx, key, plan); err != nil {
			// What did succeed shows in the next observation, which the report needs.
			if o, e := r.observe(ctx, key, desired); e == nil {
				observed = o
			}
			return desired, observed, nil, err
		}
	}
}

func (r *runner[D, O, A]) plan(ctx context.Context, key string, w *watcher, status *runStatus) (desired D, observed O, plan []A, err error) {
	w.follow(key, r.view, func(v *view.View) { desired, err = r.desired(v, key) })
	known := desired
	progressOf(ctx).onOverdue(func(n notice, isOverdue bool) {
		if isOverdue {
			r.log.Warn("key is overdue", "key", key, "reason", n.reason)
		}
		status.amendWhileRunning(n, func() Report { return r.subject(key, known) })
	})
	if errors.Is(err, errPanic) {
		status.lostView = err
		return desired, observed, nil, err
	} else if err != nil {
		// The observation is for the report; its own failure would only hide the cause.
		observed, _ = r.observeOnly(ctx, key, desired)
		return desired, observed, nil, err
	}
	if observed, err = r.observe(ctx, key, desired); err != nil {
		if errors.Is(err, errPanic) {
			status.lostView = err
		}
		return desired, observed, nil, err
	}
	plan, err = recovering(r.log, key, func() ([]A, error) { return r.agent.Plan(desired, observed), nil })
	return desired, observed, plan, err
}

func (r *runner[D, O, A]) observeOnly(ctx context.Context, key string, desired D) (O, error) {
	progressOf(ctx).setStep("checking the current state")
	return recovering(r.log, key, func() (O, error) { return r.agent.Observe(ctx, key, desired) })
}

// observe is Observe in a real run.
func (r *runner[D, O, A]) observe(ctx context.Context, key string, desired D) (O, error) {
	observed, err := r.observeOnly(ctx, key, desired)
	if tracker, ok := r.agent.(Tracker[D, O]); ok && err == nil {
		err = Recover(r.log.With("key", key), func() error { tracker.Track(key, desired, observed); return nil })
	}
	return observed, err
}

// desired reads the files between two looks at the tree: while the tree is not
// mounted, an absent file says nothing about what is desired.
func (r *runner[D, O, A]) desired(v *view.View, key string) (desired D, err error) {
	if err = r.tree.CheckMounted(r.node); err != nil {
		return desired, err
	}
	if desired, err = recovering(r.log, key, func() (D, error) { return r.agent.Desired(v, key) }); err != nil {
		return desired, err
	}
	return desired, r.tree.CheckMounted(r.node)
}

func (r *runner[D, O, A]) apply(ctx context.Context, key string, plan []A) (err error) {
	for i, action := range plan {
		if ctx.Err() != nil {
			return errors.Join(err, ctx.Err())
		}
		level := slog.LevelInfo
		if routine, ok := any(action).(Routine); ok && routine.IsRoutine() {
			level = slog.LevelDebug
		}
		r.log.Log(ctx, level, "apply", "key", key, "action", action.String(), "step", fmt.Sprintf("%d/%d", i+1, len(plan)))
		progressOf(ctx).setStep("'" + action.String() + "'")
		if e := Recover(r.log.With("key", key), func() error { return r.agent.Apply(ctx, key, action) }); e != nil {
			r.log.Error("action failed", "key", key, "action", action.String(), "err", e)
			err = errors.Join(err, e)
			if _, ok := errors.AsType[*abandoned](e); ok {
				break
			}
		}
	}
	return err
}

func texts[A fmt.Stringer](plan []A) (out []string) {
	for _, action := range plan {
		out = append(out, action.String())
	}
	return out
}
