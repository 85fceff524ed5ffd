// Package alerts runs the agent that keeps a node's part of the list of problems and sends the
// notifications about them, and defines the API methods for that list and for alerts.cfg.
//
// The agent writes nothing to the replicated tree, so it works without quorum. See DESIGN.md.
package alerts

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"etcpve/agents/alerts/checks"
	"etcpve/agents/alerts/problem"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/notification"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/notify"
	"etcpve/cfs/format/view"
)

// interval is the time between two rounds.
const interval = 10 * time.Second

// Options say where an agent works.
type Options struct {
	checks.Options
	Notify    notify.Service
	StateDir  string   // for what outlasts a reboot
	Mailboxes []string // the mbox files with root's mail
	Log       *slog.Logger
}

// An Agent watches one node, and the cluster as that node sees it.
type Agent struct {
	Options
	view       *view.View
	checks     *scheduler
	boot       *checks.BootCheck
	tracker    *tracker
	courier    *notify.Courier
	heartbeats *heartbeats
	mailboxes  []*mailbox
	failing    map[string]bool // the steps that have failed in the last round, which are logged once
}

// New prepares an agent.
func New(o Options) *Agent {
	a := &Agent{Options: o, view: view.Of(o.Tree), courier: notify.NewCourier(o.Notify, o.Log), heartbeats: newHeartbeats(o.Notify.Ping, o.Log), failing: map[string]bool{}}
	a.boot = &checks.BootCheck{Node: o.Node, File: filepath.Join(o.StateDir, "boot.json"), BootID: host.Proc.BootID, WasReported: a.wasReportedOffline}
	own := []checks.Check{{Name: "notifications", Look: a.undelivered}, {Name: "last shutdown", Look: a.boot.Look}}
	a.checks = newScheduler(append(checks.All(o.Options), own...), o.Node, o.Log)
	for _, path := range o.Mailboxes {
		a.mailboxes = append(a.mailboxes, &mailbox{path: path, stateFile: filepath.Join(o.StateDir, "mail-"+filepath.Base(path)+".json"), node: o.Node})
	}
	return a
}

// Run works until ctx ends.
func (a *Agent) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer a.courier.Wait()
	defer a.heartbeats.attempts.Wait()
	defer a.checks.background.Wait()
	defer cancel()
	for ticks := time.Tick(interval); ; {
		a.round(ctx, time.Now())
		select {
		case <-ticks:
		case <-ctx.Done():
			a.logOnce("record the orderly end", a.boot.NoteEnd())
			return nil
		}
	}
}

func (a *Agent) round(ctx context.Context, now time.Time) {
	if a.tracker == nil {
		var err error
		a.tracker, err = loadTracker(a.Node, filepath.Join(a.StateDir, "problems.json"))
		a.logOnce("load the open problems", err)
	}
	a.logOnce("check the node", a.check(ctx, now.In(host.Location())))
	if _, err := a.view.Members(); err == nil { // the tree is mounted
		a.logOnce("send notifications", a.courier.Deliver(ctx))
	}
}

// check updates the problems, queues the notifications and publishes the list.
func (a *Agent) check(ctx context.Context, now time.Time) error {
	s, err := checks.Read(a.Options.Options, now)
	if err != nil {
		return err
	}
	config, err := readRules(a.view, s.Labels)
	if err != nil {
		return err
	}
	a.tracker.observe(a.checks.results(ctx, s), config, now)
	peers := a.readPeers(s)
	if len(a.tracker.entries) > 0 && a.courier.HasWaiting() {
		a.tracker.noteDelay()
	}
	hasLeft := func(p problem.Problem) bool {
		g, exists := s.Guests[p.VMID]
		return exists && p.Node == a.Node && g.Node != a.Node
	}
	for _, e := range events(a.tracker.decide(peers, hasLeft, now), a.Node, now) {
		a.post(e)
	}
	a.logOnce("save the open problems", a.tracker.save()) // after the messages: a crash in between repeats them, and loses none
	for _, m := range a.mailboxes {
		a.logOnce("forward the mail in "+m.path, m.forward(a.post, now))
	}
	a.heartbeats.send(ctx, config.Heartbeats, a.sendsHeartbeats(s, config), now)
	publisher := reconcile.Publisher{Tree: a.Tree, Node: a.Node}
	return errors.Join(
		publisher.Publish(problem.EntriesReport(a.Node, a.tracker.published(), a.tracker.resolved), nil),
		publisher.Publish(problem.SummaryReport(a.Node, a.tracker.summary(peers)), nil))
}

func (a *Agent) post(e notification.Event) {
	a.Log.Info("notification", "title", e.Title)
	a.logOnce("queue notifications", a.courier.Post(e))
}

// readPeers returns the entries of the other nodes whose agents run. A node without problems needs none.
func (a *Agent) readPeers(s *checks.Snapshot) peers {
	all := peers{}
	if len(a.tracker.entries) == 0 {
		return all
	}
	for _, node := range problem.OnlineNodes(s.Members) {
		if published, isRunning := problem.ReadNode(a.Tree, node); isRunning && node != a.Node {
			all[node] = published
		}
	}
	return all
}

// wasReportedOffline reports whether another node has notified since some time that this node is back.
func (a *Agent) wasReportedOffline(s *checks.Snapshot, since time.Time) bool {
	id := problem.Problem{Condition: problem.NodeOffline, Node: a.Node}.ID()
	return a.readPeers(s).hasResolved(func(r problem.Resolution) bool { return r.ID == id && r.Time >= since.Unix() })
}

func (a *Agent) sendsHeartbeats(s *checks.Snapshot, config ruleConfig) bool {
	if len(config.Heartbeats) == 0 || !s.HasQuorum() {
		return false
	}
	isFirst, _ := reconcile.IsFirstNode(a.view, a.Node, nil) // if the members cannot be read, the heartbeat should stop
	return isFirst
}

// undelivered is the check of the agent's own messages.
func (a *Agent) undelivered(_ context.Context, s *checks.Snapshot) (all []problem.Finding, _ error) {
	add := func(object, text string) {
		all = append(all, problem.Finding{Problem: problem.Problem{Condition: problem.NotificationFailed, Node: a.Node, Object: object, Text: text}})
	}
	for target, err := range a.courier.Failures() {
		add(target, fmt.Sprintf("Notifications are waiting on node %s for target '%s': %s", a.Node, target, notify.PublicReason(err)))
	}
	for _, m := range a.mailboxes {
		if m.hasRecentBounce(s.Now) {
			add(m.path, fmt.Sprintf("A notification of node %s came back as undeliverable within the last day; %s there has the reason", a.Node, m.path))
		}
	}
	for id, attempt := range a.heartbeats.attempts.All() {
		if attempt.Err != nil {
			add("heartbeat "+id, fmt.Sprintf("Node %s cannot send the heartbeat '%s': %s", a.Node, id, notify.PublicReason(attempt.Err)))
		}
	}
	return all, nil
}

func (a *Agent) logOnce(step string, err error) {
	if err != nil && !a.failing[step] {
		a.Log.Warn("cannot "+step, "agent", "alerts", "err", err)
	}
	a.failing[step] = err != nil
}
