package sample

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"

	"etcpve/cfs/format/vmlist"
	"etcpve/cfs/layout"
)

// few is up to how many guests those that are stopped are treated like those that run.
const few = 256

// renewEvery is after how many rounds the sample of a stopped guest is renewed: three
// minutes, of the five that it lasts.
const renewEvery = 18

// A Rota says which guests of one node and kind a round measures. Of very many these are the
// ones that run, that have just stopped or were changed, and some of the others in turn.
type Rota struct {
	Tree, Node string
	Kind       layout.Kind
	Started    func() ([]uint32, error) // the guests that may be running

	list     []byte // .vmlist of the last round
	versions map[layout.Guest]uint64
	started  []uint32
	round    uint32
}

// Next returns the guests of the next round, or that it is for all of them.
func (r *Rota) Next() (due []uint32, all bool) {
	r.round = (r.round + 1) % renewEvery
	list, err := os.ReadFile(filepath.Join(r.Tree, vmlist.File))
	if err != nil || bytes.Count(list, []byte("\n")) <= few {
		return nil, true
	}
	started, err := r.Started()
	before, now := r.versions, r.versions
	changed := !bytes.Equal(list, r.list)
	if changed && err == nil {
		now, err = vmlist.Versions(list)
	}
	if err != nil {
		return nil, true
	}
	busy := map[uint32]bool{}
	for _, vmid := range slices.Concat(started, r.started) {
		busy[vmid] = true
	}
	r.list, r.versions, r.started = list, now, started
	own := 0
	for g, version := range now {
		if g.Node != r.Node || g.Kind != r.Kind {
			continue
		}
		if own++; busy[g.VMID] || g.VMID%renewEvery == r.round || changed && before[g] != version {
			due = append(due, g.VMID)
		}
	}
	slices.Sort(due)
	return due, own <= few
}

// IsThrough reports whether each guest has had its turn since it last said so.
func (r *Rota) IsThrough() bool { return r.round == 0 }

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
