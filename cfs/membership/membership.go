// Package membership detects which nodes are online and spreads short messages among them by gossip
// (hashicorp/memberlist).
//
// A dead node is detected within three seconds on a LAN. Gossip is encrypted with the cluster key,
// and only nodes in corosync.conf are accepted.
package membership

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// MaxNews is how many bytes one piece of news may have: it must fit into one
// datagram with the protocol's own overhead, or it would silently never be
// sent. Larger things are announced by news and asked for.
const MaxNews = 1200

// ErrTooLarge says that news has more than MaxNews bytes.
var ErrTooLarge = errors.New("the status message is too large to be sent to the other nodes")

// A Carrier gives and takes what gossip carries. Its methods are called from
// the protocol's goroutines, must not block and must not keep their arguments.
type Carrier interface {
	// State returns everything a newcomer has to know. Two nodes exchange it
	// every few seconds, so it may be large but should not be huge.
	State() []byte
	// Merge takes what another node's State returned.
	Merge(state []byte)
	// News takes what another node spread. What was news here is passed on, so
	// that it reaches more nodes than its first sender can tell.
	News(body []byte) (subject string, passOn bool)
}

// Config says who takes part.
type Config struct {
	Node     string
	Listen   []netip.AddrPort                         // where to listen, for datagrams and streams; others know the first
	Key      []byte                                   // 16, 24 or 32 bytes, the same on every node
	Allowed  func(node string, announced []byte) bool // who is a member by the cluster's definition
	Announce []byte                                   // a few bytes that the other nodes learn with this one's arrival
	Timing   Timing
	Log      *slog.Logger
	Now      func() time.Time // nil: the clock of the machine
	// Routes returns all ways to the node that listens at an address; nil, or none of
	// them, is the one from the first address to listen on.
	Routes func(to netip.AddrPort) []Route

	transport memberlist.Transport // in tests, takes the network's place
}

// Timing decides how soon a dead node is missed.
type Timing struct {
	Probe     time.Duration // one node is probed in each
	Timeout   time.Duration // how long an answer may take
	Suspicion int           // how often a silent node's death is doubted
	Gossip    time.Duration // news leaves in each
	Exchange  time.Duration // full states are exchanged in each
}

// LAN misses a dead node after a second or two. Shorter times would be felt as load
// on nodes that do nothing.
func LAN() Timing {
	return Timing{300 * time.Millisecond, 150 * time.Millisecond, 3, 100 * time.Millisecond, 10 * time.Second}
}

// Slower returns the timing of a node that probes and gossips a third as often. It may be mixed
// with t: a dead node is then missed by the quicker nodes, which tell the others.
func (t Timing) Slower() Timing {
	t.Probe, t.Timeout, t.Gossip = 3*t.Probe, 3*t.Timeout, 3*t.Gossip
	return t
}

// Gossip is a node's part in the protocol.
type Gossip struct {
	list    *memberlist.Memberlist
	queue   *memberlist.TransmitLimitedQueue
	keys    *memberlist.Keyring
	carrier Carrier
	config  Config
	changed chan struct{}
	clocks  *clocks
	wire    *wire // nil in tests that have none

	mu        sync.Mutex // guards announced
	announced map[string][]byte
}

// Start listens and takes part, alone until Join finds others. Whoever starts
// it calls Stop.
func Start(config Config, carrier Carrier) (*Gossip, error) {
	if config.Now == nil {
		config.Now = time.Now
	}
	g := &Gossip{carrier: carrier, config: config, announced: map[string][]byte{}, changed: make(chan struct{}, 1), clocks: &clocks{now: config.Now, ahead: map[string]time.Duration{}}}
	g.queue = &memberlist.TransmitLimitedQueue{NumNodes: g.retransmitScale, RetransmitMult: 4}
	c := memberlist.DefaultLANConfig()
	c.Name = config.Node
	if len(config.Listen) > 0 {
		c.BindAddr, c.BindPort = config.Listen[0].Addr().String(), int(config.Listen[0].Port())
		c.AdvertisePort = c.BindPort
	}
	c.SecretKey, c.Transport = config.Key, config.transport
	c.ProbeInterval, c.ProbeTimeout = config.Timing.Probe, config.Timing.Timeout
	c.SuspicionMult = config.Timing.Suspicion
	c.GossipInterval, c.PushPullInterval = config.Timing.Gossip, config.Timing.Exchange
	c.GossipNodes = gossipFanout
	c.GossipToTheDeadTime = 10 * time.Second
	c.EnableCompression = false         // each packet would cost the tables of a compressor
	c.DeadNodeReclaimTime = time.Second // a node may come back with another address
	c.Delegate, c.Events, c.Alive, c.Ping = carriage{g}, events{g}, gate{g}, g.clocks
	c.Logger = log.New(logWriter{config.Log}, "", 0)
	if c.Transport == nil {
		wire, err := newWire(config.Listen, config.Routes)
		if err != nil {
			return nil, fmt.Errorf("cannot listen on the cluster's membership (gossip) port: %w", err)
		}
		c.Transport, g.wire = wire, wire
	}
	list, err := memberlist.Create(c)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("cannot start the cluster's membership (gossip) service: %w", err), c.Transport.Shutdown())
	}
	g.list, g.keys = list, c.Keyring
	return g, nil
}

// Relink makes these addresses the ones to listen on, while everything goes on. The
// first of Config.Listen must be among them: it is what others know. The error names
// those that cannot be opened; the others are used.
func (g *Gossip) Relink(listen []netip.AddrPort) error {
	first := g.config.Listen[0]
	i := slices.Index(listen, first)
	if i < 0 {
		return fmt.Errorf("gossip: %s: not listening on this address, under which the other nodes know this node", first)
	}
	if err := g.wire.relink(append([]netip.AddrPort{first}, slices.Delete(slices.Clone(listen), i, i+1)...)); err != nil {
		return fmt.Errorf("cannot listen on the cluster's membership (gossip) port: %w", err)
	}
	return nil
}

// Join looks for other nodes at the given addresses. It succeeds when one
// answered.
func (g *Gossip) Join(addresses ...string) error {
	if len(addresses) == 0 {
		return nil
	}
	if _, err := g.list.Join(addresses); err != nil {
		return fmt.Errorf("cannot contact the other nodes on their membership (gossip) port: %w", err)
	}
	return nil
}

// A call exchanges the state of all nodes, so their number must not grow with the cluster.
const (
	callers  = 4 // about how many members call a missing node in each interval
	maxCalls = 8 // of one member in each interval; one answer tells of all that the other knows
)

// KeepJoined calls the missing ones of the nodes whose addresses are given by name, every
// interval: after a partition or a cold start nobody else would. It returns when ctx ends,
// after which this node calls nobody any more.
func (g *Gossip) KeepJoined(ctx context.Context, interval time.Duration, addresses func() map[string]string) {
	if g.wire != nil {
		defer context.AfterFunc(ctx, g.wire.hangUp)()
	}
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for ctx.Err() == nil {
		g.callMissing(addresses())
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// callMissing calls nodes side by side, so that a dead one delays no other.
func (g *Gossip) callMissing(addresses map[string]string) {
	members := g.Members()
	var calls sync.WaitGroup
	defer calls.Wait()
	count := 0
	for node, address := range addresses { // in random order
		if _, isThere := slices.BinarySearch(members, node); isThere || rand.IntN(len(members)) >= callers {
			continue
		}
		calls.Go(func() {
			if err := g.Join(address); err != nil {
				g.config.Log.Debug("node did not answer", "node", node, "err", err)
			}
		})
		if count++; count == maxCalls {
			return
		}
	}
}

// Stop says good-bye, waits at most grace for it to spread, and ends the protocol. That
// nobody has heard it is no failure: all others may have left this address as well, and
// miss the node otherwise.
func (g *Gossip) Stop(grace time.Duration) error {
	if err := g.list.Leave(grace); err != nil {
		g.config.Log.Debug("cannot announce that this node leaves", "err", err)
	}
	return g.list.Shutdown()
}

// Members returns the names of the nodes that are alive, this one included, in order.
// The rest of what the library tells of a node changes under the reader's eyes.
func (g *Gossip) Members() (members []string) {
	for _, n := range g.list.Members() {
		members = append(members, n.Name)
	}
	slices.Sort(members)
	return members
}

// Announced returns the Config.Announce of each node that is alive.
func (g *Gossip) Announced() map[string][]byte {
	g.mu.Lock()
	defer g.mu.Unlock()
	return maps.Clone(g.announced)
}

// Changed delivers a value after nodes have come or gone; several changes may
// be one value.
func (g *Gossip) Changed() <-chan struct{} { return g.changed }

// Spread sends news to all nodes. News of the same subject that is still under
// way is replaced.
func (g *Gossip) Spread(subject string, body []byte) error {
	if len(body) > MaxNews {
		return fmt.Errorf("gossip: %s: %d bytes: %w", subject, len(body), ErrTooLarge)
	}
	g.queue.QueueBroadcast(news{subject, body})
	return nil
}

// gossipFanout is the number of nodes that get news in one round.
const gossipFanout = 3

// retransmitScale is the number for each of whose decimal digits a node sends news four times. Listeners
// are chosen at random, so a node misses news that all send k times with a probability of about e^-k, and
// has a stale status until the next exchange. With the plain count, that would happen to a few percent of all news.
func (g *Gossip) retransmitScale() int {
	n := g.count()
	if n-1 <= gossipFanout { // the first round reaches all
		return n
	}
	return n * n
}

// count is the number of nodes that news has to reach; the protocol asks for
// it before it has begun.
func (g *Gossip) count() int {
	if g.list == nil {
		return 1
	}
	return g.list.NumMembers()
}

func (g *Gossip) change() {
	select {
	case g.changed <- struct{}{}:
	default: // one is waiting already
	}
}

// news is one broadcast.
type news struct {
	subject string
	body    []byte
}

func (n news) Name() string    { return n.subject }
func (n news) Message() []byte { return n.body }
func (n news) Finished()       {}
func (n news) Invalidates(other memberlist.Broadcast) bool {
	o, ok := other.(news)
	return ok && o.subject == n.subject
}

// carriage hands the protocol what it carries.
type carriage struct{ *Gossip }

func (c carriage) NodeMeta(int) []byte                   { return c.config.Announce }
func (c carriage) GetBroadcasts(over, max int) [][]byte  { return c.queue.GetBroadcasts(over, max) }
func (c carriage) LocalState(bool) []byte                { return c.carrier.State() }
func (c carriage) MergeRemoteState(state []byte, _ bool) { c.carrier.Merge(state) }

// NotifyMsg implements memberlist.Delegate.
func (c carriage) NotifyMsg(body []byte) {
	if subject, passOn := c.carrier.News(body); passOn && len(body) <= MaxNews {
		c.queue.QueueBroadcast(news{subject, slices.Clone(body)})
	}
}

// events turns the protocol's events into one signal.
type events struct{ *Gossip }

func (e events) NotifyJoin(n *memberlist.Node)   { e.note(n, true) }
func (e events) NotifyLeave(n *memberlist.Node)  { e.note(n, false) }
func (e events) NotifyUpdate(n *memberlist.Node) { e.note(n, true) }

func (e events) note(n *memberlist.Node, alive bool) {
	e.mu.Lock()
	if e.announced[n.Name] = slices.Clone(n.Meta); !alive {
		delete(e.announced, n.Name)
	}
	e.mu.Unlock()
	e.change()
}

// gate keeps nodes out that the cluster does not know.
type gate struct{ *Gossip }

func (g gate) NotifyAlive(n *memberlist.Node) error {
	if n.Name != g.config.Node && !g.config.Allowed(n.Name, n.Meta) {
		return fmt.Errorf("node %s: not a member", n.Name)
	}
	return nil
}

// logWriter turns the library's lines into debug records.
type logWriter struct{ log *slog.Logger }

func (w logWriter) Write(line []byte) (int, error) {
	w.log.Debug("gossip", "message", strings.TrimSpace(string(line)))
	return len(line), nil
}
