package cluster

import (
	"slices"
	"sync"
	"time"
)

// presence remembers since when nodes have been answering or silent.
type presence struct {
	now func() time.Time

	mu        sync.Mutex // guards what follows
	nodes     map[string]spell
	protocols map[string]int
}

// A spell is a time during which a node answered, or did not.
type spell struct {
	alive bool
	from  time.Time
}

// newPresence returns one that has heard of nobody.
func newPresence(now func() time.Time) *presence {
	return &presence{now: now, nodes: map[string]spell{}, protocols: map[string]int{}}
}

// Update notes who answers now and returns the nodes that have come and those that have
// gone silent.
func (p *presence) Update(alive []string) (came, gone []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now()
	for _, node := range alive {
		if !p.nodes[node].alive {
			p.nodes[node] = spell{true, now}
			came = append(came, node)
		}
	}
	for node, s := range p.nodes {
		if s.alive && !slices.Contains(alive, node) {
			p.nodes[node] = spell{false, now}
			gone = append(gone, node)
		}
	}
	slices.Sort(gone)
	return came, gone
}

// Since reports whether a node answers, and for how long it has or has not. A
// node never heard of has been silent since the first question about it.
func (p *presence) Since(node string) (alive bool, span time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s, known := p.nodes[node]
	if !known {
		s = spell{false, p.now()}
		p.nodes[node] = s
	}
	return s.alive, p.now().Sub(s.from)
}

// IsAlive reports whether a node answers.
func (p *presence) IsAlive(node string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.nodes[node].alive
}

// SetProtocol notes the protocol number that a node announces.
func (p *presence) SetProtocol(node string, protocol int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.protocols[node] = protocol
}

// Protocol returns the number that a node has announced last, and 0 for a node never heard of.
func (p *presence) Protocol(node string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.protocols[node]
}
