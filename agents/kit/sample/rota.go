package sample

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"etcpve/cfs/format/view"
	"etcpve/cfs/format/vmlist"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// few is up to how many guests those that are stopped are treated like those that run.
const few = 256

// renewEvery is after how many rounds the sample of a stopped guest is renewed: three
// minutes, of the five that it lasts.
const renewEvery = 18

// A Rota says which guests of one node and kind a round measures. Of very many these are the
// ones that run, have just stopped or were changed. The others' samples are renewed in turn.
type Rota struct {
	Tree    pvefs.Tree
	Node    string
	Kind    layout.Kind
	Started func() ([]uint32, error) // the guests that may be running

	list     vmlist.List
	versions map[uint32]uint64 // of the configurations, in this round
	resting  map[uint32]*Guest // the samples that still hold; nil while guests are few
	round    uint32
}

// Next returns the guests of the next round, or that it is for all of them.
func (r *Rota) Next() (due []uint32, all bool) {
	r.round = (r.round + 1) % renewEvery
	list, err := view.Of(r.Tree).GuestList()
	if err == nil && !slices.Equal(list, r.list) {
		r.takeList(list)
	}
	versions := r.versions
	var started []uint32
	if err == nil && len(versions) > few {
		started, err = r.Started()
	}
	if err != nil || len(versions) <= few {
		r.resting = nil
		return nil, true
	}
	if r.resting == nil {
		r.resting = map[uint32]*Guest{}
	}
	for _, vmid := range started {
		delete(r.resting, vmid)
	}
	for vmid := range versions {
		if r.resting[vmid] == nil {
			due = append(due, vmid)
		}
	}
	slices.Sort(due)
	return due, false
}

// takeList takes in another list of guests, and forgets the samples that it outdates.
func (r *Rota) takeList(list vmlist.List) {
	own := map[uint32]uint64{}
	for _, g := range list {
		if g.Node == r.Node && g.Kind == r.Kind {
			own[g.VMID] = g.Version
		}
	}
	maps.DeleteFunc(r.resting, func(vmid uint32, _ *Guest) bool {
		version, here := own[vmid]
		return !here || version != r.versions[vmid]
	})
	r.list, r.versions = list, own
}

// Lines returns what a round publishes: what it has measured, and the samples whose turn it is.
func (r *Rota) Lines(measured []Guest, now time.Time) (lines []string) {
	for vmid, g := range r.resting {
		if vmid%renewEvery == r.round {
			g.Time = now
			lines = append(lines, g.Line())
		}
	}
	for _, g := range measured {
		lines = append(lines, g.Line())
		if r.resting != nil && g.Status == "stopped" {
			r.resting[g.VMID] = &g
		}
	}
	return lines
}

// Lasting returns the lines of the file that are worth a round-robin file, which takes more
// than a MB on each node: those of stopped guests only as long as they are few.
func Lasting(content []byte) []byte {
	var kept []byte
	stopped := 0
	for line := range bytes.Lines(content) {
		if bytes.HasPrefix(line, []byte(GuestForm)) && bytes.Contains(line, []byte(":stopped:")) && !bytes.Contains(line, []byte(":running:")) {
			stopped++
		} else {
			kept = append(kept, line...)
		}
	}
	if stopped <= few {
		return content
	}
	return kept
}
