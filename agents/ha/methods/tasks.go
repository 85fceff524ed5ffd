package methods

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"etcpve/agents/guest/guestkit"
	guests "etcpve/agents/guest/methods"
	"etcpve/agents/ha"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// Types of tasks, as Proxmox VE calls them. Their ID is a VMID.
const (
	Start, Stop = guests.StartByHA, guests.StopByHA
	Migrate     = guests.MigrateByHA
)

// Tasks pass a wish about a guest on to HA, which does it where and when it sees fit. A migration
// also waits for its end, because the guest takes no change until then.
func Tasks(root pvefs.Tree) map[string]task.Handler {
	d := newDomain(root, "")
	pass := func(what string, do func(context.Context, *method.Call) error, values func(task.Request) schema.Values) task.Handler {
		return func(ctx context.Context, r task.Request, log *task.Log) error {
			asked := values(r)
			asked["sid"] = r.ID
			c := &method.Call{Values: asked, Warn: func(text string) { log.Printf("%s", text) }}
			sid, err := d.sid(c)
			if err != nil {
				return err
			}
			noun := guestkit.Noun(layout.QEMU)
			if strings.HasPrefix(sid, "ct:") {
				noun = guestkit.Noun(layout.LXC)
			}
			log.Printf("Requesting HA %s for %s %s", what, noun, r.ID)
			asked["sid"] = sid
			return do(ctx, c)
		}
	}
	return map[string]task.Handler{
		Start: pass("start", d.set, func(task.Request) schema.Values { return schema.Values{"state": "started"} }),
		Stop:  pass("stop", d.stop, func(r task.Request) schema.Values { return schema.Values{"timeout": cmp.Or(r.Params["timeout"], "0")} }),
		Migrate: pass("migration", func(ctx context.Context, c *method.Call) error {
			answer, err := d.motion("migrate")(ctx, c)
			if err != nil {
				return err
			}
			if along := Along("migrate", answer); along != "" {
				c.Warnf("%s", along)
			}
			return d.awaitMigration(ctx, c)
		}, func(r task.Request) schema.Values { return schema.Values{"node": r.Params["target"]} }),
	}
}

const migrationPoll = 250 * time.Millisecond

// awaitMigration follows a queued migration until the guest has arrived, and runs if it is to. It does
// not wait for a master or an LRM that is away.
func (d domain) awaitMigration(ctx context.Context, c *method.Call) error {
	sid, target := c.Values["sid"], c.Values["node"]
	for ; ctx.Err() == nil; _ = wait.Sleep(ctx, migrationPoll) {
		queued, e1 := d.Queued() // before the status, which the master writes before it empties the queue
		status, e2 := d.Status()
		if err := cmp.Or(e1, e2); err != nil {
			return fmt.Errorf("cannot follow the migration, which goes on: %w", err)
		}
		s := status.Services[sid]
		switch isFrozen := s != nil && s.State == ha.Freeze; {
		case isFrozen, status.Disarmed(), ha.IsSilent(status.Timestamp, time.Now()):
			c.Warnf("HA is not active now, and migrates the guest later; see 'ha-manager status'")
			return nil
		case slices.Contains(queued, "migrate "+sid+" "+target):
		case s == nil:
			return fmt.Errorf("HA no longer manages service '%s'", sid)
		case s.Node == target && s.State != ha.Failed && (s.State != ha.Started || bool(s.Running)):
			c.Warnf("service '%s' is on node '%s'", sid, target)
			return nil
		case s.Command == nil && !s.AwaitsLRM():
			return fmt.Errorf("service '%s' is in the state %s on node '%s'; the guest's other tasks and 'ha-manager status' have the cause", sid, s.State, s.Node)
		}
	}
	return fmt.Errorf("HA goes on with the migration: %w", ctx.Err())
}
