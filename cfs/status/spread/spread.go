// Package spread distributes node status between the nodes.
//
// Small values and log entries travel by gossip. Samples and large values are announced, and each node
// fetches those that have changed since its last fetch. Every few seconds two nodes compare digests,
// which finds what gossip has lost. Package status stores the values.
package spread

import (
	"context"
	"fmt"
	"hash/fnv"
	"log/slog"
	"maps"
	"slices"

	"etcpve/cfs/status"
)

// theLog stands for the cluster log where a message names the node whose values it is about.
const theLog = ""

// Gossip tells all nodes something small; an error means that it is too large.
type Gossip interface {
	Spread(subject string, body []byte) error
}

// Ask sends a request to one node and returns its answer.
type Ask func(ctx context.Context, node string, body []byte) ([]byte, error)

// Spreader is a node's part.
type Spreader struct {
	node   string
	store  *status.Store
	log    *status.Log
	ask    Ask
	alive  func(node string) bool
	lacks  chan lack
	logger *slog.Logger
}

// New returns the part of the named node. Values of nodes that are not alive are not
// taken: who repeats what a dead node once said does not speak for it. Nothing is asked
// before Run.
func New(node string, store *status.Store, log *status.Log, alive func(node string) bool, ask Ask, logger *slog.Logger) *Spreader {
	return &Spreader{node: node, store: store, log: log, alive: alive, ask: ask, lacks: make(chan lack, 256), logger: logger}
}

// Value tells the others a value that this node has just set. Samples are only announced: each is
// replaced every ten seconds, and gossip would send it to every node about ten times.
func (s *Spreader) Value(g Gossip, v status.Value) {
	if v.Kind != status.RRD {
		w := writer{b: []byte{aValue}}
		w.value(v)
		if g.Spread(subjectOf(v), w.b) == nil {
			return
		}
	}
	s.announce(g, s.node, s.store.Position(s.node))
}

// subjectOf is what a later value of the same owner replaces.
func subjectOf(v status.Value) string { return v.Node + "\x00" + string([]byte{byte(v.Kind)}) + v.Key }

// subjectOfEntry is unique to an entry.
func subjectOfEntry(e status.LogEntry) string { return fmt.Sprint("log ", e.Node, e.UID, e.Time) }

// Entry tells the others an entry that this node has added to the cluster log.
func (s *Spreader) Entry(g Gossip, e status.LogEntry) {
	w := writer{b: []byte{anEntry}}
	w.entry(e)
	if g.Spread(subjectOfEntry(e), w.b) != nil {
		s.announce(g, theLog, status.Position{})
	}
}

// announce tells the others that this node has the values of a node up to a position, or new entries of the log.
func (s *Spreader) announce(g Gossip, node string, upTo status.Position) {
	w := writer{b: []byte{aNotice}}
	w.text(node)
	w.text(s.node)
	w.position(upTo)
	if err := g.Spread("here "+node, w.b); err != nil {
		s.logger.Warn("cannot send the status to other nodes", "node", node, "err", err)
	}
}

// News takes what another node spread, and says whether it was news here. What is
// only announced is announced again by whoever has fetched it.
func (s *Spreader) News(body []byte) (subject string, news bool) {
	if len(body) == 0 {
		return "", false
	}
	r := reader{b: body[1:]}
	switch body[0] {
	case aValue:
		if v := r.value(); r.err == nil && s.isAccepted(v.Node) {
			return subjectOf(v), len(s.store.Merge([]status.Value{v})) > 0
		}
	case anEntry:
		if e := r.entry(); r.err == nil {
			return subjectOfEntry(e), len(s.log.Merge([]status.LogEntry{e})) > 0
		}
	case aNotice:
		if l := (lack{source{node: r.text(), peer: r.text()}, r.position()}); r.err == nil {
			s.want(l)
		}
	}
	return "", false
}

// State returns a digest of what this node knows.
func (s *Spreader) State() []byte {
	w := writer{b: []byte{aDigest}}
	w.text(s.node)
	digests := s.digests()
	w.number(uint64(len(digests)))
	for _, node := range slices.Sorted(maps.Keys(digests)) {
		w.text(node)
		w.number(digests[node])
	}
	return w.b
}

// Merge compares another node's digest with this node's own and asks for what
// differs.
func (s *Spreader) Merge(state []byte) {
	if len(state) == 0 || state[0] != aDigest {
		return
	}
	r := reader{b: state[1:]}
	peer, own := r.text(), s.digests()
	for range r.count() {
		node, digest := r.text(), r.number()
		if r.err != nil {
			return
		}
		if own[node] != digest {
			s.want(lack{source: source{peer, node}})
		}
	}
}

// digests sums up what is known of each node, and of the log under "". Two nodes
// that know the same have the same sums, in whatever order they learnt it.
func (s *Spreader) digests() map[string]uint64 {
	sums := map[string]uint64{}
	var w writer
	s.store.Each(func(v status.Value) {
		w.b = w.b[:0]
		w.number(uint64(v.Kind))
		w.text(v.Key)
		w.number(v.Counter)
		sums[v.Node] ^= hash(w.b)
	})
	for _, e := range s.log.Entries() {
		sums[theLog] ^= hashOfEntry(e)
	}
	return sums
}

func hashOfEntry(e status.LogEntry) uint64 {
	w := writer{}
	w.text(e.Node)
	w.number(uint64(e.UID))
	w.number(uint64(e.Time))
	return hash(w.b)
}

func hash(b []byte) uint64 {
	h := fnv.New64a()
	h.Write(b)
	return h.Sum64()
}

// isAccepted reports whether this node takes the values of a node from others.
func (s *Spreader) isAccepted(node string) bool { return node != s.node && s.alive(node) }
