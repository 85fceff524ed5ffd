package view

import (
	"fmt"
	"slices"

	"etcpve/agents/guest/edit"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// Value is a setting as it may be shown.
func Value(s *guest.Section, key string) string {
	if key == edit.PasswordKey && s.Has(key) {
		return edit.HiddenPassword
	}
	return s.Get(key)
}

// Description is that of a guest or a snapshot as Proxmox VE shows it: a container's ends with a line feed.
func Description(kind layout.Kind, text string) string {
	if kind == layout.LXC && text != "" {
		return text + "\n"
	}
	return text
}

// Keys are the keys of a section with the description, sorted.
func Keys(s *guest.Section) []string {
	keys := s.Keys()
	if s.Has("description") {
		keys = append(keys, "description")
		slices.Sort(keys)
	}
	return keys
}

// Snapshot returns the settings that a guest had when a snapshot was made.
func (g Guest) Snapshot(name string) (*guest.Section, error) {
	if s := g.Snapshots[name]; s != nil {
		return s, nil
	}
	return nil, fmt.Errorf("snapshot '%s' does not exist", name)
}

// Wanted are the settings with pending changes in effect.
func (g Guest) Wanted() *guest.Section { return guestkit.AsStarted(g.Config).Main }

// An Entry is a setting with what waits to take its place.
type Entry struct {
	Key            string
	Value          string
	New            string
	HasOld, HasNew bool
	Removal        int // 1 if it is to go, 2 if its data too
}

// Waiting are the settings that the agent of a guest says wait, with what is in effect
// of them.
func (n Node) Waiting(g Guest) map[string]string {
	return edit.Waiting(reconcile.Read(n.Tree, n.Path(g.VMID)))
}

// InEffect are the settings that a guest has now: those of a running one may be others
// than its file says.
func (n Node) InEffect(g Guest) *guest.Section {
	s := g.Main.Clone()
	for key, value := range n.Waiting(g) {
		if key == rawKey {
			s.Raw = parseRaw(value)
		} else if s.Delete(key); value != "" {
			s.Set(key, value)
		}
	}
	return s
}

// Changes are all settings with what the file holds back, and what the agent says
// waits.
func (n Node) Changes(g Guest) (all []Entry) {
	now, next := withRawAsKeys(n.InEffect(g), g.Wanted())
	deletions := g.Pending.Deletions()
	keys := append(Keys(now), Keys(next)...)
	for key := range deletions {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		e := Entry{Key: key, Value: Value(now, key), HasOld: now.Has(key)}
		switch {
		case deletions[key]:
			e.Removal = 2
		case !next.Has(key):
			e.Removal = 1
		case !e.HasOld || now.Get(key) != next.Get(key):
			e.New, e.HasNew = Value(next, key), true
		}
		all = append(all, e)
	}
	return all
}
