package gitops

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/members"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// Times of the follower.
const (
	pollInterval      = time.Second // members and the status of other nodes raise no events
	heartbeatInterval = 15 * time.Second
	takeoverAfter     = 4 * heartbeatInterval // of silence from the agent of a node that is online
)

// A follower is the agent on the loop: it decides whether this node follows the repository, and when a round runs.
type follower struct {
	*Agent
	rounds     reconcile.Attempts[string, action] // in the background, so that the heartbeat goes on while a server is slow
	roundEnded chan string
	result     atomic.Pointer[reconcile.Report] // of the last round that has ended; nil unless this node follows

	// Only the loop uses these.
	version   version   // of the last round that has begun
	due       time.Time // of the next round
	heartbeat time.Time
	reported  *reconcile.Report // the result at that heartbeat
	heard     string            // the last sign of life of the node that follows, if that is another
	heardAt   time.Time
}

func newFollower(a *Agent) *follower {
	f := &follower{Agent: a, roundEnded: make(chan string, 1)}
	f.rounds.Log = a.Log.With("agent", "gitops")
	f.rounds.Backoff = func(reconcile.Attempt[action]) time.Duration { return 0 } // the interval is the pause
	f.rounds.Ended = func(action, error, error) {
		select {
		case f.roundEnded <- definitions.GitOpsFile:
		default:
		}
	}
	return f
}

// A version identifies one save of gitops.cfg. Touching the file makes a new one.
type version struct {
	content string
	time    int64
}

// An observation is this node's part in following the repository.
type observation struct {
	version  version
	settings settings
	invalid  error // why a round can only report
	state    state

	follows     bool   // the state names this node, and it may
	heard       string // see follower.heard; "" unless this node could take over
	mayTakeOver bool   // that has not changed for long enough

	running bool    // a round
	begun   version // of the last round
	isDue   bool
	result  *reconcile.Report
}

// What an action does.
const (
	takeOver   = "take over the git repository"
	resign     = "stop following the git repository"
	stopRound  = "cancel the fetch for the old settings"
	startRound = "fetch the git repository"
)

type action struct {
	verb   string
	reason string
	config []byte
	seen   observation
}

func (a action) String() string { return a.verb }

func (a action) Describe() reconcile.Step {
	return reconcile.Step{Object: definitions.GitOpsFile, Verb: a.verb, Reason: a.reason}
}

func (a action) IsRoutine() bool { return a.verb == startRound }

// Desired returns the content of gitops.cfg, nil if there is none.
func (f *follower) Desired(v *view.View, _ string) ([]byte, error) {
	config, err := v.Read(definitions.GitOpsFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return config, err
}

func (f *follower) Observe(_ context.Context, _ string, config []byte) (observation, error) {
	o := observation{running: f.rounds.Get(definitions.GitOpsFile).Running, begun: f.version, isDue: time.Now().After(f.due), result: f.result.Load()}
	info, err := f.Tree.Stat(definitions.GitOpsFile)
	if config == nil || errors.Is(err, fs.ErrNotExist) {
		return o, nil
	} else if err != nil {
		return o, err
	}
	o.version = version{string(config), info.ModTime().UnixNano()}
	o.settings, o.invalid = f.parseSettings(config)
	if o.state, err = f.readState(); err != nil { // every node says so
		o.invalid, o.follows = errors.Join(o.invalid, err), true
		return o, nil
	}
	err = f.observeLead(&o)
	return o, err
}

// observeLead finds out whether this node follows the repository, or may take over from a node that is
// offline, or whose agent has been silent for too long.
func (f *follower) observeLead(o *observation) error {
	m, err := view.Of(f.Tree).Members()
	if err != nil {
		return err
	}
	if !m.Cluster {
		m = members.Members{Quorate: true, Nodes: map[string]members.Node{f.Node: {Online: true}}}
	}
	candidates := slices.DeleteFunc(slices.Sorted(maps.Keys(m.Nodes)), func(node string) bool {
		isExcluded := len(o.settings.nodes) > 0 && !slices.Contains(o.settings.nodes, node)
		return isExcluded || !m.Nodes[node].Online
	})
	rank := slices.Index(candidates, f.Node)
	if !m.Quorate || rank < 0 {
		return nil
	}
	if o.follows = o.state.Node == f.Node; o.follows {
		return nil
	}
	timeout := time.Duration(rank) * 2 * pollInterval // one node at a time tries
	o.heard = "node " + o.state.Node
	if slices.Contains(candidates, o.state.Node) {
		timeout += takeoverAfter / time.Duration(max(f.Speed, 1))
		o.heard += " " + reconcile.Read(f.Tree, definitions.GitOpsFile).Value("heartbeat")
	}
	var silence time.Duration
	if o.heard == f.heard {
		silence = time.Since(f.heardAt)
	}
	o.mayTakeOver = silence >= timeout
	return nil
}

// Track notes the other node's signs of life, and makes this node's.
func (f *follower) Track(_ string, _ []byte, o observation) {
	if o.heard != f.heard {
		f.heard, f.heardAt = o.heard, time.Now()
	}
	if o.result != f.reported || time.Since(f.heartbeat) >= heartbeatInterval/time.Duration(max(f.Speed, 1)) {
		f.reported, f.heartbeat = o.result, time.Now()
	}
}

func (f *follower) Plan(config []byte, o observation) []action {
	step := func(verb, reason string) []action { return []action{{verb, reason, config, o}} }
	switch {
	case o.mayTakeOver:
		return step(takeOver, "no other node follows it")
	case !o.follows && o.result != nil:
		return step(resign, "it is not this node's job any more")
	case !o.follows:
		return nil
	case o.running && o.version.content != o.begun.content:
		return step(stopRound, "the settings have changed")
	case !o.running && o.version != o.begun:
		return step(startRound, "the file was saved")
	case !o.running && o.isDue:
		return step(startRound, "the interval has passed")
	}
	return nil
}

func (f *follower) Apply(ctx context.Context, _ string, a action) error {
	switch a.verb {
	case takeOver:
		a.seen.state.Node = f.Node
		if err := f.saveState(&a.seen.state); !errors.Is(err, pvefs.ErrChanged) { // else another node was faster
			return err
		}
	case resign:
		f.cancelRound()
		f.conflicts, f.version = nil, version{}
		f.result.Store(nil)
		return reconcile.Publisher{Tree: f.Tree, Node: f.Node}.Publish(reconcile.Report{Path: definitions.GitOpsFile}, nil)
	case stopRound:
		f.cancelRound()
	case startRound:
		f.beginRound(ctx, a)
	}
	return nil
}

func (f *follower) cancelRound() {
	f.rounds.Cancel(definitions.GitOpsFile, nil)
	f.rounds.Wait()
}

func (f *follower) beginRound(ctx context.Context, a action) {
	f.version, f.due = a.seen.version, time.Now().Add(a.seen.settings.interval-pollInterval/2)
	f.result.CompareAndSwap(nil, &reconcile.Report{
		Path: definitions.GitOpsFile, Content: a.config, Pending: []reconcile.Pending{{Key: "url", Reason: "the repository is being fetched"}},
	})
	f.rounds.Go(ctx, definitions.GitOpsFile, a, func(ctx context.Context) error {
		r, err := &round{Agent: f.Agent, settings: a.seen.settings, config: a.config}, a.seen.invalid
		if err == nil {
			err = reconcile.Recover(f.rounds.Log, func() error { return r.run(ctx) })
		}
		if report := r.report(err); ctx.Err() == nil {
			f.result.Store(&report)
		}
		return nil // a failure is part of the result
	})
}

// Report says nothing on a node that does not follow the repository, because all nodes share the status.
func (f *follower) Report(_ string, config []byte, o observation, _ error) (r reconcile.Report) {
	if o.follows && o.result != nil {
		r = *o.result
		r.Lines = append([]reconcile.Line{{Key: "heartbeat", Value: f.heartbeat.UTC().Format(time.RFC3339Nano)}}, r.Lines...)
	}
	if config != nil {
		r.Again = pollInterval
	}
	return r
}
