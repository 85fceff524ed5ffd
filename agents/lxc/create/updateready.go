package create

import (
	"cmp"
	"context"
	"strings"
	"time"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

const (
	readyTimeout = 5 * time.Minute  // a new version may first convert its data
	probation    = 10 * time.Second // for which a program has to stay ready
)

// awaitReady waits until a container that was just started is ready. It fails as soon as its program ends.
func (w work) awaitReady(ctx context.Context) error {
	c, err := w.Load(ctx, w.VMID)
	if err != nil {
		return err
	}
	ready := guest.ParseReady(layout.LXC, c.Main.Get(guest.ReadyKey))
	timeout, settle := w.Seconds("timeout", cmp.Or(ready.Timeout, readyTimeout)), w.Seconds("timeout", probation)
	if ready.HasProbe() {
		settle = min(settle, probation)
	}
	w.Log.Printf("waiting until %s is ready", w.Name())
	return w.node().AwaitReady(ctx, w.VMID, timeout, settle)
}

// oneLine returns the text of an error as a task's file can hold it.
func oneLine(err error) string { return strings.Join(strings.Fields(err.Error()), " ") }
