package remote

import (
	"context"
	"crypto/rand"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/host"
	"etcpve/agents/replication/schedule"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// A pair ties a guest to one in another cluster. Which of the two is live is in the guest's record.
type pair struct {
	ID     string `json:"id"`               // the same in both clusters, and in no other pair
	Source bool   `json:"source,omitempty"` // this cluster has the job

	// Former is the ID of the pair from which this cluster took the guest over, before it gave the guest
	// a job of its own. The source of that pair may still return and ask.
	Former string `json:"former,omitempty"`

	Forced   bool `json:"forced,omitempty"`   // the guest was failed back without the other cluster
	Diverged bool `json:"diverged,omitempty"` // the guest became a standby with writes that the other cluster lacks

	Fault  string `json:"fault,omitempty"`  // why the other cluster cannot use its standby
	Silent bool   `json:"silent,omitempty"` // it has not answered for silenceLimit

	Switched string         `json:"switched,omitempty"` // the last change of role, for people
	State    schedule.State `json:"state,omitzero"`     // of the job
}

func pairRecord(vmid uint32) pvefs.Record[pair] {
	return pvefs.Record[pair]{Name: replica.PairPath(vmid), Format: 1, Remedy: "restore it from the history", FormatKey: "version", Indent: " "}
}

// readPair returns a pair without an ID for a guest that has none.
func readPair(v *view.View, vmid uint32) (pair, error) { return pairRecord(vmid).Read(v) }

func (s side) pair() (pair, error) { return readPair(view.Of(s.Tree), s.VMID) }

func (s side) updatePair(ctx context.Context, change func(*pair)) error {
	return pairRecord(s.VMID).Edit(ctx, s.Tree, func(p *pair) error { change(p); return nil })
}

// state returns the state of the job as a node sees it. A run whose process has died is a failure.
func (p pair) state(node string) schedule.State {
	s := p.State
	if s.Process.PID != 0 && (s.LastNode != node || !s.IsRunning()) {
		s.Process, s.Failures, s.Error = host.Process{}, s.Failures+1, "the run was interrupted by the end of its process"
	}
	return s
}

// pairStates keep the state of a job in its pair file, so that it follows the guest to other nodes.
type pairStates struct {
	schedule.States // for the log
	ctx             context.Context
	side            side
}

func (f pairStates) Load(string) schedule.State {
	p, _ := f.side.pair() // Save reports a file that cannot be read
	return p.state(f.side.Node)
}

// Save begins a new pair at the first run of a job.
func (f pairStates) Save(_ string, state schedule.State) error {
	return f.side.updatePair(f.ctx, func(p *pair) {
		if !p.Source {
			*p = pair{ID: rand.Text(), Source: true, Former: p.ID}
		}
		if state.LastSync != p.State.LastSync {
			p.Fault, p.Silent = "", false
		}
		p.State = state
	})
}

func (f pairStates) Forget(string) error { return f.side.endPair(f.ctx) }

// endPair ends the pair of a job that was removed, and returns to the former one.
func (s side) endPair(ctx context.Context) error {
	p, err := s.pair()
	if err != nil {
		return err
	}
	if p.Former == "" {
		return replica.ForgetPair(s.Tree, s.VMID)
	}
	return s.updatePair(ctx, func(now *pair) { *now = pair{ID: p.Former} })
}
