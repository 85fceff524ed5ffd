package methods

import (
	"cmp"
	"context"
	"strings"

	"etcpve/agents/guest/guestkit"
	guests "etcpve/agents/guest/methods"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// Types of tasks, as Proxmox VE calls them. Their ID is a VMID.
const (
	Start, Stop = guests.StartByHA, guests.StopByHA
	Migrate     = guests.MigrateByHA
)

// Tasks pass a wish about a guest on to HA, which does it where and when it sees fit.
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
			if along := Along("migrate", answer); err == nil && along != "" {
				c.Warnf("%s", along)
			}
			return err
		}, func(r task.Request) schema.Values { return schema.Values{"node": r.Params["target"]} }),
	}
}
