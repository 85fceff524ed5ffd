package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"etcpve/agents/access"
	"etcpve/agents/kit/task"
	"etcpve/agents/kit/wait"
)

// recheckInterval is how often the permission for an open console is checked.
const recheckInterval = time.Second

// untilRevoked makes the task of a console end when its user may no longer open it.
func (o Options) untilRevoked(handler task.Handler) task.Handler {
	return func(ctx context.Context, r task.Request, log *task.Log) error {
		ctx, stop := o.watchPermission(ctx, r.User, r.Params[keyPath])
		err := handler(ctx, r, log)
		return cmp.Or(stop(), err)
	}
}

// watchPermission returns a context that ends when a user or token loses the console of an ACL path.
// stop ends the watch, and returns the reason if that has happened.
func (o Options) watchPermission(ctx context.Context, id, path string) (_ context.Context, stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	revoked := make(chan error, 1)
	go func() {
		defer cancel()
		defer close(revoked)
		for wasDenied := false; wait.Sleep(ctx, recheckInterval) == nil; {
			denial := o.denial(id, path)
			if denial != nil && wasDenied { // twice, because git and rsync remove user.cfg before they write it
				revoked <- fmt.Errorf("the console was closed: %w", denial)
				return
			}
			wasDenied = denial != nil
		}
	}()
	return ctx, func() error { cancel(); return <-revoked }
}

// denial returns why a user may not use a console. While pmxcfs is down that is unknown, and
// the console stays open: it may be the shell in which pmxcfs is being repaired.
func (o Options) denial(id, path string) error {
	caller, err := access.ParseCaller(id)
	if err != nil {
		return err
	}
	rules, e1 := o.Who.Rules()
	if _, e2 := o.Tree.Stat(".members"); errors.Join(e1, e2) != nil {
		return nil
	}
	if strings.HasPrefix(path, "/vms/") {
		return rules.Check(caller, path, "VM.Console")
	}
	return rules.Check(caller, path, "Sys.Console")
}

// spiceUserFile names who has got the present SPICE password of a VM. The proxy's tickets name no user.
func (o Options) spiceUserFile(vmid uint32) string {
	return filepath.Join(o.Run, fmt.Sprintf("spice-%d.user", vmid))
}
