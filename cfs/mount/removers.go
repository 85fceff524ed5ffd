package mount

import (
	"maps"
	"sync"
	"time"

	"etcpve/cfs/command"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
	"etcpve/cfs/mount/openers"
	"etcpve/cfs/tree"
)

// removers remembers who has just removed a file. git, tar, install, and mv from another file
// system replace a file by removing it and creating it again in one process.
type removers struct {
	mu sync.Mutex // guards of
	of map[string]remover
}

type remover struct {
	thread    uint32
	file      tree.Entry
	due       time.Time
	rewriting bool
}

func (r *removers) noteUnlink(path string, file tree.Entry, thread uint32, now time.Time) {
	if layout.IsTask(path) { // a request that returned would run again
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.of == nil {
		r.of = map[string]remover{}
	}
	r.of[path] = remover{thread: thread, file: file, due: now.Add(trash.Grace)}
}

// noteCreate returns the file that the thread's process has just removed from path, or nil.
func (r *removers) noteCreate(path string, thread uint32) (replaced *tree.Entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	by, ok := r.of[path]
	if !ok {
		return nil
	}
	by.rewriting = openers.IsOf(thread, by.thread)
	r.of[path] = by
	if !by.rewriting {
		return nil
	}
	return &by.file
}

func (r *removers) isRewriting(path string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.of[path].rewriting
}

func (r *removers) forgetExpired(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.of, func(_ string, by remover) bool { return now.After(by.due) })
}

// checkReplacement refuses content that could not be saved over the file that its writer has just
// removed. The caller holds the handle's lock.
func (m *Mount) checkReplacement(h *handle, path string) error {
	if h.replaces == nil || h.inode != 0 || m.cfg.ProtectOld == nil {
		return nil
	}
	if reason := m.cfg.ProtectOld(path, h.replaces.Data, h.data); reason != "" {
		return m.judge().Refuse(path, h.uid, []text.Error{{File: path, Message: reason}})
	}
	return m.checkChange(path, h.uid, h.replaces.Data, h.data)
}

// restoreReplaced puts back the file that a program has removed to make way for a handle's content,
// if that content is refused. A guest returns from the trash as after any other save of its old text.
func (m *Mount) restoreReplaced(h *handle, refusal error) {
	h.mu.Lock()
	old := h.replaces
	path, hasPath := m.pathOf(h)
	isSaved := h.inode != 0
	h.mu.Unlock()
	if old == nil || isSaved || !hasPath || !isAboutContent(refusal) {
		return
	}
	if _, exists := m.cfg.Tree.Lookup(path); exists {
		return
	}
	c := &command.Command{ID: command.NewID(), Node: m.cfg.Node, Writer: m.cfg.Writer, UID: h.uid,
		Op: command.Write, Path: path, Data: old.Data, Time: old.Mtime, Exclusive: true}
	if _, err := m.propose(c, originRemote); err != nil {
		m.cfg.Log.Error("cannot restore a file whose replacement was refused; it is in .history", "path", path, "err", err)
	}
}
