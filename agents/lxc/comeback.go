package lxc

import (
	"context"
	"os"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/wait"
	"etcpve/agents/lxc/hold"
	"etcpve/agents/lxc/record"
)

// A container that ends by itself again and again is started after longer and longer waits.
const (
	firstWait = time.Second
	longWait  = time.Minute
	steady    = time.Minute // a container that ran for so long begins anew with the first wait
)

// comeBack cleans up after a container that has ended by itself, and notes when it is to be
// started again.
func (a *Agent) comeBack(ctx context.Context, vmid uint32, action Action) error {
	r, _, err := a.records().Load(vmid)
	if err != nil {
		return err
	}
	if began, err := os.Stat(a.records().File(vmid, hold.Began)); err == nil && time.Since(began.ModTime()) >= steady {
		r.Returns = 0
	}
	a.hooks().Tell(ctx, vmid, r.Config["hookscript"], guestkit.PostStop)
	if err := a.clean(ctx, vmid); err != nil {
		return err
	}
	delay := wait.AfterFailures(r.Returns+1, firstWait, longWait) + time.Second // because Again is rounded down
	return a.records().Save(vmid, record.Record{
		Config: r.Config, Crash: action.Reason, Mark: action.Desired.Mark, Again: time.Now().Add(delay).Truncate(time.Second), Returns: r.Returns + 1,
	})
}
