package move

import (
	"context"
	"errors"

	"etcpve/agents/guest/job"
	"etcpve/agents/guest/power"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/tunnel"
	"etcpve/cfs/format/view"
)

// Ran notes whether a guest runs or is paused, before anything stops it.
func (m *Move) Ran(runs bool) error {
	return m.Keep(keyRan, map[bool]string{true: "1", false: "0"}[runs])
}

// formerState returns the run state that Ran has noted.
func formerState(ran string) power.State {
	if ran == "1" {
		return power.Running
	}
	return power.Paused
}

// Blank has the other node make a volume that the guest fills itself.
func (m *Move) Blank(ctx context.Context, c Cargo) error {
	q, err := m.describe(ctx, askBlank, c)
	var a answer
	if err == nil {
		a, err = m.remote.ask(ctx, q)
	}
	if err != nil {
		return aboutVolume(c.Volume, err)
	}
	m.moved[c.Volume] = a.Volume
	return nil
}

// There is the name of a volume's copy on the other node; "" if it has none.
func (m *Move) There(volume string) string { return m.moved[volume] }

// Ask has the other node do something for a guest that runs.
func (m *Move) Ask(ctx context.Context, q Request) error {
	_, err := m.remote.ask(ctx, q)
	return err
}

// Start has the other node start what waits for the guest. It returns how many of the request's channels that takes.
func (m *Move) Start(ctx context.Context, q Request) (channels int, err error) {
	q.Ask = AskStart
	a, err := m.remote.ask(ctx, q)
	return a.Channels, err
}

// Join begins a connection with what waits on the other node.
func (m *Move) Join(ctx context.Context, ask string) (*tunnel.Conn, error) {
	return m.remote.open(ctx, Request{Ask: ask})
}

// off are the arrivals of a kind of guest that does not move as it runs.
type off struct{}

var errOff = errors.New("this guest type does not support live migration")

func (off) Start(context.Context, job.Job, Request) (int, error)      { return 0, errOff }
func (off) Join(context.Context, job.Job, *tunnel.Conn, string) error { return errOff }
func (off) Loaded(context.Context, job.Job, Request) error            { return errOff }
func (off) TakeDisks(context.Context, job.Job) error                  { return errOff }

// awaitResume waits until the target reports that a guest runs again after its live migration, or warns
// that it does not. The guest has moved in either case.
func (m *Move) awaitResume(ctx context.Context) {
	if m.live == nil || m.Text(keyRan) != "1" {
		return
	}
	m.awaitRunning(ctx, func(reconcile.Document) bool { return m.isResumeSuperseded() })
}

// isResumeSuperseded reports whether the guest was stopped or paused after its hand-over.
func (m *Move) isResumeSuperseded() bool {
	state, err := view.Of(m.Tree).Power(m.VMID)
	return err == nil && power.State(state) != power.Running
}
