package replica

import (
	"slices"
	"strings"
)

// A PinnedState is an older state that has stayed on its node when the copy there became live. It no
// longer depends on the content of its volumes, and does not own them.
type PinnedState struct {
	OlderState
	Node string `json:"node"`
	Job  string `json:"job"`

	// Missing says that the node cannot find one of its volumes or files now.
	Missing bool `json:"missing,omitempty"`
}

// StatesOn returns the states of a node's copy and then its pinned ones, each group the newest first.
func (r Record) StatesOn(node string) []OlderState {
	all := r.Copies[node].States()
	for _, p := range r.Pinned {
		if p.Node == node {
			p.Damaged = p.Damaged || p.Missing
			all = append(all, p.OlderState)
		}
	}
	return all
}

// Pins reports whether a state on a node needs the snapshot with a name.
func (r Record) Pins(node, snapshot string) bool {
	for _, state := range r.StatesOn(node) {
		for _, d := range state.Disks {
			if d.Base != "" && d.Base == snapshot {
				return true
			}
		}
	}
	return false
}

// TrimPinned forgets the pinned states of a job, except for the newest ones. Their nodes then delete them.
func (r *Record) TrimPinned(job string, keep int) {
	r.Pinned = slices.DeleteFunc(r.Pinned, func(p PinnedState) bool {
		if p.Job == job {
			keep--
		}
		return p.Job == job && keep < 0
	})
}

// RenamePinned lets the pinned states of a node follow a volume to its new name.
func (r *Record) RenamePinned(node, old, name string) {
	for _, p := range r.Pinned {
		for key, d := range p.Disks {
			if p.Node == node && d.Volume == old {
				d.Volume, d.Line = name, strings.Replace(d.Line, old, name, 1)
				p.Disks[key] = d
			}
		}
	}
}

// IsBlank reports whether the record lists no volume and no state.
func (r Record) IsBlank() bool {
	return len(r.Copies)+len(r.Kept)+len(r.Pinned) == 0 && r.Former == nil
}
