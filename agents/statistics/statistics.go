// Package statistics runs the agent that collects the metrics of a node and its storages, and stores
// those of all nodes in round-robin files.
//
// Every ten seconds it measures, writes its lines to .rrd, reads those of all nodes and guests, and
// sends this node's data to the metric servers. It writes to disk every minute. The guest agents
// measure the guests.
package statistics

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/sample"
	"etcpve/agents/kit/temperature"
	"etcpve/agents/statistics/roundrobin"
	"etcpve/agents/storage"
	"etcpve/cfs/layout/pvefs"
)

// Interval is how often everything is measured.
const Interval = 10 * time.Second

// flushEvery is how many rounds the round-robin files wait for: one row of
// theirs is a minute.
const flushEvery = 6

// Options say where an agent works. Tree, Node and Log are required.
type Options struct {
	Tree     pvefs.Tree // where the cluster file system is mounted
	Node     string     // the local node
	Storages storage.Catalog
	Machine  Machine
	Files    roundrobin.Files
	Recent   sample.Recent
	Log      *slog.Logger
}

// An Agent measures one node.
type Agent struct {
	Options
	publish func(lines []string) error

	rounds  int
	trouble map[string]bool // what failed in the last round, so that it is told once

	mu            sync.Mutex       // guards storagePoints
	storagePoints map[string]point // the last of each storage, for metric servers
	answeredAt    sync.Map         // the time of the last sample, by the ID of each storage that has not failed since
	sending       sync.Map         // has the IDs of the metric servers that are being sent to
	wg            sync.WaitGroup   // of storages and sensors that are asked

	sensors        temperature.Meter
	deliveries     deliveries
	influxVersions sync.Map // the major version in the last answer, by URL
}

// New prepares an agent.
func New(o Options) *Agent {
	return &Agent{Options: o, trouble: map[string]bool{}, storagePoints: map[string]point{},
		deliveries: deliveries{publisher: reconcile.Publisher{Tree: o.Tree, Node: o.Node}},
		publish:    func(lines []string) error { return sample.Publish(o.Tree, lines) }}
}

// Run works until ctx ends.
func (a *Agent) Run(ctx context.Context) error {
	tick := time.NewTicker(Interval)
	defer tick.Stop()
	defer a.wg.Wait()
	for {
		a.Round(ctx, time.Now())
		select {
		case <-ctx.Done():
			end, cancel := context.WithTimeout(context.WithoutCancel(ctx), Interval)
			defer cancel()
			a.tell("round-robin files", a.Files.Flush(end))
			return nil
		case <-tick.C:
		}
	}
}

// Round measures once. Nothing that fails keeps the rest from being measured.
func (a *Agent) Round(ctx context.Context, now time.Time) {
	a.tell("node", a.publish([]string{a.Machine.Measure(a.Node, now).Line()}))
	a.askStorages(ctx, now)
	a.wg.Go(func() { a.askSensors(ctx, now) })
	content, err := a.Tree.ReadFile(sample.File)
	a.tell("samples", err)
	lasting := sample.Lasting(content)
	a.Files.Add(sample.Rows(lasting), now)
	a.tell("recent samples", a.Recent.Add(lasting, now))
	a.push(ctx, content)
	if a.rounds++; a.rounds%flushEvery == 0 {
		a.tell("round-robin files", a.Files.Flush(ctx))
	}
}

// tell logs what fails, once until it works again.
func (a *Agent) tell(what string, err error) {
	if err != nil && !a.trouble[what] && !errors.Is(err, context.Canceled) {
		a.Log.Warn("statistics are incomplete", "of", what, "err", err)
	}
	a.trouble[what] = err != nil
}

// askSensors publishes the temperatures. A node without sensors publishes that it has none.
func (a *Agent) askSensors(ctx context.Context, now time.Time) {
	limited, cancel := context.WithTimeout(ctx, Interval/2)
	defer cancel()
	s := temperature.Sample{Time: now, Sensors: a.sensors.Measure(limited, os.DirFS(or(a.Machine.Sys, "/sys")))}
	if ctx.Err() != nil {
		return
	}
	if err := a.publish([]string{s.Line(a.Node)}); err != nil {
		a.Log.Debug("cannot publish the temperatures", "err", err)
	}
}

// askStorages asks all storages at the same time, and waits for none.
func (a *Agent) askStorages(ctx context.Context, now time.Time) {
	all, err := a.Storages.Configs()
	a.tell("storages", err)
	a.mu.Lock()
	maps.DeleteFunc(a.storagePoints, func(id string, _ point) bool {
		return !slices.ContainsFunc(all, func(c *storage.Config) bool { return c.ID == id })
	})
	a.mu.Unlock()
	for _, c := range all {
		if a.Storages.Plugins[c.Type] == nil {
			continue
		}
		a.wg.Go(func() {
			status, err := a.Storages.Status(ctx, c)
			a.mu.Lock()
			a.storagePoints[c.ID] = storagePoint(a.Node, c, status, err == nil, now)
			a.mu.Unlock()
			a.publishStorage(c.ID, now, status, err)
		})
	}
}

// publishStorage publishes the usage of a storage. The first failure withdraws the values of its last sample,
// which keeps its time: alerts go by how long a storage has not answered.
func (a *Agent) publishStorage(id string, now time.Time, status storage.Status, failure error) {
	s := sample.Storage{Node: a.Node, ID: id, Time: now}
	if failure == nil {
		a.answeredAt.Store(id, now)
		s.Total, s.Used = sample.Count(status.Total), sample.Count(status.Used)
	} else if last, hadAnswered := a.answeredAt.LoadAndDelete(id); hadAnswered {
		s.Time = last.(time.Time)
	} else {
		return // the storages' own agent reports the failure
	}
	if err := a.publish([]string{s.Line()}); err != nil {
		a.Log.Debug("cannot publish the usage of a storage", "storage", id, "err", err)
	}
}
