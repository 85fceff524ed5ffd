package power

import "etcpve/cfs/layout"

// On reports whether a state needs the guest to have a process.
func (s State) On() bool { return s == Running || s == Paused }

// A Request is what the power file and the node's tasks ask of a guest.
type Request struct {
	Power    State
	Shutdown *Shutdown // of the task that wrote "stopped"; nil for a direct write
	Mark     string    // changes with every write to the configuration or the power file
	Deferred string    // what a start waits for, "" for nothing
	SkipLock bool      // the node goes down, or a task overrides the guest's lock
}

// ReadRequest reads the request for a guest of the node; text is its configuration. The agent adds
// Deferred and a task's SkipLock.
func (b *Boot) ReadRequest(vmid uint32, text []byte, tasks Shutdowns) (r Request, err error) {
	r.Mark = Mark(b.Tree, layout.Guest{VMID: vmid, Node: b.Node, Kind: b.Kind}, text) // first: a later write must change it
	r.SkipLock = b.Leaves(vmid)
	if r.Power, err = b.Asks(vmid); r.Power == Stopped && !r.SkipLock {
		r.Shutdown = tasks.Current(vmid)
	}
	return r, err
}

// Withdrawn reports whether a step towards "stopped" is out of date, because the power file was
// written after the request was read.
func (r Request) Withdrawn(tree string, vmid uint32, v Verb) bool {
	return r.Power == Stopped && (v == DoShutdown || v == DoKill) && WrittenSince(tree, vmid, r.Mark)
}
