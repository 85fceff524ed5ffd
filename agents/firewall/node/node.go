// Package node runs the firewall agent, which keeps a node's packet filter in step with
// firewall/*.fw, nodes/NODE/host.fw, sdn/firewall/*.fw and the node's guest configurations.
//
// It also handles a manual stop and publishes the files' status. The rules stay in force when the
// agent exits; they are removed when the firewall is disabled or stopped.
package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"etcpve/agents/firewall"
	"etcpve/agents/firewall/facts"
	"etcpve/agents/firewall/iptables"
	"etcpve/agents/firewall/nflog"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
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
	Tree pvefs.Tree // where the cluster file system is mounted
	Node string     // the local node
	Run  string     // default DefaultRun
	Log  *slog.Logger

	// State is for the rules with which the node last had quorum, and outlasts a boot; default
	// DefaultState, or Run if that is not the usual place.
	State string

	// LogFile is for packets that rules log; default DefaultLogFile, or a file in
	// Run if that is not the usual place.
	LogFile string

	// Running returns the settings that are in effect for a VM, nil unless it runs. It may be nil.
	Running func(vmid uint32) map[string]string

	// Driver brings rules into the kernel; the zero value uses the tools that
	// the machine has.
	Driver iptables.Driver
}

// An Agent keeps one node's packet filter.
type Agent struct {
	Options
	Switch   Switch
	Fallback Fallback
	again    chan string // has the loop look at the files
	loop     func() *reconcile.Loop

	lacksHelper sync.Map // a func() bool for each firewall.Helper

	mu      sync.Mutex // guards what follows
	last    Compiled   // at the last run
	known   kernel     // what the kernel holds
	noticed []string   // what the cluster log was told last
	inForce *version   // what the files asked for when they were last applied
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
	a := &Agent{Options: o, Switch: Switch{o.Run}, Fallback: Fallback{o.State}, again: make(chan string, 1)}
	a.last.reader = a.newReader()
	a.loop = sync.OnceValue(func() *reconcile.Loop {
		return reconcile.NewLoop(a, reconcile.Options{
			Name: "firewall", Tree: a.Tree, Node: a.Node, Log: a.Log, Resync: resync, Keys: reconcile.OneKey(key), Events: a.again,
		})
	})
	return a
}

func (a *Agent) newReader() *facts.Reader {
	return &facts.Reader{Tree: a.Tree, Node: a.Node, Keep: filepath.Join(a.Options.Run, "good"), Running: a.Running, LocalDefinition: localDefinition(a.Tree)}
}

// Loop returns the loop that runs the agent.
func (a *Agent) Loop() *reconcile.Loop { return a.loop() }

// agentWait is how long the agent's lock is waited for. Who asks whether there is an agent has it for a moment.
const agentWait = 5 * time.Second

// Run works until ctx ends. A node has one agent of its firewall.
func (a *Agent) Run(ctx context.Context) error {
	waiting, stop := context.WithTimeout(ctx, agentWait)
	release, err := a.Switch.take(waiting, "agent")
	stop()
	if err != nil {
		return fmt.Errorf("another firewall agent is already running on this node: %w", err)
	}
	defer release()
	ctx, cancel := context.WithCancel(ctx)
	var logs sync.WaitGroup
	logs.Go(func() { a.logPackets(ctx) })
	logs.Go(func() { a.guardQuorum(ctx) })
	logs.Go(func() { a.followAddresses(ctx) })
	logs.Go(func() { a.followMembers(ctx) })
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
			a.Log.Warn("firewall packet logging is not available", "path", a.LogFile, "err", err)
		}
		wait.Pause(ctx, logRetry)
	}
}

// Desired reads the files.
func (a *Agent) Desired(v *view.View, _ string) (facts.Texts, error) {
	return facts.ReadTexts(v, a.Node, true)
}

// Compiled is what the files ask for on this machine, with its addresses, its plugged NICs and the
// last good versions of files.
type Compiled struct {
	facts.Facts
	Rules    *firewall.Ruleset
	Problems []text.Error // rules without effect
	Stopped  bool

	asked    version // the files that decide the node's own traffic
	fellBack bool    // asked cost the quorum, so older rules are in force

	reader   *facts.Reader // for the next run, as is the compiler
	compiler firewall.Compiler
}

// compile makes the rule set. Where the facts are as they were, so is the rule set.
func (a *Agent) compile(texts facts.Texts) (Compiled, error) {
	a.mu.Lock()
	last := a.last
	a.mu.Unlock()
	f, reader, err := last.reader.Look(texts)
	return a.compileFacts(last, f, reader, err)
}

// compileFacts is compile after the look. With the firewall stopped, a failed look does not matter.
func (a *Agent) compileFacts(last Compiled, f facts.Facts, reader *facts.Reader, failure error) (Compiled, error) {
	c := Compiled{Facts: f, Stopped: a.Switch.Stopped(), asked: versionOf(f.Input), reader: reader, compiler: last.compiler}
	if failure != nil && !c.Stopped {
		return Compiled{}, failure
	}
	c.Input, c.fellBack = a.Fallback.replace(f.Input, c.asked)
	c.Node.MissingHelpers = a.missingHelpers(c.Helpers())
	switch {
	case c.Stopped:
		c.Rules = &firewall.Ruleset{}
	case last.Rules != nil && !last.Stopped && same(last.Input, c.Input):
		c.Rules, c.Problems = last.Rules, last.Problems
	default:
		c.Rules, c.Problems = c.compiler.Compile(c.Input)
	}
	return c, nil
}

// missingHelpers asks the kernel once about each helper.
func (a *Agent) missingHelpers(wanted []firewall.Helper) (missing []string) {
	for _, h := range wanted {
		isMissing, _ := a.lacksHelper.LoadOrStore(h, sync.OnceValue(func() bool { return a.Driver.LacksHelper(context.Background(), h) }))
		if isMissing.(func() bool)() {
			missing = append(missing, h.Name)
		}
	}
	return missing
}

// Compile returns what the files of the tree ask for now, with all guests of the node. It is for tools.
func (a *Agent) Compile() (Compiled, error) {
	reader := a.newReader()
	f, err := reader.Read()
	return a.compileFacts(Compiled{}, f, reader, err)
}

// kernel is what the kernel holds.
type kernel struct {
	iptables.State
	since time.Time         // when it was last looked at, or changed
	stamp string            // of the switch at that time
	rules *firewall.Ruleset // that are in force in full, if it is known which
}

// Observed is the rule set that follows from the files and the machine, and that in the kernel.
type Observed struct {
	Compiled
	kernel kernel
}

// Observe compiles the rules and looks at the kernel, unless what it holds is known.
func (a *Agent) Observe(ctx context.Context, _ string, texts facts.Texts) (o Observed, err error) {
	if texts.Content == nil {
		return o, errors.New("the firewall rule files could not be read")
	}
	if o.Compiled, err = a.compile(texts); err != nil {
		return o, err
	}
	a.mu.Lock()
	o.kernel = a.known
	a.mu.Unlock()
	if o.kernel.rules != nil && time.Since(o.kernel.since) < trust && o.kernel.stamp == a.Switch.stamp() {
		return o, nil
	}
	unlock, err := a.Switch.lock(ctx)
	if err != nil {
		return o, err
	}
	defer unlock()
	o.kernel = kernel{since: time.Now(), stamp: a.Switch.stamp()}
	if o.kernel.State, err = a.Driver.Observe(ctx); err == nil && len(iptables.Plan(o.Rules, o.kernel.State)) == 0 {
		o.kernel.rules = o.Rules
	}
	return o, err
}

// Track keeps the good versions of files, the compiled rules and the state of the kernel for the next run.
func (a *Agent) Track(_ string, _ facts.Texts, o Observed) {
	o.reader.Store()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.last, a.known = o.Compiled, o.kernel
	if a.inForce = &o.asked; o.Stopped {
		a.inForce = nil
	}
	a.notice(o.reader.TakeNotices())
}

// A Change is a plan that is carried out as a whole.
type Change struct {
	Actions []iptables.Action
	rules   *firewall.Ruleset
	before  kernel // what the actions were planned for
	stopped bool   // the firewall was stopped by hand when it was planned
}

// Describe returns the change as data.
func (c Change) Describe() reconcile.Step {
	return reconcile.Step{Object: "packet filter", Verb: "update", Reason: "the rules in the kernel differ from those of the files"}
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
func (a *Agent) Plan(_ facts.Texts, o Observed) []Change {
	if o.kernel.rules == o.Rules {
		return nil
	}
	actions := iptables.Plan(o.Rules, o.kernel.State)
	if len(actions) == 0 {
		return nil
	}
	return []Change{{actions, o.Rules, o.kernel, o.Stopped}}
}

// Apply carries out a change, unless the firewall was stopped or started meanwhile: then the next
// run has another plan. If a tool has changed the kernel since the plan, Apply plans again.
func (a *Agent) Apply(ctx context.Context, _ string, c Change) error {
	unlock, err := a.Switch.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	if c.stopped != a.Switch.Stopped() {
		return nil
	}
	a.remember(kernel{})
	if c.before.stamp != a.Switch.stamp() {
		if c.before.State, err = a.Driver.Observe(ctx); err != nil {
			return err
		}
		c.Actions = iptables.Plan(c.rules, c.before.State)
	}
	if err := a.carry(ctx, c.Actions); err != nil {
		return err
	}
	if !slices.ContainsFunc(c.Actions, iptables.Action.MovesJumps) { // otherwise the next round reads what they shadow
		a.remember(kernel{iptables.After(c.rules, c.before.State), time.Now(), a.Switch.stamp(), c.rules})
	}
	return nil
}

// carry changes the kernel. The caller holds the lock.
func (a *Agent) carry(ctx context.Context, actions []iptables.Action) error {
	if err := a.Switch.renewStamp(); err != nil {
		return err
	}
	return a.Driver.Carry(ctx, actions)
}

func (a *Agent) remember(k kernel) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.known = k
}

// Pending reads the files, looks at the kernel and returns what is to do.
func (a *Agent) Pending(ctx context.Context) (Compiled, []iptables.Action, error) {
	c, err := a.Compile()
	if err != nil {
		return c, nil, err
	}
	have, err := a.Driver.Observe(ctx)
	if err != nil {
		return c, nil, err
	}
	return c, iptables.Plan(c.Rules, have), nil
}

// Converge brings the kernel to what the files ask for, once.
func (a *Agent) Converge(ctx context.Context) error {
	unlock, err := a.Switch.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	_, actions, err := a.Pending(ctx)
	if err != nil || len(actions) == 0 {
		return err
	}
	return a.carry(ctx, actions)
}

var _ reconcile.Tracker[facts.Texts, Observed] = (*Agent)(nil)
