package peer

import "time"

// CloseIdle ends the streams to the peers to which nothing was sent for a while, except for those
// that keep names. The next message or request opens them again. The time must be longer than any
// call lasts.
func (p *Peers) CloseIdle(idle time.Duration, keep func(node string) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for node, l := range p.links {
		if time.Since(l.used) > idle && !keep(node) {
			delete(p.links, node)
			l.cancel()
		}
	}
}
