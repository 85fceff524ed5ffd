package mount

import (
	"maps"
	"slices"
	"sync"
	"time"

	"etcpve/cfs/command"
	"etcpve/cfs/layout"
	"etcpve/cfs/mount/local"
	"etcpve/cfs/mount/openers"
	"etcpve/cfs/tree"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// claims are the names that are claimed by programs which create a file exclusively: of
// two who try, one wins, on whatever nodes they are, though there is nothing to be seen
// before the file has its first content. A claim ends with that, or with the last
// descriptor, and when its node does not renew it.
type claims struct {
	mu   sync.Mutex           // guards what follows
	held map[uint64]bool      // by inode: programs of this node have it
	seen map[uint64]claimSeen // by inode
}

// claimSeen is the moment from which a claim is known to have a version.
type claimSeen struct {
	version uint64
	since   time.Time
}

// forgotten is how long a claim of this node may be there without a program that has
// it: what was asked for is applied before the answer is there.
const forgotten = 5 * time.Second

func (c *claims) init() { c.held, c.seen = map[uint64]bool{}, map[uint64]claimSeen{} }

func (c *claims) hold(inode uint64, held bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if held {
		c.held[inode] = true
	} else {
		delete(c.held, inode)
	}
}

// due returns what is to be done with a claim, if anything is.
func (c *claims) due(claim tree.Claim, own bool, now time.Time) (op command.Op, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.seen[claim.Inode]
	if s.version != claim.Version {
		s = claimSeen{claim.Version, now}
		c.seen[claim.Inode] = s
	}
	age := now.Sub(s.since)
	switch held := own && c.held[claim.Inode]; {
	case held:
		return command.Touch, age >= layout.LockLifetime/2
	case own:
		return command.Remove, age >= forgotten
	}
	return command.Remove, age >= layout.LockLifetime
}

// keep forgets all but the claims that there are.
func (c *claims) keep(list []tree.Claim) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.seen, func(inode uint64, _ claimSeen) bool {
		return !slices.ContainsFunc(list, func(claim tree.Claim) bool { return claim.Inode == inode })
	})
}

// claim gets the right to make a file that must not exist yet.
func (m *Mount) claim(path string, caller *fuse.InHeader) (inode uint64, err error) {
	c := m.command(caller, command.Write, path)
	c.Exclusive, c.Time = true, tree.Claimed
	r, err := m.propose(c, originOwn)
	if err != nil {
		return 0, err
	}
	m.claims.hold(r.Inode, true)
	return r.Inode, nil
}

// disclaim gives the claim of a handle back, so that nothing is left of a file that was
// not saved. The caller does not hold the handle's lock.
func (m *Mount) disclaim(h *handle) {
	h.mu.Lock()
	inode := h.claim
	h.claim = 0
	h.mu.Unlock()
	if inode == 0 {
		return
	}
	m.claims.hold(inode, false)
	at := m.locals.At(h.file)
	if c, ok := m.cfg.Tree.Claim(at.Parent, at.Name); ok && c.Inode == inode {
		m.changeClaim(command.Remove, c) // else, or if it fails, it is forgotten
	}
}

// changeClaim removes a claim or renews it, if nobody has meanwhile.
func (m *Mount) changeClaim(op command.Op, c tree.Claim) {
	m.propose(&command.Command{ID: command.NewID(), Node: m.cfg.Node, Writer: m.cfg.Writer,
		Time: m.cfg.Now().Unix(), Op: op, Path: c.Path, Expect: c.Version}, originOwn)
}

// tendClaims renews what programs of this node have, and ends what nobody has any more.
func (m *Mount) tendClaims() {
	list := m.cfg.Tree.Claims()
	m.claims.keep(list)
	for _, c := range list {
		if op, due := m.claims.due(c, c.Writer == m.cfg.Writer, m.cfg.Now()); due {
			m.changeClaim(op, c)
		}
	}
}

// dropClaims ends the claims in directories that are about to go.
func (m *Mount) dropClaims(dirs ...uint64) {
	for _, c := range m.cfg.Tree.Claims() {
		above, _ := layout.Split(c.Path)
		if e, ok := m.cfg.Tree.Lookup(above); ok && slices.Contains(dirs, e.Inode) {
			m.changeClaim(command.Remove, c)
		}
	}
}

// saveClaimed saves a new file that takes another name before it is closed.
func (m *Mount) saveClaimed(f *local.File, caller *fuse.InHeader) error {
	for _, h := range m.handles.of(f) {
		if err := m.save(h, caller); err != nil {
			return err
		}
	}
	return nil
}

// claimed finds the file that a program is making with a claim. It can use the name
// before others see it.
func (m *Mount) claimed(at local.Place, thread uint32) (*local.File, bool) {
	return m.locals.Claimed(at, func(opener uint32) bool { return openers.IsOf(thread, opener) })
}
