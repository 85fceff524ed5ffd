package methods

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"etcpve/agents/kit/method"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/holding"
	files "etcpve/cfs/format/view"
)

// listedAtOnce is how many guests a list looks at concurrently. Each one whose QEMU hangs takes seconds.
const listedAtOnce = 16

// list shows the guests of a node that the caller may see. A stray is listed where it runs.
func (d Domain) list(ctx context.Context, c *method.Call) (any, error) {
	if err := d.passOn(c); err != nil {
		return nil, err
	}
	node := d.on(c.Values["node"])
	vmids, err := node.VMIDs()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	strays, err := holding.Strays(files.Of(d.Tree))
	if err != nil {
		return nil, err
	}
	vmids = slices.DeleteFunc(vmids, func(vmid uint32) bool { return strays[vmid].Node != "" })
	for vmid, g := range strays {
		if g.Node == node.Name && g.Kind == d.Kind {
			vmids = append(vmids, vmid)
		}
	}
	slices.Sort(vmids)
	vmids = slices.DeleteFunc(vmids, func(vmid uint32) bool { return !c.Can(fmt.Sprintf("/vms/%d", vmid), "VM.Audit") })

	records, unreadable := make([]method.Record, len(vmids)), make([]error, len(vmids))
	samples, full := node.Samples(), c.Bool("full")
	var looks errgroup.Group
	var taken atomic.Int64
	look := func() error { // a goroutine for each guest would have to grow its stack each time
		for i := int(taken.Add(1)) - 1; i < len(vmids); i = int(taken.Add(1)) - 1 {
			g, err := node.LoadRunning(vmids[i])
			if unreadable[i] = err; err == nil {
				records[i] = method.Record(d.Driver.Figures(ctx, node.Name, g, samples[vmids[i]], full))
			}
		}
		return nil
	}
	for range min(listedAtOnce, len(vmids)) {
		looks.Go(func() error { return reconcile.Recover(cmp.Or(d.Log, slog.Default()), look) })
	}
	if err := looks.Wait(); err != nil {
		return nil, err
	}
	for _, err := range unreadable {
		if err != nil {
			c.Warnf("%s", err)
		}
	}
	return slices.DeleteFunc(records, func(r method.Record) bool { return r == nil }), nil
}
