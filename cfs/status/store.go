// Package status stores the data that nodes publish without consensus: load, guest states, metrics,
// the cluster log and agent status.
//
// A value belongs to the node that set it, the highest counter wins, and it expires by timeout or
// with its node. The store does no I/O: the transport calls Since and Apply, or Merge for single values.
package status

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"
)

// MaxValue is the size limit of one value, in bytes.
const MaxValue = 32 << 10

// maxValues bounds how many values one node may hold, so that a node that
// misbehaves cannot fill the memory of all others. A guest has up to three.
const maxValues = 64 << 10

// Kind says what a value is and by which rules it is shown.
type Kind uint8

// The kinds of value.
const (
	KV       Kind = iota + 1 // a node's key, listed with its counter in .version
	RRD                      // samples, shown as "key:data" lines in .rrd
	Document                 // what an agent says of the file whose path is the key
)

// Lifetime of values that nobody renews. A document lasts as long as its node
// answers; the time-out is for nodes that vanish unnoticed.
const (
	RRDLifetime      = 5 * time.Minute
	KVLifetime       = 24 * time.Hour
	DocumentLifetime = 24 * time.Hour
)

// RenewEvery is how often Renew is to be called.
const RenewEvery = time.Hour

// A Value is what one node says under one key.
type Value struct {
	Node    string
	Kind    Kind
	Key     string
	Data    []byte // nil: taken back
	Counter uint64 // rises with each change of this node's value
	Time    int64  // Unix seconds, the owner's clock
	Expires int64  // Unix seconds; after it the value is forgotten
}

// A topic is what values of several nodes are about.
type topic struct {
	kind Kind
	key  string
}

func (v Value) topic() topic { return topic{v.Kind, v.Key} }

// line returns how long the value is as a line "key:data".
func (v Value) line() int {
	if v.Data == nil {
		return 0
	}
	return len(v.Key) + len(":\n") + len(bytes.TrimRight(v.Data, "\x00\n"))
}

// Refusals of Set.
var (
	ErrTooBig = errors.New("the status report is too large to be shared with the other nodes")
	ErrFull   = errors.New("this node publishes too many status reports")
)

// byKey has one value of each node that has any under a key: mostly one.
type byKey map[string][]Value

// Store holds the values of all nodes. Its methods are safe for concurrent use.
type Store struct {
	node string
	now  func() time.Time
	tell func(Value)
	run  uint64 // see Position

	mu      sync.Mutex        // guards what follows
	values  map[Kind]byKey    // apart, so that a list of one kind does not visit the guests' reports
	owners  map[string]*owner // by node
	counter uint64            // the highest ever given out here
	changes map[Kind]uint64   // how many there were
	bytes   map[Kind]int      // see Bytes
}

// New returns an empty store of the given node.
func New(node string, now func() time.Time) *Store {
	return &Store{node: node, now: now, run: uint64(rand.Uint32()) + 1,
		values: map[Kind]byKey{}, owners: map[string]*owner{}, changes: map[Kind]uint64{}, bytes: map[Kind]int{}}
}

// OnSet has do told every value that this node sets from then on, so that it
// reaches the others. It comes before any Set.
func (s *Store) OnSet(do func(Value)) { s.tell = do }

// Set says something in the name of this node and returns what is to be told
// to the others.
func (s *Store) Set(kind Kind, key string, data []byte) (Value, error) {
	v, err := s.set(kind, key, data)
	if err == nil && s.tell != nil {
		s.tell(v)
	}
	return v, err
}

func (s *Store) set(kind Kind, key string, data []byte) (Value, error) {
	if len(data) > MaxValue {
		return Value{}, fmt.Errorf("status: %s: %w", key, ErrTooBig)
	}
	now := s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	v := Value{Node: s.node, Kind: kind, Key: key, Data: slices.Clone(data), Time: now.Unix(), Expires: now.Add(lifetime(kind)).Unix()}
	if data == nil {
		v.Data = nil
	} else if v.Data == nil {
		v.Data = []byte{}
	}
	old, known := s.get(v.topic(), s.node)
	if !known && s.isFull(s.node) {
		return Value{}, fmt.Errorf("status: %s: %w", key, ErrFull)
	}
	// A restarted node must not fall behind what the others still remember of
	// it, so the clock is the floor of its counters.
	s.counter = max(s.counter+1, old.Counter+1, uint64(now.UnixMilli()))
	v.Counter = s.counter
	s.put(v)
	return v, nil
}

// Remove takes back what this node said under key.
func (s *Store) Remove(kind Kind, key string) (Value, error) { return s.Set(kind, key, nil) }

// Own returns this node's live values of one kind, in no order.
func (s *Store) Own(kind Kind) (own []Value) {
	s.EachOf(kind, func(v Value) {
		if v.Node == s.node && v.Data != nil {
			own = append(own, v)
		}
	})
	return own
}

// Replace gives a value of this node other data, unless it was set again meanwhile. It keeps its time,
// so that it does not hide what another node has said since.
func (s *Store) Replace(old Value, data []byte) {
	s.mu.Lock()
	v, _ := s.get(old.topic(), s.node)
	unchanged := v.Counter == old.Counter
	if unchanged {
		s.counter++
		v.Data, v.Counter = data, s.counter
		s.put(v)
	}
	s.mu.Unlock()
	if unchanged && s.tell != nil {
		s.tell(v)
	}
}

// Renew prolongs this node's documents about files that still exist, when half of their time
// is over. Agents say a thing once, and it must not vanish a day later.
func (s *Store) Renew(exists func(path string) bool) {
	now := s.now()
	for _, v := range s.List(Document) {
		if v.Node != s.node || v.Expires > now.Add(DocumentLifetime/2).Unix() || !exists(v.Key) {
			continue
		}
		s.mu.Lock()
		present, _ := s.get(v.topic(), s.node)
		unchanged := present.Counter == v.Counter
		if unchanged {
			s.counter++
			v.Counter, v.Expires = s.counter, now.Add(DocumentLifetime).Unix()
			s.put(v)
		}
		s.mu.Unlock()
		if unchanged && s.tell != nil {
			s.tell(v)
		}
	}
}

func lifetime(kind Kind) time.Duration {
	switch kind {
	case RRD:
		return RRDLifetime
	case Document:
		return DocumentLifetime
	}
	return KVLifetime
}

// get returns the value that a node has on a topic.
func (s *Store) get(t topic, node string) (Value, bool) {
	for _, v := range s.values[t.kind][t.key] {
		if v.Node == node {
			return v, true
		}
	}
	return Value{}, false
}

// put replaces the value that its node has on its topic.
func (s *Store) put(v Value) {
	s.drop(v.topic(), v.Node)
	if s.values[v.Kind] == nil {
		s.values[v.Kind] = byKey{}
	}
	s.values[v.Kind][v.Key] = append(s.values[v.Kind][v.Key], v)
	s.ownerOf(v.Node).counters[v.topic()] = v.Counter
	s.bytes[v.Kind] += v.line()
	s.changes[v.Kind]++
}

// drop forgets the value that a node has on a topic.
func (s *Store) drop(t topic, node string) {
	old, known := s.get(t, node)
	if !known {
		return
	}
	s.bytes[t.kind] -= old.line()
	s.changes[t.kind]++
	keys := s.values[t.kind]
	keys[t.key] = slices.DeleteFunc(keys[t.key], func(v Value) bool { return v.Node == node })
	if len(keys[t.key]) == 0 {
		delete(keys, t.key)
	}
	delete(s.owners[node].counters, t)
}

// Merge takes over what other nodes said and returns the values that were news.
func (s *Store) Merge(values []Value) (news []Value) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.merge(values)
}

func (s *Store) merge(values []Value) (news []Value) {
	now := s.now().Unix()
	for _, v := range values {
		old, known := s.get(v.topic(), v.Node)
		full := !known && s.isFull(v.Node)
		if v.Counter <= old.Counter || v.Expires < now || len(v.Data) > MaxValue || full {
			continue
		}
		s.put(v)
		news = append(news, v)
	}
	return news
}

// DropNode forgets everything a node said.
func (s *Store) DropNode(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for t := range s.ownerOf(node).counters {
		s.drop(t, node)
	}
	delete(s.owners, node)
}

// List returns the live values of one kind, ordered by key and node.
func (s *Store) List(kind Kind) (live []Value) {
	s.EachOf(kind, func(v Value) {
		if v.Data != nil {
			live = append(live, v)
		}
	})
	return sorted(live)
}

// Changes is another number after each change of a value of this kind.
func (s *Store) Changes(kind Kind) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changes[kind]
}

// Bytes returns how long the values of a kind are as lines "key:data", without making them.
func (s *Store) Bytes(kind Kind) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bytes[kind]
}

// Latest returns the newest live value under key of any node.
func (s *Store) Latest(kind Kind, key string) (latest Value, ok bool) {
	now := s.now().Unix()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range s.values[kind][key] {
		newer := cmp.Or(cmp.Compare(v.Time, latest.Time), cmp.Compare(v.Counter, latest.Counter), strings.Compare(v.Node, latest.Node)) > 0
		if v.Data != nil && v.Expires >= now && (!ok || newer) {
			latest, ok = v, true
		}
	}
	return latest, ok
}

// All returns the live value of each node under key, in no order.
func (s *Store) All(kind Kind, key string) (all []Value) {
	now := s.now().Unix()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range s.values[kind][key] {
		if v.Data != nil && v.Expires >= now {
			all = append(all, v)
		}
	}
	return all
}

// Each drops what has expired and calls do with the other values, taken-back ones included,
// in no order. do must not use the store.
func (s *Store) Each(do func(Value)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for kind := range s.values {
		s.visit(kind, do)
	}
}

// EachOf is Each for one kind.
func (s *Store) EachOf(kind Kind, do func(Value)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.visit(kind, do)
}

func (s *Store) visit(kind Kind, do func(Value)) {
	now := s.now().Unix()
	for _, of := range s.values[kind] {
		for _, v := range slices.Backward(of) {
			if v.Expires < now {
				s.drop(v.topic(), v.Node)
			} else {
				do(v)
			}
		}
	}
}

func sorted(list []Value) []Value {
	slices.SortFunc(list, func(a, b Value) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), strings.Compare(a.Key, b.Key), strings.Compare(a.Node, b.Node))
	})
	return list
}
