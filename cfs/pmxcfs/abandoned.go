package main

import (
	"context"
	"time"

	"etcpve/cfs/format/report"
	"etcpve/cfs/status"
)

// agentsPoll is how often the processes of the agents are looked for.
const agentsPoll = 2 * time.Second

// watchAgents makes this node's status of a file unknown when the agent that has reported it
// has ended, until ctx ends. An agent that was killed cannot say so itself.
func (d *daemon) watchAgents(ctx context.Context) {
	tick := time.NewTicker(agentsPoll)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		processes := report.Processes{}
		for _, v := range d.status.Own(status.Document) {
			if processes.IsAbandoned(v.Data) {
				d.status.Replace(v, report.Stopped(v.Data))
			}
		}
	}
}
