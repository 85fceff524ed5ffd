package mount

import (
	"bytes"
	"slices"
	"strings"

	"etcpve/cfs/command"
	"etcpve/cfs/format/rights"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
	"etcpve/cfs/mount/local"
	"etcpve/cfs/mount/openers"
	"etcpve/cfs/mount/users"
	"etcpve/cfs/mount/virtual"
	"etcpve/cfs/tree"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// The kernel checks permission bits, which are the same for all users: those of others say
// what at least one user may do. Who of them it is, is decided here.

// A Veil hides from users of the node what only root and the group may read of a file.
type Veil struct {
	Hide   func(path, content string) string
	Reveal func(path, content, before string) string // the inverse, in what was changed since
}

// may refuses a caller who may not do with a file or directory what the kernel has let pass.
// Whoever may only as a user is judged at each save, and does not see all.
func (m *Mount) may(in *fuse.InHeader, path string, want uint32) (isJudged bool, err error) {
	switch {
	case in.Uid == 0, want == users.Read && in.Gid == m.cfg.GID: // the most by far
		return false, nil
	case m.users.May(in.Uid, path)&want == want:
		return true, nil
	}
	p := openers.PowerOf(in.Pid)
	if p.WritesAll() || want == users.Read && (p.ReadsAll() || p.IsIn(m.cfg.GID)) {
		return false, nil
	}
	return true, users.ErrDenied
}

// mayOpen is may for a file of the tree that is opened.
func (m *Mount) mayOpen(in *fuse.InHeader, e tree.Entry, flags uint32) (isJudged bool, err error) {
	if in.Uid == 0 {
		return false, nil
	}
	path, ok := m.cfg.Tree.Path(e.Inode)
	if !ok {
		return false, tree.ErrNotExist
	}
	want := map[uint32]uint32{unix.O_RDONLY: users.Read, unix.O_WRONLY: users.Write, unix.O_RDWR: users.Read | users.Write}[flags&unix.O_ACCMODE]
	if flags&unix.O_TRUNC != 0 {
		want |= users.Write
	}
	return m.may(in, path, want)
}

// mayCreate is may for a new file. One that all nodes will have is asked about at once, as
// many programs do not look at what close returns.
func (m *Mount) mayCreate(in *fuse.InHeader, path string) (isJudged bool, err error) {
	if in.Uid == 0 {
		return false, nil
	}
	dir, name := layout.Split(path)
	if isJudged, err = m.may(in, dir, users.Write); err != nil || !isJudged || layout.IsTemporary(name) {
		return isJudged, err
	}
	if _, exists := m.cfg.Tree.Lookup(path); exists {
		return m.may(in, path, users.Write)
	}
	return true, m.ask(in.Uid, rights.Question{Path: path})
}

// mayArrange refuses users to make or remove what all nodes have: they change what files say.
func (m *Mount) mayArrange(in *fuse.InHeader) error {
	if in.Uid == 0 || openers.PowerOf(in.Pid).WritesAll() {
		return nil
	}
	return users.ErrDenied
}

// mayTake refuses a user the name of somebody else's temporary.
func (m *Mount) mayTake(in *fuse.InHeader, at local.Place) error {
	if in.Uid == 0 || !m.locals.Has(at) || m.locals.IsOf(at, in.Uid) {
		return nil
	}
	return m.mayArrange(in)
}

const onlyRootRenames = "only root may rename this file or create a backup file next to it; save without a backup suffix, since the history keeps the old version"

// mayMove refuses a rename that is no part of a save of the caller's. It says whether what
// is saved has to be judged.
func (m *Mount) mayMove(caller *fuse.InHeader, mv move) (isJudged bool, err error) {
	if caller.Uid == 0 || openers.PowerOf(caller.Pid).WritesAll() {
		return false, nil
	}
	if err := m.mayTake(caller, mv.to); err != nil {
		return true, err
	}
	isAside := layout.IsTemporary(mv.to.Name) && m.users.May(caller.Uid, mv.oldPath)&users.Write != 0 && m.isSaving(mv.from, caller.Pid)
	if !m.locals.IsOf(mv.from, caller.Uid) && !isAside {
		if m.users.May(caller.Uid, mv.oldPath)&users.Write != 0 {
			m.rejected.Add(virtual.Rejection{Time: m.cfg.Now(), Path: mv.oldPath, UID: caller.Uid, Reasons: []text.Error{{Message: onlyRootRenames}}})
		}
		return true, users.ErrDenied
	}
	return true, nil
}

// ask has the judge of users decide on a save, and shows a refusal where others are.
func (m *Mount) ask(uid uint32, q rights.Question) error {
	err := m.users.Ask(m.ctx, uid, q)
	if err != nil {
		m.cfg.Log.Warn("save refused", "path", q.Path, "uid", uid, "err", err)
		m.rejected.Add(virtual.Rejection{Time: m.cfg.Now(), Path: q.Path, UID: uid, Reasons: []text.Error{{Message: strings.TrimPrefix(err.Error(), users.ErrDenied.Error()+": ")}}})
	}
	return err
}

// submit is propose for somebody who may be judged. Then the change counts only over what it
// was judged by.
func (m *Mount) submit(c *command.Command, own changeOrigin, isJudged, isAppend bool) (tree.Result, error) {
	propose := m.proposeSave
	if c.Expect != 0 && !isAppend { // the writer has named the version that it replaces
		propose = m.proposeWrite
	}
	if !isJudged {
		return propose(c, own)
	}
	var before []byte
	e, exists := m.cfg.Tree.Lookup(c.Path)
	if exists {
		if before = append([]byte{}, e.Data...); c.Expect != 0 && c.Expect != e.Version {
			return tree.Result{}, tree.ErrConflict
		}
		c.Expect = e.Version
	}
	c.Data = m.reveal(c.Path, c.Data, before)
	if err := m.ask(c.UID, rights.Question{Path: c.Path, Old: before, New: c.Data}); err != nil {
		return tree.Result{}, err
	}
	return propose(c, own)
}

// mayGoOn has what is known of a save judged when lines are written, as shells do not look at
// what close returns: an addition is known, and of a file that is written anew the beginning.
func (m *Mount) mayGoOn(h *handle, off uint64, data []byte) error {
	h.mu.Lock()
	e, exists := m.cfg.Tree.Get(h.inode)
	path, _ := m.pathOf(h)
	q := rights.Question{Path: path, Old: append([]byte{}, e.Data...)}
	if h.appends {
		q.New = slices.Concat(e.Data, h.added, data)
	} else {
		q.New, q.Begins = slices.Concat(h.data, data), true
	}
	isKnown := exists && !h.isTemporary() && path != "" && bytes.HasSuffix(data, []byte("\n")) && (h.appends || off == uint64(len(h.data)))
	h.mu.Unlock()
	if !isKnown {
		return nil
	}
	q.New = m.reveal(path, q.New, e.Data)
	err := m.ask(h.uid, q)
	if err != nil {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.failed = err
	}
	return err
}

// reveal is what somebody who does not see all wants to save.
func (m *Mount) reveal(path string, content, before []byte) []byte {
	if m.cfg.Veil.Reveal == nil {
		return content
	}
	return []byte(m.cfg.Veil.Reveal(path, string(content), string(before)))
}

// seen is what an entry says to somebody who may be judged.
func (m *Mount) seen(isJudged bool, e tree.Entry) []byte {
	if !isJudged || m.cfg.Veil.Hide == nil {
		return e.Data
	}
	path, _ := m.cfg.Tree.Path(e.Inode)
	return []byte(m.cfg.Veil.Hide(path, string(e.Data)))
}

// asSeenBy returns the content of a virtual file for a caller. That about a guest is for those who may read the guest's file.
func (m *Mount) asSeenBy(in *fuse.InHeader, name string, content []byte) ([]byte, error) {
	path, ok := guestShownBy(name)
	if !ok {
		return content, nil
	}
	isJudged, err := m.may(in, path, users.Read)
	if err == nil && isJudged && m.cfg.Veil.Hide != nil {
		content = []byte(m.cfg.Veil.Hide(path, string(content)))
	}
	return content, err
}

// concerns reports whether what users may do can be something else after a change: by a
// list of things, such as user.cfg, or since there is another file.
func concerns(c tree.Change) bool {
	for _, path := range []string{c.Path, c.From} {
		_, isGuest := layout.GuestOf(path)
		isList := strings.HasSuffix(path, ".cfg")
		if isList || (isGuest || c.Dir || strings.HasSuffix(path, ".fw") || strings.HasPrefix(path, layout.PowerDir+"/")) && c.Kind != tree.Modified && c.Kind != tree.Touched {
			return !layout.IsPrivate(path)
		}
	}
	return false
}

// shared has the kernel ask again for the permission bits of files.
func (m *Mount) shared(paths []string) {
	var items []news
	for _, path := range paths {
		if e, ok := m.cfg.Tree.Lookup(path); ok {
			items = append(items, news{inode: e.Inode, all: true})
		}
	}
	m.queue.put(items...)
}
