package replica

import (
	"maps"
	"strings"
	"time"
)

// An OlderState is one that a copy had before. A volume that came as snapshot streams still has the
// snapshot. For any other, the undo logs of all states from the newest to this one lead back to it.
type OlderState struct {
	Time  int64           `json:"time,omitempty"` // 0 for one that was incomplete, and is only a step on the way
	State string          `json:"state,omitempty"`
	Disks map[string]Disk `json:"disks"`

	// Damaged says that another program has changed or deleted one of its volumes since.
	Damaged bool `json:"damaged,omitempty"`
}

// Name tells the state from the others of its copy: the time of its run in UTC, as in 20261227-101500.
func (o OlderState) Name() string {
	t := StateTime(o.State)
	if t == 0 {
		t = o.Time
	}
	return time.Unix(t, 0).UTC().Format("20060102-150405")
}

// StateTime returns the seconds since 1970 with which the name of a job's snapshot ends, or 0.
func StateTime(state string) (seconds int64) {
	state = strings.TrimSuffix(state, "__")
	for _, digit := range state[strings.LastIndexByte(state, '_')+1:] {
		if digit < '0' || digit > '9' {
			return 0
		}
		seconds = 10*seconds + int64(digit-'0')
	}
	return seconds
}

// States returns the copy's own state, and then the older ones.
func (c Copy) States() []OlderState {
	return append([]OlderState{{Time: c.Time, State: c.State, Disks: c.Disks}}, c.Older...)
}

// Lose takes a volume out of all states, because it no longer holds their data.
func (c *Copy) Lose(volume string) {
	without := func(disks map[string]Disk) bool {
		before := len(disks)
		maps.DeleteFunc(disks, func(_ string, d Disk) bool { return d.Volume == volume })
		return len(disks) < before
	}
	if without(c.Disks) {
		c.Time, c.State, c.InSync = 0, "", false
	}
	for i := range c.Older {
		c.Older[i].Damaged = without(c.Older[i].Disks) || c.Older[i].Damaged
	}
}

// UndoLogsOn returns the paths of the undo logs that the states of a node need.
func (r Record) UndoLogsOn(node string) map[string]bool {
	needed := map[string]bool{}
	for _, state := range r.StatesOn(node) {
		for _, d := range state.Disks {
			needed[d.Undo], needed[d.Image] = true, true
		}
	}
	return needed
}
