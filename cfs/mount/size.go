package mount

// keepSize makes fstat report the size of what a reader has just opened, even if the file is saved meanwhile.
func (m *Mount) keepSize(fh uint64, h *handle) {
	if h.writable || h.file != nil || h.stream != nil {
		return
	}
	m.unread.Add(fh, unreadFile{Node: h.node, Thread: h.opener, Size: uint64(len(h.data)), Opened: m.cfg.Now()})
	if h.isTree() && m.mayHaveCachedAnotherSize(h) {
		m.device.Invalidate(h.node)
	}
}

// mayHaveCachedAnotherSize reports whether the kernel may have the size of a later save than the one that was
// opened, or of an earlier one. It is not told of saves at once, and never for a node ID that a rename has replaced.
func (m *Mount) mayHaveCachedAnotherSize(h *handle) bool {
	e, _ := m.cfg.Tree.Get(h.inode)
	return e.Version != h.version || e.Version > m.queue.toldVersion.Load() || h.node != m.number(h.inode)
}

// mayCacheSize reports whether no reader of a node needs another size than this one.
func (m *Mount) mayCacheSize(node, size uint64) bool {
	_, holdsForAll := m.unread.SizeFor(0, node, size, m.cfg.Now())
	return holdsForAll
}
