package reconcile

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
)

// A KeyPlan is what an agent would do about one key.
type KeyPlan struct {
	Key     string
	Path    string // the file that the key's status is about; "" if it has none
	Steps   []PlannedStep
	Pending []Pending // what would wait for something else
	Errors  []string  // why the files could not be applied
	Unknown string    // why the agent cannot tell
}

// A PlannedStep is an action with its text.
type PlannedStep struct {
	Text string
	Step
}

// IsEmpty reports whether the agent is known to have nothing to do and nothing to wait for.
func (p KeyPlan) IsEmpty() bool {
	return len(p.Steps)+len(p.Pending)+len(p.Errors) == 0 && p.Unknown == ""
}

// PlanFiles returns what the agent would do if files had the given contents, where nil
// removes a file: the plans of the keys that these files name or change. Without files it
// returns the plans of all keys. It applies nothing, and may be called while Run works.
func (l *Loop) PlanFiles(ctx context.Context, files map[string][]byte) ([]KeyPlan, error) {
	keys, known := l.inputs.readersOf(files)
	if !known {
		var err error
		if keys, err = l.allKeys(ctx); err != nil {
			return nil, err
		}
	}
	var named []string
	for path := range files {
		named = append(named, keysNamedBy(l.Watches, path)...)
	}
	keys = sortedKeys(append(keys, named...))
	plans, slots := make([]KeyPlan, len(keys)), make(chan struct{}, planParallel)
	var all sync.WaitGroup
	for i, key := range keys {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			err := Recover(l.Log.With("agent", l.Name, "key", key), func() error {
				if len(files) == 0 || slices.Contains(named, key) || l.runner.isChangedBy(key, files) {
					plans[i] = l.runner.preview(ctx, key, files)
				}
				return nil
			})
			if err != nil {
				plans[i] = KeyPlan{Key: key, Unknown: err.Error()}
			}
		})
	}
	all.Wait()
	if l.Companion != nil && len(files) > 0 {
		more, err := l.Companion.PlanFiles(ctx, files)
		if err != nil {
			return nil, err
		}
		plans = append(plans, more...)
	}
	return slices.DeleteFunc(plans, KeyPlan.IsEmpty), nil
}

// planParallel is how many keys PlanFiles looks at together.
const planParallel = 8

// isChangedBy reports whether files would change what is desired of key.
func (r *runner[D, O, A]) isChangedBy(key string, files map[string][]byte) bool {
	recording, reads := r.view.Recording()
	before, err := r.agent.Desired(recording, key)
	changed := r.view.With(files)
	if !slices.ContainsFunc(changed.Replaced(), reads.Affected) {
		return false
	}
	after, e := r.agent.Desired(changed, key)
	return errors.Join(err, e) != nil || !reflect.DeepEqual(before, after)
}

// preview returns the plan of key for a tree with other files. It waits for a run of the key.
func (r *runner[D, O, A]) preview(ctx context.Context, key string, files map[string][]byte) KeyPlan {
	p := KeyPlan{Key: key}
	desired, err := r.desired(r.view.With(files), key)
	if f, ok := r.agent.(Forecaster[D]); ok && err == nil && len(files) > 0 {
		desired = f.Forecast(desired)
	}
	var observed O
	if unlock, e := r.busy.lock(ctx, key); e != nil {
		p.Unknown = "the agent is still working on " + key
	} else {
		defer unlock()
		if observed, e = r.agent.Observe(ctx, key, desired); e != nil {
			p.Unknown = e.Error()
		}
	}
	report := r.agent.Report(key, desired, observed, err)
	if p.Path = report.Path; err != nil {
		p.Errors = []string{err.Error()}
	}
	if err != nil || p.Unknown != "" {
		return p
	}
	p.Pending, p.Errors = report.Pending, report.Errors
	for _, other := range report.Others {
		if _, replaced := files[other.Path]; replaced {
			p.Pending, p.Errors = append(p.Pending, other.Pending...), append(p.Errors, other.Errors...)
		}
	}
	for _, action := range r.agent.Plan(desired, observed) {
		p.Steps = append(p.Steps, PlannedStep{action.String(), action.Describe()})
	}
	return p
}

// keyLocks keep a plan from observing a key while a run works on it.
type keyLocks struct {
	held sync.Map // by key: a channel that is closed on release
}

func (k *keyLocks) lock(ctx context.Context, key string) (unlock func(), err error) {
	released := make(chan struct{})
	for ctx.Err() == nil {
		other, taken := k.held.LoadOrStore(key, released)
		if !taken {
			return func() { k.held.Delete(key); close(released) }, nil
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
		}
	}
	return nil, fmt.Errorf("%s: %w", key, ctx.Err())
}
