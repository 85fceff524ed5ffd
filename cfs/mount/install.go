package mount

import (
	"bytes"
	"errors"
	"time"

	"etcpve/cfs/command"
	"etcpve/cfs/layout"
	"etcpve/cfs/mount/local"
	"etcpve/cfs/tree"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// justNow is by how many seconds the date of a save may lie in the past. Any other date of a
// temporary, as rsync -a gives it, is set afterwards: the history says when a file was saved.
const justNow = 5

// install saves a temporary under its real name: one command for the content
// and the name. Of somebody who is judged it counts over what it was judged by.
func (m *Mount) install(caller *fuse.InHeader, f *local.File, mv move, isJudged bool) error {
	data, mtime := m.locals.Snapshot(f)
	c := m.command(caller, command.Write, mv.newPath)
	c.Data, c.Replace = data, true
	if age := c.Time - mtime; 0 <= age && age <= justNow {
		c.Time = mtime
	}
	digest, bound := layout.Over(mv.from.Name)
	if bound {
		if err := m.bind(c, digest, mv, caller.Pid, isJudged); err != nil {
			return err
		}
	} else {
		old, exists := m.cfg.Tree.Child(mv.to.Parent, mv.to.Name)
		departed := m.isAway(mv.to, caller.Pid)
		if departed && exists && bytes.Equal(old.Data, data) { // it was only away
			m.locals.Arrive(mv.to)
			m.locals.Become(f, old.Inode, false)
			return nil
		}
		c.Exclusive = mv.exclusive && !departed
	}
	if err := m.judge().Save(mv.newPath, data, caller.Uid); err != nil {
		return err
	}
	r, err := m.submit(c, originOwn, isJudged, false)
	for !bound && isJudged && errors.Is(err, tree.ErrConflict) {
		c.ID, c.Expect = command.NewID(), 0
		r, err = m.submit(c, originOwn, isJudged, false)
	}
	for bound && (errors.Is(err, tree.ErrConflict) || errors.Is(err, tree.ErrExist)) {
		before, wasNew := c.Expect, c.Exclusive
		if err := m.bind(c, digest, mv, caller.Pid, isJudged); err != nil {
			return err
		}
		if c.Expect == before && c.Exclusive == wasNew {
			if _, isGuest := layout.GuestOf(mv.newPath); !isGuest {
				return tree.ErrConflict // it was there for a moment
			}
			return err // another guest has the VMID
		}
		c.ID = command.NewID() // another command: the answer to that one is known
		r, err = m.submit(c, originOwn, isJudged, false)
	}
	if err != nil {
		return err
	}
	m.locals.Arrive(mv.to)
	m.locals.Become(f, r.Inode, true) // the kernel has given up the file that was there
	if c.Time != mtime {              // the content is saved, whatever becomes of this
		m.touch(caller, mv.newPath, time.Unix(mtime, 0))
	}
	if e, ok := m.cfg.Tree.Get(r.Inode); ok {
		m.makers.add(e, caller.Pid)
	}
	return nil
}

// bind lets a command succeed only over the content with a digest. What is there is
// compared here; whatever is ordered before the command gives the file another version
// or makes one, and then the tree refuses. The file may have its old content all the
// same, so whoever is refused binds and proposes again.
func (m *Mount) bind(c *command.Command, digest string, mv move, thread uint32, isJudged bool) error {
	old, exists := m.cfg.Tree.Child(mv.to.Parent, mv.to.Name)
	content := m.seen(isJudged, old)
	if d, _ := m.locals.Departure(mv.to); exists && m.isAway(mv.to, thread) {
		if old.Version != d.Version { // somebody else has saved it meanwhile: it shows again
			m.locals.Arrive(mv.to)
			m.queue.forgetName(mv.to)
			return tree.ErrConflict
		}
		content = nil // programs of this node see no file there
	} else if exists && old.Dir {
		return tree.ErrIsDir
	} else if exists && mv.exclusive {
		return tree.ErrExist
	}
	if layout.Digest(content) != digest {
		return tree.ErrConflict
	}
	c.Expect, c.Exclusive = old.Version, !exists
	if claim, ok := m.cfg.Tree.Claim(mv.to.Parent, mv.to.Name); ok { // somebody is making it
		c.Expect, c.Exclusive = claim.Version, false
	}
	return nil
}
