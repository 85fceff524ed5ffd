package maintenance

import (
	"maps"
	"slices"

	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// RecordPath is where a node's Record is. It relies on the name of no other node, so it needs no edit when one is renamed.
func RecordPath(node string) string { return "nodes/" + node + "/maintenance.json" }

// A Record is what a node has done for maintenance.cfg, and still owes. Times are Unix times.
type Record struct {
	Draining      bool     `json:"draining,omitempty"`
	HAMaintenance bool     `json:"ha-maintenance,omitempty"` // the drain has asked HA to move guests away, and so ends that
	Guests        []Moved  `json:"guests,omitempty"`
	HAGuests      []uint32 `json:"ha-guests,omitempty"` // that HA has to run elsewhere; its own note of their node does not outlast a second move
	Task          *Task    `json:"task,omitempty"`      // that the node waits for

	// Failure stops all work until it is cleared, or until the file asks for something else than FailedRequest.
	Failure       string `json:"failure,omitempty"`
	FailedRequest string `json:"failed-request,omitempty"`

	Update  *Progress `json:"update,omitempty"`
	Updated []string  `json:"updated,omitempty"` // the updates that this node has finished
	Closed  []string  `json:"closed,omitempty"`  // those of which it was the last node

	Balanced map[string]int64 `json:"balanced,omitempty"` // when it last moved a guest for balance
}

// Moved is a guest that a drain has migrated or shut down.
type Moved struct {
	VMID    uint32 `json:"vmid"`
	ID      string `json:"id,omitempty"`      // its identity
	Visitor bool   `json:"visitor,omitempty"` // it came from another drained node, and returns there
	Stopped bool   `json:"stopped,omitempty"` // the drain has shut it down, and has to start it
	Paused  bool   `json:"paused,omitempty"`  // it was paused then, and is started so
	RanOn   string `json:"ran-on,omitempty"`  // the node on which the drain has last shut it down
	Arrived int64  `json:"arrived,omitempty"` // on another node
	Rescues int    `json:"rescues,omitempty"` // steps taken since a failure to get it running again
}

// A Task is a step that has been handed to a task.
type Task struct {
	UPID string `json:"upid"`
	Verb string `json:"verb"`
	VMID uint32 `json:"vmid,omitempty"`
	Text string `json:"text"`

	Process string `json:"process"` // of the agent that has begun it
}

// Progress says how far a node's update has come.
type Progress struct {
	Name   string `json:"name"`
	Step   string `json:"step"`
	Since  int64  `json:"since"` // the last progress, from which the timeout counts
	Paused bool   `json:"paused,omitempty"`
	Drains bool   `json:"drains,omitempty"`
	BootID string `json:"boot-id,omitempty"` // of the boot that was told to end

	OnlyVMs bool `json:"only-vms,omitempty"` // the drain is for a new QEMU and not for a reboot, so containers stay
}

// RecordFile describes the file of a node's Record. A node without one has done nothing yet.
func RecordFile(node string) pvefs.Record[Record] {
	return pvefs.Record[Record]{Name: RecordPath(node), Format: 1, Remedy: "restore it from .history, or remove it"}
}

// ReadRecord reads the record of a node.
func ReadRecord(v *view.View, node string) (Record, error) { return RecordFile(node).Read(v) }

// IsDraining reports whether a node is being drained or is drained. The maintenance agent reports a
// record that cannot be read.
func IsDraining(v *view.View, node string) bool {
	r, _ := ReadRecord(v, node)
	return r.Draining
}

// Encode returns the text of the record.
func (r Record) Encode() []byte { return RecordFile("").Encode(r) }

// Clone returns a copy that shares nothing with r.
func (r Record) Clone() Record {
	r.Guests, r.Updated, r.Closed, r.Balanced = slices.Clone(r.Guests), slices.Clone(r.Updated), slices.Clone(r.Closed), maps.Clone(r.Balanced)
	r.HAGuests = slices.Clone(r.HAGuests)
	if r.Task != nil {
		r.Task = new(*r.Task)
	}
	if r.Update != nil {
		r.Update = new(*r.Update)
	}
	return r
}

// Fail notes a failure, after any that is there.
func (r *Record) Fail(text, request string) {
	if r.Failure != "" {
		text = r.Failure + "; then " + text
	}
	r.Failure, r.FailedRequest = text, request
}

// Guest returns the entry of a guest, or nil.
func (r Record) Guest(vmid uint32) *Moved {
	if i := slices.IndexFunc(r.Guests, func(m Moved) bool { return m.VMID == vmid }); i >= 0 {
		return &r.Guests[i]
	}
	return nil
}

// IsIdle reports whether the node has no work under way.
func (r Record) IsIdle() bool {
	return !r.Draining && !r.HAMaintenance && len(r.Guests) == 0 && r.Task == nil && r.Update == nil && r.Failure == ""
}
