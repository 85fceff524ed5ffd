package mount

import (
	"bytes"
	"slices"

	"etcpve/cfs/command"
	"etcpve/cfs/format"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/mount/virtual"
)

// versionsToPutBack is how many of a file's last versions can be saved again although they look like a slip.
const versionsToPutBack = 200

// checkChange refuses a save over old that format.CheckChange takes for a slip, unless it restores an
// earlier content. It is not for writers that name the version which they replace.
func (m *rules) checkChange(path string, uid uint32, old, content []byte) error {
	problems := m.slipsOf(path, old, content)
	if len(problems) == 0 || m.vouched.Has(content) || m.isEarlierVersion(path, content) {
		return nil
	}
	if m.isStaged { // the transaction reports it, under the name of the file
		problems[0].File = ""
		return &problems[0]
	}
	return m.judge().Refuse(path, uid, problems)
}

func (m *rules) slipsOf(path string, old, content []byte) []text.Error {
	if len(old) == 0 {
		return nil
	}
	return format.CheckChange(view.New(m.cfg.Tree.FS()), path, string(old), string(content))
}

// isEarlierVersion reports whether the history of a file has a content. An empty one counts only in a
// transaction, such as an undo: a failed command with > looks the same.
func (m *rules) isEarlierVersion(path string, content []byte) bool {
	lastContents := virtual.LastContents(m.cfg.History)
	if lastContents == nil || format.IsBlank(string(content)) && !m.isStaged {
		return false
	}
	return slices.ContainsFunc(lastContents(path, versionsToPutBack), func(earlier []byte) bool { return bytes.Equal(earlier, content) })
}

// checkRenameOver is checkChange for a file of the tree that is renamed over another. A guest's file brings its own lines.
func (m *rules) checkRenameOver(c *command.Command) error {
	if _, isGuest := layout.GuestOf(c.Path); c.Op != command.Rename || isGuest {
		return nil
	}
	source, exists := m.cfg.Tree.Lookup(c.Path)
	if !exists || source.Dir {
		return nil // the tree decides
	}
	target, _ := m.cfg.Tree.Lookup(c.To)
	return m.checkChange(c.To, c.UID, target.Data, source.Data)
}

// slipsOfAppend checks the complete lines that a handle has appended, because a shell ignores the error
// of close. The caller holds the handle's lock.
func (m *Mount) slipsOfAppend(h *handle, path string) []text.Error {
	_, isGuest := layout.GuestOf(path)
	oldSize, linesEnd := len(h.data)-len(h.added), bytes.LastIndexByte(h.data, '\n')+1
	if !isGuest || !h.appends || oldSize <= 0 || linesEnd <= oldSize {
		return nil
	}
	return m.slipsOf(path, h.data[:oldSize], h.data[:linesEnd])
}
