package methods

import (
	"context"
	"fmt"

	guests "etcpve/agents/guest/methods"
	"etcpve/agents/guest/power"
)

// Clients know the following refusals only in the answer itself, not at the end of a task. A container
// that HA manages is not refused: the request changes the state that HA keeps it in.

// notRunning refuses to start a container that runs.
func notRunning(ctx context.Context, a *guests.Asked) error {
	if managed, err := a.Managed(); err != nil || managed || !a.Runs(ctx) || !power.IsOn(a.Domain.Tree, a.Guest.VMID) {
		return err
	}
	return a.ByRunState(fmt.Errorf("%s already running", a.Name()))
}

// notStopped refuses to stop a container that is off, and that its agent does not try to start.
func notStopped(ctx context.Context, a *guests.Asked) error {
	if managed, err := a.Managed(); err != nil || managed || power.IsOn(a.Domain.Tree, a.Guest.VMID) {
		return err
	}
	return guests.Running(ctx, a)
}
