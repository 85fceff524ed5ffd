package mount

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	"etcpve/cfs/command"
	"etcpve/cfs/format/clusterlog"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/format/owned"
	"etcpve/cfs/format/trash"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/mount/origin"
	"etcpve/cfs/mount/virtual"
	"etcpve/cfs/tree"
)

func (m *rules) owned() owned.Tree {
	return owned.Tree{View: view.New(m.cfg.Tree.FS()), History: virtual.LastContents(m.cfg.History)}
}

// proposeSave is proposeWrite for a writer who may not have read the current content. The facts that
// belong to the product are kept in the same commit, so no agent ever acts on an outdated copy of them.
func (m *rules) proposeSave(cancel <-chan struct{}, c *command.Command, own origin.Origin) (tree.Result, error) {
	if !owned.Covers(c.Path) || c.Exclusive {
		return m.proposeWrite(cancel, c, own)
	}
	for {
		e, _ := m.cfg.Tree.Lookup(c.Path)
		if len(e.Data) == 0 {
			return m.proposeWrite(cancel, c, own)
		}
		if err := m.checkAllowed(c); err != nil { // before the facts change the content, and are noted
			return tree.Result{}, err
		}
		save := *c // the writer goes on with its own content
		if save.Expect == 0 && !m.isStaged {
			save.Expect = e.Version
		}
		if m.keepFacts(cancel, &save, e.Data) {
			own = origin.Collected // the kernel knows another size
		}
		r, err := m.proposeWrite(cancel, &save, own)
		isOvertaken := errors.Is(err, tree.ErrConflict) || errors.Is(err, tree.ErrNotExist)
		if now, _ := m.cfg.Tree.Lookup(c.Path); !isOvertaken || c.Expect != 0 || now.Version == e.Version {
			return r, err
		}
		c.ID = m.ids.Add(1) // another command: the answer to that one is known
	}
}

// keepFactsOfTrash does the same for a file that returns from the trash. git and mv remove a file before
// they write it again. The lock does not return.
func (m *rules) keepFactsOfTrash(cancel <-chan struct{}, c *command.Command, restored trash.Entry) bool {
	e, _ := m.cfg.Tree.Lookup(restored.ConfigPath())
	before, _ := guest.Parse(restored.Kind, restored.VMID, string(e.Data)) // what cannot be read is not kept
	before.Main.Delete("lock")
	return c.Op == command.Write && m.keepFacts(cancel, c, []byte(before.Text()))
}

// keepFactsOverRename does the same for a file of the tree that is about to be renamed over another.
func (m *rules) keepFactsOverRename(cancel <-chan struct{}, c *command.Command) error {
	if c.Op != command.Rename || c.Exclusive || !owned.Covers(c.To) || owned.Covers(c.Path) {
		return nil
	}
	source, _ := m.cfg.Tree.Lookup(c.Path)
	target, _ := m.cfg.Tree.Lookup(c.To)
	save := command.Command{Node: c.Node, UID: c.UID, Path: c.To, Data: source.Data}
	if !m.keepFacts(cancel, &save, target.Data) {
		return nil
	}
	editor := trashing{rules: m, cancel: cancel, cause: c}
	err := editor.Edit(c.Path, func([]byte) ([]byte, error) { return save.Data, nil })
	if now, _ := m.cfg.Tree.Lookup(c.Path); c.Expect == source.Version && bytes.Equal(now.Data, save.Data) {
		c.Expect = now.Version
	}
	return err
}

// keepFacts puts the facts of a file's current content into a command that writes it, and reports
// whether that has changed the command. What was kept goes to the cluster log and to the guest's status.
func (m *rules) keepFacts(cancel <-chan struct{}, c *command.Command, current []byte) bool {
	content, kept := m.owned().Keep(c.Path, string(current), string(c.Data))
	editor := trashing{rules: m, cancel: cancel, cause: c}
	if g, isGuest := layout.GuestOf(c.Path); isGuest {
		if err := m.noteKept(&editor, g, string(current), content, kept); err != nil {
			m.cfg.Log.Warn("cannot note in the guest's record what a save has kept", "path", c.Path, "err", err)
		}
	}
	if len(kept) == 0 {
		return false
	}
	for _, k := range kept {
		if m.cfg.Audit != nil {
			m.cfg.Audit(clusterlog.Entry{Time: m.cfg.Now().Unix(), Priority: warningPriority, Tag: "save", Node: m.cfg.Node, User: editor.author().Name, Message: c.Path + ": " + k.Text})
		}
	}
	c.Data = []byte(content)
	return true
}

func lockOf(g layout.Guest, content string) string {
	if !strings.Contains(content, "lock:") {
		return ""
	}
	c, _ := guest.Parse(g.Kind, g.VMID, content) // the syntax is checked elsewhere
	return c.Main.Get("lock")
}

// noteKept notes in a guest's record what a save has kept, and a lock that it sets. Most saves have
// neither and find neither there, and cost no commit here.
func (m *rules) noteKept(editor *trashing, g layout.Guest, current, saved string, kept []owned.Kept) error {
	path, lock := inventoryfile.Path(g.VMID), lockOf(g, saved)
	e, exists := m.cfg.Tree.Lookup(path)
	isNewLock := lock != "" && lock != lockOf(g, current)
	if len(kept) == 0 && !isNewLock && !bytes.Contains(e.Data, []byte(`"kept"`)) && !bytes.Contains(e.Data, []byte(`"editors-lock"`)) {
		return nil
	}
	if !exists {
		parent, _ := layout.Split(inventoryfile.Dir)
		if err := errors.Join(editor.MakeDir(parent), editor.MakeDir(inventoryfile.Dir)); err != nil {
			return err
		}
	}
	return editor.Edit(path, func(old []byte) ([]byte, error) {
		record, editorsLock := m.owned().Record(g.VMID), ""
		facts := inventoryfile.ParseFacts(record)
		if isNewLock || facts.EditorsLock == lock {
			editorsLock = lock
		}
		if slices.Equal(facts.Kept, kept) && facts.EditorsLock == editorsLock {
			return old, nil
		}
		return inventoryfile.WithKept(record, kept, editorsLock), nil
	})
}
