package hostnet

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"

	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/wait"
	"etcpve/agents/network/links"
	"etcpve/agents/network/reach"
	"etcpve/cfs/format/hostfiles"
	"etcpve/cfs/format/interfaces"
	"etcpve/cfs/format/settings"
	"etcpve/cfs/format/view"
)

// An Agent keeps the node's network as its file says.
type Agent struct {
	Node

	loop   func() *reconcile.Loop
	events chan string   // wakes the loop
	begun  chan struct{} // wakes watch

	// The packet filter is read once for each good version, and again only while it causes warnings.
	filterLock       sync.Mutex // a plan observes beside the loop
	filterCheckedFor string
	filterWarnings   []string
}

// key is the agent's only one.
const key = hostfiles.Interfaces

// NewAgent prepares an agent.
func NewAgent(n Node) *Agent {
	a := &Agent{Node: n, events: make(chan string, 1), begun: make(chan struct{}, 1)}
	a.loop = sync.OnceValue(func() *reconcile.Loop {
		return reconcile.NewLoop(a, reconcile.Options{Name: "network", Tree: n.Tree, Node: n.Name, Log: n.Log, Keys: reconcile.OneKey(key), Events: a.events, Resync: 20 * time.Second})
	})
	return a
}

// Loop returns the loop of the agent.
func (a *Agent) Loop() *reconcile.Loop { return a.loop() }

// Run works until ctx ends. The network stays as it is.
func (a *Agent) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() { a.watch(ctx) })
	return a.Loop().Run(ctx)
}

// watch decides open trials, and wakes the loop when the state or the local file changes. It is
// separate from the loop, which does nothing while the tree is not mounted.
func (a *Agent) watch(ctx context.Context) {
	seen, logged := "", time.Now()
	hasChanged := func() bool {
		before := seen
		if seen = stampOf(a.statePath()) + stampOf(a.LocalFile()); seen != before {
			notify(a.events, key)
		}
		return seen != before
	}
	for failed := false; ctx.Err() == nil; {
		if hasChanged() || failed {
			err := a.decide(ctx, func(string) { hasChanged() })
			if err != nil && !failed && ctx.Err() == nil {
				a.Log.Error("cannot confirm or roll back the network change", "err", err)
			}
			if s, _ := a.load(); s.Rejected != nil && s.Rejected.Time.After(logged) {
				logged = s.Rejected.Time
				a.logRollback(s.Rejected)
			}
			if failed = err != nil; !failed {
				continue
			}
		}
		select {
		case <-ctx.Done():
		case <-a.begun:
		case <-time.After(wait.UntilNext(time.Second)):
		}
	}
}

// stampOf returns a text that changes with a file.
func stampOf(path string) string {
	info, err := os.Stat(path)
	if err != nil {
		return "none "
	}
	return fmt.Sprintln(info.ModTime().UnixNano(), info.Size())
}

func notify[T any](c chan T, value T) {
	select {
	case c <- value:
	default:
	}
}

// Wanted is what the files ask for.
type Wanted struct {
	Content  []byte // of interfaces; nil if there is none
	Names    []byte // of nic-names; nil if there is none, which keeps the pinned names
	Timeout  time.Duration
	IsManual bool

	others reach.OtherMembers // nil if they are unknown
}

func (w Wanted) isManaged() bool { return !interfaces.IsEmpty(string(w.Content)) }

func (w Wanted) version(s state) Version {
	v := s.withPins(Version{Text: string(w.Content)})
	if w.Names != nil {
		v.Pins, _ = hostfiles.ParseNICNames(string(w.Names))
	}
	return v
}

// readOptional returns nil for a missing file, and never for an empty one.
func readOptional(v *view.View, path string) ([]byte, error) {
	content, err := v.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return append([]byte{}, content...), err
}

func (n Node) wanted(v *view.View) (w Wanted, err error) {
	var e1, e2 error
	w.Content, e1 = readOptional(v, n.Path())
	w.Names, e2 = readOptional(v, hostfiles.Path(n.Name, hostfiles.NICNames))
	if err := errors.Join(e1, e2); err != nil {
		return w, err
	}
	config, e1 := v.Text("nodes/" + n.Name + "/config")
	w.Timeout, e2 = reach.ReadTimeout(v, n.Name)
	for _, s := range settings.Parse(config).Settings() {
		if s.Key == "network-confirm" {
			w.IsManual = s.Value == "manual"
		}
	}
	if !w.isManaged() {
		return w, nil
	}
	return w, errors.Join(e1, e2, Check(n.Path(), string(w.Content))) // an older node may have saved it unchecked
}

// Desired reads the node's files.
func (a *Agent) Desired(v *view.View, _ string) (Wanted, error) {
	w, err := a.wanted(v)
	w.others, _ = reach.ReadOtherMembers(v, a.Name) // the stored ones stay in force
	return w, err
}

// Seen is the state of the machine.
type Seen struct {
	state
	local    Version
	planned  links.Result // to reach the version that is due
	warnings []string
}

// due returns the version that the kernel is to have, or nil if it is to be left as it is.
func (s Seen) due(w Wanted) *Version {
	switch v := w.version(s.state); {
	case !w.isManaged() || s.isTrying(v):
		return nil
	case !v.is(s.Good) && !s.rejects(v):
		return &v
	case s.Trial != nil || s.hasDrift(s.local):
		return nil
	}
	return s.Good
}

// Observe compares the kernel with the version that is due.
func (a *Agent) Observe(ctx context.Context, _ string, w Wanted) (s Seen, err error) {
	if !w.isManaged() {
		return s, nil
	}
	if s.state, err = a.load(); err != nil {
		return s, err
	}
	if s.local, err = a.readLocal(); err != nil {
		return s, err
	}
	due := s.due(w)
	if due == nil {
		return s, nil
	}
	if !due.is(s.Good) {
		due.Sources = a.sourcesOf(due.Text)
	}
	t, err := a.targetOf(*due)
	if err != nil {
		return s, err
	}
	if s.warnings = t.warnings; due.is(s.Good) {
		s.warnings = slices.Concat(s.warnings, a.checkFilter(ctx, due.Text, t), a.flushedRules(ctx, t.engine), natWithoutForwarding(t.config.Links), reach.MTUWarnings(ctx, a.ReachOptions()))
	}
	s.planned, err = t.engine.Plan(ctx, t.config)
	return s, err
}

func (a *Agent) checkFilter(ctx context.Context, text string, t target) (warnings []string) {
	a.filterLock.Lock()
	defer a.filterLock.Unlock()
	if a.filterCheckedFor != text || len(a.filterWarnings) > 0 {
		a.filterCheckedFor, a.filterWarnings = text, rulesForPorts(ctx, t.config.Links)
	}
	return a.filterWarnings
}

// An Action is one line of a plan. The engine makes all changes of links in one go, in the last
// action; those before it only describe them.
type Action struct {
	reconcile.Step
	text   string
	effect effect
	wanted Wanted
}

type effect int

const (
	describe effect = iota
	try
	repair
	revert
)

func (a Action) String() string { return a.text }

// Describe returns the action as data.
func (a Action) Describe() reconcile.Step { return a.Step }

// mostSteps limits the changes of links that a plan lists.
const mostSteps = 200

// Plan tries a new version, and otherwise keeps the machine at the good one. A new version waits
// for the end of an open trial, unless it is the good one.
func (a *Agent) Plan(w Wanted, s Seen) (plan []Action) {
	v, due := w.version(s.state), s.due(w)
	last := Action{Step: reconcile.Step{Object: "network", Verb: "apply", Reason: "the file has changed"}, wanted: w}
	switch {
	case w.isManaged() && s.Trial != nil && !s.Trial.IsLocal && v.is(s.Good) && !s.isTrying(v):
		last.Verb, last.effect, last.text = "roll back", revert, "roll back the change that is being tested"
		return []Action{last}
	case due == nil || s.Trial != nil:
		return nil
	case !due.is(s.Good) && len(s.planned.Steps) == 0:
		last.effect, last.text = try, "write /etc/network/interfaces"
	case !due.is(s.Good):
		last.effect, last.text = try, fmt.Sprintf("test the change, and roll it back after %d s unless it is confirmed", int(w.Timeout.Seconds()))
	case len(s.planned.Steps) > 0 || !s.wrote(s.local) || s.Rejected != nil && v.is(s.Good):
		last.Reason, last.effect, last.text = "the machine differs from the confirmed configuration", repair, "apply the confirmed configuration"
	default:
		return nil
	}
	steps := s.planned.Steps
	for _, step := range steps[:min(len(steps), mostSteps)] {
		plan = append(plan, Action{Step: reconcile.Step{Object: "interface " + step.Link, Verb: string(step.Action), Reason: last.Reason, Interrupts: step.Interrupts}, text: step.String()})
	}
	if len(steps) > mostSteps {
		last.text = fmt.Sprintf("make %d more changes; %s", len(steps)-mostSteps, last.text)
		last.Interrupts = slices.ContainsFunc(steps[mostSteps:], func(s links.Step) bool { return s.Interrupts })
	}
	return append(plan, last)
}

// Apply carries out an action, unless a task or a tool has made it pointless in the meantime.
func (a *Agent) Apply(ctx context.Context, _ string, action Action) error {
	if action.effect == describe {
		return nil
	}
	defer notify(a.begun, struct{}{})
	return a.withState(ctx, func(s *state) error {
		switch v := action.wanted.version(*s); {
		case action.effect == revert && s.Trial != nil:
			return a.rollBack(ctx, s, "the file was changed back")
		case s.Trial != nil:
		case action.effect == try && !v.is(s.Good) && !s.rejects(v) && a.isSaved(v.Text):
			return a.begin(ctx, s, v, action.wanted)
		case action.effect == repair && s.Good != nil:
			if v.is(s.Good) && a.isSaved(v.Text) {
				s.Rejected = nil // so that saving it once more tries it again
			}
			return a.repair(ctx, s)
		}
		return nil
	})
}

// isSaved reports whether the tree still has a text.
func (n Node) isSaved(text string) bool {
	saved, err := view.Of(n.Tree).Text(n.Path())
	return err == nil && saved == text
}

// repair brings the machine back to the good version. That needs no trial.
func (n Node) repair(ctx context.Context, s *state) error {
	local, err := n.readLocal()
	if err != nil || s.hasDrift(local) {
		return err
	}
	t, err := n.targetOf(*s.Good)
	if err != nil {
		return err
	}
	if err := n.takeOverFromIfupdown(ctx, s, *s.Good); err != nil {
		return err
	}
	policy, err := n.readAddressPolicy(ctx, s.Good)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, undoTimeout)
	defer cancel()
	s.Problems, err = n.setConfirmed(ctx, t, policy)
	return errors.Join(err, n.install(s, *s.Good), n.save(s), joined(s.Problems))
}
