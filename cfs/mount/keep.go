package mount

import (
	"etcpve/cfs/command"
	"etcpve/cfs/layout"
	"etcpve/cfs/mount/virtual"
	"etcpve/cfs/tree"
)

// A Keeper commits what has to be remembered about a change together with it. It may call commit
// several times, and makes its own changes by ProposeOwn.
type Keeper interface {
	Commit(c *command.Command, commit func() (tree.Result, error)) (tree.Result, error)
}

// proposeKept has a command applied, accompanied by the keeper.
func (m *rules) proposeKept(c *command.Command, own changeOrigin) (tree.Result, error) {
	return m.withKeeper(c, func() (tree.Result, error) { return m.send(c, own) })
}

func (m *rules) withKeeper(c *command.Command, send func() (tree.Result, error)) (tree.Result, error) {
	if m.cfg.Keeper == nil {
		return send()
	}
	tried := false
	return m.cfg.Keeper.Commit(c, func() (tree.Result, error) {
		if tried { // another command: the answer to that one is known
			c.ID = command.NewID()
		}
		tried = true
		return send()
	})
}

// ProposeOwn commits a change that the daemon makes itself, in the name of its node.
func (m *Mount) ProposeOwn(c *command.Command) error {
	if !m.cfg.Proposer.Quorate() {
		return errNoQuorum
	}
	c.ID, c.Node, c.Writer, c.Time = command.NewID(), m.cfg.Node, m.cfg.Writer, m.cfg.Now().Unix()
	r, err := m.order(c, originRemote)
	if err == nil && c.Op == command.Write { // before the save that needs it, whatever else the kernel has yet to be told
		m.device.Invalidate(m.number(r.Inode))
	}
	return err
}

// isUnlisted reports whether an entry is one of the directories that the cluster maintains itself, or that of
// the power files, whose copies would start and stop guests. They can be opened by name, but tar, rsync, git
// and rm -r do not come across them.
func (m *Mount) isUnlisted(e tree.Entry) bool {
	if e.Dir && e.Parent == tree.Root && e.Name == layout.PowerDir {
		return true
	}
	if !e.Dir || e.Name[0] != '.' {
		return false
	}
	path, _ := m.cfg.Tree.Path(e.Inode)
	return virtual.IsUnlisted(path)
}
