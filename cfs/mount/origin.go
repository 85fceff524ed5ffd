package mount

import (
	"slices"
	"sync"

	"etcpve/cfs/command"
	"etcpve/cfs/tree"
)

// changeOrigin says what the local kernel knows of a change by itself.
type changeOrigin uint8

const (
	// originRemote: nothing. Its caches must be told and the bell rung.
	originRemote changeOrigin = iota
	// originOwn: everything. The change is what a request of the kernel asked for.
	originOwn
	// originCollected: the names, but its event came with the writes, before the
	// content was there to be read. The bell tells that it is.
	originCollected
	// originWritten: as originCollected, and since the last write it does not rely on what it knew
	// of the size and times of the file, which was there.
	originWritten
	// originMade: the same of a new file.
	originMade
)

// keptProposals is how many proposals of this node are remembered until their
// changes arrive.
const keptProposals = 4096

// ownProposals knows which changes come from requests of the local kernel. Its
// methods are safe for concurrent use.
type ownProposals struct {
	mu    sync.Mutex // guards what follows
	made  map[uint64]proposal
	order []uint64
}

type proposal struct {
	origin changeOrigin
	path   string // of the change the kernel knows of; a command may have others
}

// newOwnProposals returns an empty table.
func newOwnProposals() *ownProposals { return &ownProposals{made: map[uint64]proposal{}} }

// Begin notes that c is about to be proposed.
func (p *ownProposals) Begin(c *command.Command, origin changeOrigin) {
	if origin == originRemote {
		return
	}
	path := c.Path
	if c.Op == command.Rename {
		path = c.To
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.made[c.ID] = proposal{origin, path}
	p.order = append(p.order, c.ID)
	if len(p.order) > keptProposals {
		delete(p.made, p.order[0])
		p.order = slices.Delete(p.order, 0, 1)
	}
}

// Abandon makes the changes of a command those of a stranger: whoever proposed
// it does not wait for it any more.
func (p *ownProposals) Abandon(c *command.Command) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.made, c.ID)
}

// Of returns the origin of a change.
func (p *ownProposals) Of(c tree.Change) changeOrigin {
	p.mu.Lock()
	defer p.mu.Unlock()
	if made, ok := p.made[c.ID]; ok && made.path == c.Path {
		return made.origin
	}
	return originRemote
}
