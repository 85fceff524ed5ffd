package status

import (
	"cmp"
	"slices"
)

// A Position says how far a store has followed the values of one node: it has every value up to
// Counter, or a later one under the same key. It may have single values beyond, which came by gossip.
// The zero Position promises nothing.
type Position struct {
	Run     uint64 // drawn at each start of the node's pmxcfs; the counters of two runs are unrelated
	Counter uint64
}

// Includes reports whether a store at p has all that position o promises.
func (p Position) Includes(o Position) bool { return p.Run == o.Run && p.Counter >= o.Counter }

// A Delta has the values of one node that a store at From lacks to reach To.
type Delta struct {
	Node     string
	From, To Position
	Values   []Value // oldest first, taken-back ones included
}

// An owner is what a store keeps about the values of one node.
type owner struct {
	counters map[topic]uint64 // of each value
	position Position         // unused for the store's own node
}

func (s *Store) ownerOf(node string) *owner {
	if s.owners[node] == nil {
		s.owners[node] = &owner{counters: map[topic]uint64{}}
	}
	return s.owners[node]
}

func (s *Store) isFull(node string) bool { return len(s.ownerOf(node).counters) >= maxValues }

// Position returns how far the store has followed a node.
func (s *Store) Position(node string) Position {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.position(node)
}

func (s *Store) position(node string) Position {
	if node == s.node {
		return Position{s.run, s.counter}
	}
	if o := s.owners[node]; o != nil {
		return o.position
	}
	return Position{}
}

// Since returns what this store has of a node beyond a position. For one of another run, that is everything.
func (s *Store) Since(node string, from Position) Delta {
	now := s.now().Unix()
	s.mu.Lock()
	defer s.mu.Unlock()
	d := Delta{Node: node, From: from, To: s.position(node)}
	if s.owners[node] == nil {
		return d
	}
	for t, counter := range s.owners[node].counters {
		if from.Includes(Position{d.To.Run, counter}) {
			continue
		}
		if v, _ := s.get(t, node); v.Expires >= now {
			d.Values = append(d.Values, v)
		}
	}
	slices.SortFunc(d.Values, func(a, b Value) int { return cmp.Compare(a.Counter, b.Counter) })
	return d
}

// Apply merges what Since has returned on another node, and reports whether any value was news. The
// position advances only if it is still the one that was asked about: the node may have been dropped meanwhile.
func (s *Store) Apply(d Delta) (hasNews bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if o := s.ownerOf(d.Node); o.position == d.From && d.To.Run != 0 && !o.position.Includes(d.To) {
		o.position = d.To
	}
	return len(s.merge(d.Values)) > 0
}
