// Package node is the agent of the firewall: it keeps a node's packet filter as
// firewall/*.fw, nodes/NODE/host.fw, sdn/firewall/*.fw and the configurations of
// the node's guests say.
//
// It owns the loop from the files to the kernel, the switch by which the
// firewall is stopped by hand, and what is said of the files in .status. When the
// agent ends, the rules stay in force; they go when the firewall is disabled or
// stopped. It never decides what a rule means.
package node

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"etcpve/agents/firewall"
	"etcpve/agents/firewall/facts"
	"etcpve/agents/firewall/iptables"
	"etcpve/agents/firewall/nflog"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

// key is the only one: a node has one packet filter.
const key = "node"

// The kernel is looked at this often, to repair what somebody else changed.
// Between two looks it is believed to hold what was put there.
const (
	resync = 30 * time.Second
	trust  = resync - 5*time.Second
)

// DefaultRun is where the switch and last good versions of files are kept.
const DefaultRun = "/run/pve-firewall"

// DefaultState is where the rules are kept with which the node last had quorum.
const DefaultState = "/var/lib/pve-firewall"

// DefaultLogFile is where packets are logged.
const DefaultLogFile = "/var/log/pve-firewall.log"

// LogFile is where an agent with that run directory logs packets, unless told.
func LogFile(run string) string {
	if run == DefaultRun {
		return DefaultLogFile
	}
	return filepath.Join(run, "pve-firewall.log")
}

// Options say where an agent works. Tree, Node and Log are required.
type Options struct {
	Tree string // where the cluster file system is mounted
	Node string // the local node
	Run  string // default DefaultRun
	Log  *slog.Logger

	// State is for the rules with which the node last had quorum, and outlasts a boot; default
	// DefaultState, or Run if that is not the usual place.
	State string

	// LogFile is for packets that rules log; default DefaultLogFile, or a file in
	// Run if that is not the usual place.
	LogFile string

	// Driver brings rules into the kernel; the zero value uses the tools that
	// the machine has.
	Driver iptables.Driver

	// Aside is for a look beside an agent that runs: what it reads is not kept as the last
	// rules that were good.
	Aside bool
}

// An Agent keeps one node's packet filter.
type Agent struct {
	Options
	Switch   Switch
	Fallback Fallback
	again    chan string // has the loop look at the files
	publish  reconcile.Publisher

	changes changes

	mu       sync.Mutex // guards what follows
	reader   facts.Reader
	compiler firewall.Compiler
	last     Desired              // what the files asked for when they were last read
	known    Observed             // what the kernel holds
	said     map[string]statement // of each file, by path
	noticed  []string             // what the cluster log was told last
	inForce  *version             // what the files asked for when they were last applied
}

// New makes an agent.
func New(o Options) *Agent {
	if o.Run == "" {
		o.Run = DefaultRun
	}
	if o.LogFile == "" {
		o.LogFile = LogFile(o.Run)
	}
	if o.Driver.Runner == nil {
		o.Driver.Runner = host.System{}
	}
	if o.State == "" {
		if o.State = o.Run; o.Run == DefaultRun {
			o.State = DefaultState
		}
	}
	good := filepath.Join(o.Run, "good")
	if o.Aside {
		good = ""
	}
	a := &Agent{
		Options:  o,
		Switch:   Switch{o.Run},
		Fallback: Fallback{o.State},
		again:    make(chan string, 1),
		publish:  reconcile.Publisher{Tree: o.Tree, Node: o.Node},
		reader:   facts.Reader{Tree: o.Tree, Node: o.Node, Keep: good},
		said:     map[string]statement{},
	}
	a.changes.everything()
	return a
}

// Loop returns the loop that runs the agent.
func (a *Agent) Loop() *reconcile.Loop {
	a.mu.Lock()
	a.reader.Ruled = true // only who traces a packet needs the others
	a.mu.Unlock()
	own := "nodes/" + a.Node
	var watches []reconcile.Watch
	for _, w := range [][2]string{
		{"firewall", ".fw"}, {"sdn/firewall", ".fw"}, {own, "host.fw"}, {"", "corosync.conf"},
		{own + "/" + layout.QEMU.Dir(), ".conf"}, {own + "/" + layout.LXC.Dir(), ".conf"},
	} {
		watches = append(watches, reconcile.Watch{Dir: w[0], Key: a.changes.in(w[0], w[1]), Unlisted: true})
	}
	return reconcile.New(a, reconcile.Options{
		Name: "firewall", Tree: a.Tree, Node: a.Node, Log: a.Log, Resync: resync,
		Keys: func(context.Context) ([]string, error) {
			a.changes.everything() // asked for at the beginning, now and then, and when events were lost
			return []string{key}, nil
		},
		Watches: watches, Events: a.again,
	})
}

// agentWait is how long the agent's lock is waited for. Who asks whether there is an agent has it for a moment.
const agentWait = 5 * time.Second

// Run works until ctx ends. A node has one agent of its firewall.
func (a *Agent) Run(ctx context.Context) error {
	waiting, stop := context.WithTimeout(ctx, agentWait)
	release, err := a.Switch.take(waiting, "agent")
	stop()
	if err != nil {
		return fmt.Errorf("another agent is at work: %w", err)
	}
	defer release()
	ctx, cancel := context.WithCancel(ctx)
	var logs sync.WaitGroup
	logs.Go(func() { a.logPackets(ctx) })
	logs.Go(func() { a.guardQuorum(ctx) })
	err = a.Loop().Run(ctx)
	cancel()
	logs.Wait()
	return err
}

// logRetry is when the packets' log is tried again that could not be read or
// written.
const logRetry = 30 * time.Second

// logPackets writes the packets' log until ctx ends. Packets are filtered
// whether or not that works.
func (a *Agent) logPackets(ctx context.Context) {
	for ctx.Err() == nil {
		if err := (nflog.Logger{File: a.LogFile}).Run(ctx); err != nil {
			a.Log.Warn("packets are not logged", "path", a.LogFile, "err", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(logRetry):
		}
	}
}

// Desired is what the files ask for.
type Desired struct {
	facts.Facts
	Rules    *firewall.Ruleset
	Problems []text.Error // rules without effect
	Stopped  bool

	asked    version // the files that decide the node's own traffic
	fellBack bool    // asked cost the quorum, so older rules are in force
}

// Desired reads the files. Where they are as they were, so is the rule set.
func (a *Agent) Desired(context.Context, string) (Desired, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	stopped := a.Switch.Stopped()
	f, err := a.read()
	if err != nil && !stopped {
		return Desired{}, err
	}
	d := Desired{Facts: f, Stopped: stopped, asked: versionOf(f.Input)}
	d.Input, d.fellBack = a.Fallback.replace(f.Input, d.asked)
	switch {
	case d.Stopped:
		d.Rules = &firewall.Ruleset{}
	case a.last.Rules != nil && !a.last.Stopped && same(a.last.Input, d.Input):
		d.Rules, d.Problems = a.last.Rules, a.last.Problems
	default:
		d.Rules, d.Problems = a.compiler.Compile(d.Input)
	}
	a.last = d
	return d, nil
}

// read looks at the files that changed, or at all of them.
func (a *Agent) read() (facts.Facts, error) {
	paths, all := a.changes.take()
	if all {
		return a.complete(a.reader.Read())
	}
	for path := range paths {
		a.reader.Changed(path)
	}
	return a.complete(a.reader.Again())
}

// complete makes sure that what could not be read is tried again.
func (a *Agent) complete(f facts.Facts, err error) (facts.Facts, error) {
	if err != nil {
		a.changes.everything()
	}
	return f, err
}

// Observed is what the kernel holds.
type Observed struct {
	iptables.State
	since time.Time         // when the kernel was last looked at, or changed
	rules *firewall.Ruleset // that are in force in full, if it is known which
}

// Observe looks at the kernel, unless what it holds is known.
func (a *Agent) Observe(ctx context.Context, _ string) (Observed, error) {
	a.mu.Lock()
	o := a.known
	a.mu.Unlock()
	if o.rules != nil && time.Since(o.since) < trust && a.Switch.Undisturbed() {
		return o, nil
	}
	unlock, err := a.Switch.Lock(ctx)
	if err != nil {
		return Observed{}, err
	}
	defer unlock()
	state, err := a.Driver.Observe(ctx)
	return Observed{State: state, since: time.Now()}, err
}

// A Change is a plan that is carried out as a whole.
type Change struct {
	Actions []iptables.Action
	rules   *firewall.Ruleset
	before  iptables.State
}

// String lists the actions.
func (c Change) String() string {
	words := make([]string, len(c.Actions))
	for i, action := range c.Actions {
		words[i] = action.String()
	}
	return strings.Join(words, "; ")
}

// Plan returns at most one change.
func (a *Agent) Plan(d Desired, have Observed) []Change {
	if have.rules == d.Rules {
		return nil
	}
	actions := iptables.Plan(d.Rules, have.State)
	if len(actions) == 0 {
		return nil
	}
	return []Change{{actions, d.Rules, have.State}}
}

// Apply carries out a change, unless the firewall was stopped or started
// meanwhile: then the next run has another plan.
func (a *Agent) Apply(ctx context.Context, _ string, c Change) error {
	unlock, err := a.Switch.Lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	a.mu.Lock()
	stopped := a.last.Stopped
	a.mu.Unlock()
	if stopped != a.Switch.Stopped() {
		return nil
	}
	a.remember(Observed{})
	if err := a.Driver.Carry(ctx, c.Actions); err != nil {
		return err
	}
	a.remember(Observed{iptables.After(c.rules, c.before), time.Now(), c.rules})
	return nil
}

func (a *Agent) remember(o Observed) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.known = o
}

// Pending reads the files, looks at the kernel and returns what is to do.
func (a *Agent) Pending(ctx context.Context) (Desired, []iptables.Action, error) {
	d, err := a.Desired(ctx, key)
	if err != nil {
		return d, nil, err
	}
	have, err := a.Driver.Observe(ctx)
	if err != nil {
		return d, nil, err
	}
	return d, iptables.Plan(d.Rules, have), nil
}

// Converge brings the kernel to what the files ask for, once.
func (a *Agent) Converge(ctx context.Context) error {
	d, err := a.Desired(ctx, key)
	if err != nil {
		return err
	}
	have, err := a.Driver.Observe(ctx)
	if err != nil {
		return err
	}
	for _, change := range a.Plan(d, Observed{State: have}) {
		if err := a.Apply(ctx, key, change); err != nil {
			return err
		}
	}
	return nil
}
