// Package reconcile provides the loop on which every agent runs: watch the files, find the affected
// keys, observe, plan, apply, and publish the status.
//
// Each key has one worker and backs off after a failure. An event carries only a key, and all state
// is read again. An Agent supplies the desired state; the loop writes only below .status.
package reconcile

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A Watch names a directory whose entries are keys, such as the guests of a node. Other
// files need none: the loop watches whatever Desired reads.
type Watch struct {
	Dir string // relative to the tree; it may come and go

	// Key returns the key that the entry called name stands for.
	Key func(name string) (key string, ok bool)

	// Unlisted says that other sources have all those keys: the directory is only watched.
	Unlisted bool

	// OwnsStatus says that only this agent reports on the directory's files. Their status files then name keys too,
	// so a new agent removes one whose subject has disappeared since the last agent ended.
	OwnsStatus bool

	// KeepsBackoff says that a change there does not end the wait of a key that has failed. It is for
	// files that the failing attempt itself changes, which would otherwise be repeated without a pause.
	KeepsBackoff bool
}

// Options say where and how a loop runs. Name, Tree, Node and Log are required.
type Options struct {
	Name    string // of the agent, for the log
	Tree    pvefs.Tree
	Node    string  // the local node
	Watches []Watch // the directories whose entries are keys

	// Keys returns keys that no watched directory shows, such as a guest that
	// still runs after its file has gone. It may be nil.
	Keys func(ctx context.Context) ([]string, error)

	// Events carries keys at which the agent itself saw something happen. An
	// event does not cut the back-off of a failing key short. It may be nil.
	Events <-chan string

	// Resync is how long after a look at the keys the next one follows; default 1 min.
	// It finds what no event has told. Keys that only files name are so many in a large
	// cluster, and so seldom astray, that each look takes some of them in turn.
	Resync time.Duration

	// Companion is another loop of the same agent, whose steps belong in the plans for changed files.
	Companion *Loop

	Settle    time.Duration // a burst of events on a key ends with this much quiet; default 10 ms
	MaxRounds int           // how often one run plans anew; default 5

	// ReportEarly also publishes a report before each plan is applied, for an agent whose actions take
	// minutes. Its Report must then list what the plan will do as pending.
	ReportEarly bool

	// Parallel is a strict limit of the keys that are worked on at the same time, for an agent whose runs
	// are meant to be long. Without it the limit is 8, and a run that is overdue or Blocked does not count.
	Parallel int

	Log *slog.Logger
}

// A Loop runs one agent.
type Loop struct {
	Options
	runner keyRunner
	inputs *inputs
	status *published
	last   string // key that the last look in turn ended with
	queue  *queue
}

// A keyRunner is a runner of any types.
type keyRunner interface {
	run(ctx context.Context, key string, w *watcher) (again time.Duration, err error)
	isChangedBy(key string, files map[string][]byte) bool
	preview(ctx context.Context, key string, files map[string][]byte) KeyPlan
}

// Of the keys that only files name, such as stopped guests, one resync looks at a quarter, within these limits.
const (
	leastInTurn = 16
	mostInTurn  = 64
)

// NewLoop prepares the loop of an agent. An agent has one loop, which also answers for its plans.
func NewLoop[D, O any, A Action](agent Agent[D, O, A], o Options) *Loop {
	o.Resync = orDefault(o.Resync, time.Minute)
	o.Settle = orDefault(o.Settle, 10*time.Millisecond)
	log := o.Log.With("agent", o.Name)
	l := &Loop{Options: o, inputs: newInputs()}
	l.status = &published{Publisher: Publisher{Tree: o.Tree, Node: o.Node}, log: log, others: map[string]others{}, last: map[string]lastReport{}}
	r := &runner[D, O, A]{agent: agent, view: view.Of(o.Tree), tree: o.Tree, node: o.Node, status: l.status, log: log, rounds: orDefault(o.MaxRounds, maxRounds), early: o.ReportEarly}
	l.runner = r
	return l
}

// OneKey is Options.Keys for an agent that has a single key.
func OneKey(key string) func(context.Context) ([]string, error) {
	return func(context.Context) ([]string, error) { return []string{key}, nil }
}

// Run works until ctx ends and returns when every worker has stopped. A run in
// progress sees ctx end and is waited for.
func (l *Loop) Run(ctx context.Context) error {
	w, err := newWatcher(l.Tree, l.Watches, l.inputs, l.Log)
	if err != nil {
		return fmt.Errorf("%s: watch %s: %w", l.Name, l.Tree.Dir(), err)
	}
	l.queue = newQueue(l.Options, func(ctx context.Context, key string) (time.Duration, error) { return l.runner.run(ctx, key, w) })
	ctx, cancel := context.WithCancel(ctx)
	defer l.queue.wait()
	defer w.wait()
	defer cancel()
	go w.run(ctx)
	resync := time.NewTicker(l.Resync)
	defer resync.Stop()
	defer l.inputs.setComplete(false)
	l.rescan(ctx)
	for {
		select {
		case <-ctx.Done():
			return nil
		case up := <-w.keys:
			if up.key == "" {
				l.rescan(ctx)
			} else {
				l.add(ctx, []string{up.key}, !up.keepsBackoff, nil)
			}
		case key := <-l.Events:
			l.add(ctx, []string{key}, false, nil)
		case key := <-l.queue.woken:
			l.add(ctx, []string{key}, true, nil)
		case <-resync.C:
			l.resync(ctx)
		}
	}
}

// rescan has every key looked at.
func (l *Loop) rescan(ctx context.Context) {
	l.status.rescans.Add(1)
	keys, err := l.allKeys(ctx)
	l.add(ctx, keys, true, err)
	l.inputs.setComplete(err == nil)
}

// resync has the agent's own keys looked at, and as many others as are in turn.
func (l *Loop) resync(ctx context.Context) {
	own, e1 := l.ownKeys(ctx)
	l.add(ctx, own, false, e1)
	named, e2 := l.namedKeys()
	l.add(ctx, l.turn(named), false, e2)
}

func (l *Loop) add(ctx context.Context, keys []string, fresh bool, err error) {
	if err != nil {
		l.Log.Warn("cannot list some of the agent's objects", "agent", l.Name, "err", err)
	}
	l.inputs.expect(keys)
	for _, key := range keys {
		l.queue.add(ctx, key, fresh)
	}
}

// turn returns the keys that follow those of its last call.
func (l *Loop) turn(keys []string) []string {
	inTurn := min(max(len(keys)/4, leastInTurn), mostInTurn)
	if len(keys) <= inTurn {
		return keys
	}
	first, found := slices.BinarySearchFunc(keys, l.last, compareKeys)
	if found {
		first++
	}
	keys = slices.Concat(keys[first:], keys[:first])[:inTurn]
	l.last = keys[inTurn-1]
	return keys
}

// allKeys lists every key that a file or the agent itself names.
func (l *Loop) allKeys(ctx context.Context) ([]string, error) {
	named, e1 := l.namedKeys()
	own, e2 := l.ownKeys(ctx)
	return sortedKeys(append(named, own...)), errors.Join(e1, e2)
}

func (l *Loop) ownKeys(ctx context.Context) ([]string, error) {
	if l.Keys == nil {
		return nil, nil
	}
	return recovering(l.Log.With("agent", l.Name), "", func() ([]string, error) { return l.Keys(ctx) })
}

// namedKeys lists the keys that files name, sorted. Directories that are not there
// name none.
func (l *Loop) namedKeys() (keys []string, err error) {
	for _, w := range l.Watches {
		if w.Unlisted {
			continue
		}
		entries, e := l.Tree.ReadDir(w.Dir)
		if e != nil && !os.IsNotExist(e) {
			err = e
		}
		if w.OwnsStatus {
			reported, _ := l.Tree.ReadDir(filepath.Join(statusDir, w.Dir)) // missing until something is reported
			entries = append(entries, reported...)
		}
		for _, entry := range entries {
			if key, ok := keyOf(w, entry.Name()); ok {
				keys = append(keys, key)
			}
		}
	}
	return sortedKeys(keys), err
}

// keysNamedBy returns the keys that watches see in a path.
func keysNamedBy(watches []Watch, path string) (keys []string) {
	dir, name := layout.Split(path)
	for _, w := range watches {
		if name == "" || filepath.Clean(w.Dir) != filepath.Clean(dir) {
			continue
		}
		if key, ok := keyOf(w, name); ok {
			keys = append(keys, key)
		}
	}
	return keys
}

// sortedKeys returns keys in order, each once.
func sortedKeys(keys []string) []string {
	slices.SortFunc(keys, compareKeys)
	return slices.Compact(keys)
}

// compareKeys puts VMIDs in numeric order.
func compareKeys(a, b string) int {
	if len(a) != len(b) {
		return len(a) - len(b)
	}
	return strings.Compare(a, b)
}

// keyOf asks the watch about a name, unless an editor saves through it.
func keyOf(w Watch, name string) (string, bool) {
	if layout.IsTemporary(name) {
		return "", false
	}
	return w.Key(name)
}

func orDefault[T comparable](v, def T) T {
	var zero T
	if v == zero {
		return def
	}
	return v
}
