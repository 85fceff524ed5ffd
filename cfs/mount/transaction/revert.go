package transaction

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/linemerge"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
	"etcpve/cfs/tree"
)

// reverse returns the edits that take committed ones back in the present tree, and what must stay
// because it was changed again. Later changes to other lines of a file are kept.
func (s *Store) reverse(t *tree.Tree, committed []edit) (edits []edit, left []text.Error) {
	for _, e := range committed {
		path := e.Path
		g, isGuest := layout.GuestOf(path)
		if now, ok := t.Guest(g.VMID); isGuest && ok && now.Kind == g.Kind && e.New != nil {
			path = now.Path() // it may have migrated
		}
		back := edit{Path: path, Old: contentOf(t.Lookup(path)), New: e.Old, Mkdir: e.Rmdir, Rmdir: e.Mkdir}
		isWhole := true
		switch {
		case isSame(back.Old, e.New), e.Old == nil:
		case back.Old == nil || e.New == nil:
			back.New, isWhole = back.Old, isSame(back.Old, e.Old)
		case isGuest:
			back.New, isWhole = revertKeys(g, string(e.Old), string(e.New), string(back.Old))
		default:
			merged, conflictLine := linemerge.Merge(string(e.New), string(back.Old), string(e.Old))
			back.New, isWhole = []byte(merged), conflictLine == 0
		}
		if isMerged := !isSame(back.New, e.Old); isMerged && s.syntaxOf(back) != nil {
			back.New, isWhole = back.Old, false
		}
		if e.From != "" && path == e.Path && back.Old != nil {
			back.Path, back.From = e.From, path
		}
		if isGuest && e.Old == nil && back.Old != nil {
			edits = append(edits, s.stopRequest(t, g)...)
		}
		if !isWhole {
			left = append(left, text.Error{File: path, Message: "a later change of the same lines was kept"})
		}
		if back.Mkdir || back.Rmdir || back.From != "" || !isSame(back.Old, back.New) {
			edits = append(edits, back)
		}
	}
	slices.SortStableFunc(edits, func(a, b edit) int { return cmp.Compare(a.Path, b.Path) })
	return edits, left
}

// holderOf returns the record of the node that runs a guest.
func holderOf(t *tree.Tree, vmid uint32) holding.Record {
	return holding.Parse(contentOf(t.Lookup(holding.Path(vmid))))
}

// withPowerBefore returns edits in which a stopped guest that gets its first power file had one
// that says so. The removal of the file would leave the guest running.
func withPowerBefore(before *tree.Tree, edits []edit) []edit {
	edits = slices.Clone(edits)
	for i, e := range edits {
		vmid, isPower := layout.PowerOf(e.Path)
		if _, exists := before.Guest(vmid); isPower && exists && e.Old == nil && e.New != nil && !holderOf(before, vmid).Runs() {
			edits[i].Old = []byte("stopped\n")
		}
	}
	return edits
}

// stopRequest returns the task that stops a guest whose file a rollback removes, if the guest runs.
// Its name is of the kind that agents remove when they take the request.
func (s *Store) stopRequest(t *tree.Tree, g layout.Guest) []edit {
	holder := holderOf(t, g.VMID)
	if !holder.Runs() {
		return nil
	}
	kind := map[layout.Kind]string{layout.QEMU: "qmstop", layout.LXC: "vzstop"}[g.Kind]
	return []edit{{
		Path: fmt.Sprintf("nodes/%s/tasks/request-rollback-%d-%d", holder.Node, g.VMID, s.Now().UnixNano()),
		New:  fmt.Appendf(nil, "type: %s\nid: %d\n", kind, g.VMID),
	}}
}

// A keyedConfig is a guest's file: the lines of its main section by key, and the other sections.
type keyedConfig struct {
	keys     []string
	lines    map[string]string
	sections string
}

func splitByKeys(config string) keyedConfig {
	c := keyedConfig{lines: map[string]string{}}
	for rest := config; rest != ""; {
		line, after, _ := strings.Cut(rest, "\n")
		if strings.HasPrefix(line, "[") {
			c.sections = rest
			break
		}
		key, _, _ := strings.Cut(strings.TrimSpace(line), ":")
		if rest = after; strings.HasPrefix(key, "#") {
			key = "#"
		}
		if c.lines[key] == "" {
			c.keys = append(c.keys, key)
		}
		c.lines[key] += line + "\n"
	}
	return c
}

// revertKeys takes a change out of a guest's file, which agents sort and complete with MAC addresses and
// volume names. Each key that the change has touched gets its old value again. Only a disk that was
// replaced or resized since keeps its line, and neither the lock nor snapshots go back.
func revertKeys(g layout.Guest, before, after, now string) (reverted []byte, isWhole bool) {
	was, became, is := splitByKeys(before), splitByKeys(after), splitByKeys(now)
	old, _ := guest.Parse(g.Kind, g.VMID, before)
	volumes := guest.Volumes(g.Kind, old.Main)
	lines, isWhole := maps.Clone(is.lines), true
	for _, key := range slices.Concat(was.keys, became.keys) {
		isDisk := slices.ContainsFunc(volumes, func(v guest.Volume) bool { return v.Key == key && !v.IsCDROM() })
		switch {
		case was.lines[key] == became.lines[key], was.lines[key] == is.lines[key], key == "lock", key == "parent":
		case isDisk && is.lines[key] != became.lines[key]:
			isWhole = false
		default:
			lines[key] = was.lines[key]
		}
	}
	reverted = []byte{}
	blank := lines[""]
	delete(lines, "")
	for _, key := range slices.Concat([]string{"#"}, is.keys, was.keys) {
		reverted = append(reverted, lines[key]...)
		delete(lines, key)
	}
	if is.sections == became.sections {
		is.sections = was.sections
	}
	return append(reverted, blank+is.sections...), isWhole
}
