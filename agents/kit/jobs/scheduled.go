package jobs

import (
	"context"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/calendar"
)

// Scheduled adds to each job of an answer the next time of its schedule. A disabled job has it too,
// as in Proxmox VE, whose clients rely on it.
func Scheduled(do func(context.Context, *method.Call) (any, error)) func(context.Context, *method.Call) (any, error) {
	return method.Completed(do, func(r method.Record) {
		text, _ := r["schedule"].(string) // none is never
		if r["enabled"] == nil {
			r["enabled"] = 1
		}
		if e, err := calendar.Parse(text); err == nil {
			if next, ok := e.Next(host.Now()); ok {
				r["next-run"] = next.Unix()
			}
		}
	})
}
