// Package metrics collects what /metrics gives to Prometheus: every series of prometheus-pve-exporter
// for the whole cluster, and series of our own, whose names begin with etcpve_.
//
// The exporter's series come from the code behind the API methods that it calls, so both report the same.
// Most of those methods read the tree, and any node can answer them. What only its own node knows, such as the
// state of a replication job, is fetched from each online node during the scrape.
//
// A value that is not known is absent. A source that fails costs only its own series, and sets
// etcpve_collector_success to 0.
package metrics

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"etcpve/agents/kit/method"
	"etcpve/cfs/layout/pvefs"
)

// peerTimeout keeps a scrape within Prometheus's default timeout of 10 seconds while a node hangs.
const peerTimeout = 3 * time.Second

// An Adder adds one value of a gauge. Labels alternate between name and value.
type Adder = func(name, help string, value float64, labels ...string)

// A Source gives the series of a domain.
type Source struct {
	Name   string // the label "collector" of etcpve_collector_success
	Gauges func(context.Context, Adder) error

	// OnEachNode says that Gauges knows only its own node, so a scrape runs it on every online node.
	// The labels must then tell the nodes' series apart.
	OnEachNode bool
}

// A Collector answers the scrapes of one node, also several at once.
type Collector struct {
	tree    pvefs.Tree
	node    string
	methods []method.Method
	sources []Source
	log     *slog.Logger
}

// New returns the collector of a node, which calls these API methods and sources.
func New(tree pvefs.Tree, node string, methods []method.Method, sources []Source, log *slog.Logger) *Collector {
	return &Collector{tree: tree, node: node, methods: methods, sources: sources, log: log}
}

// A Fetcher returns the result of Collector.Node on another node.
type Fetcher func(ctx context.Context, node string) (*Set, error)

// Cluster returns all series.
func (c *Collector) Cluster(ctx context.Context, fetch Fetcher) (*Set, error) {
	status, err := c.readStatus(ctx)
	if err != nil {
		return nil, err
	}
	awaitPeers := askPeers(ctx, status.onlinePeers(), fetch)
	defer awaitPeers()

	s := newSet()
	status.addTo(s)
	if err := c.addResources(ctx, s, status); err != nil {
		return nil, err
	}
	c.note(s, "version", c.addVersion(ctx, s))
	c.note(s, "qdevice", c.addQDevice(ctx, s, status))
	c.note(s, "backup-jobs", c.addNotBackedUp(s, status))
	c.note(s, "onboot", c.addOnboot(s))
	c.note(s, "samples", c.addNodeSamples(s, status))
	c.note(s, "files", c.addFiles(s, status))
	addProcess(s)
	for _, source := range c.sources {
		if !source.OnEachNode {
			c.note(s, source.Name, source.Gauges(ctx, s.gauge))
		}
	}
	s.merge(c.Node(ctx))
	for _, answer := range awaitPeers() {
		if answer.err == nil {
			s.merge(answer.set)
		}
		c.note(s, "node/"+answer.node, answer.err)
	}
	return s, nil
}

// Node returns the series that only this node knows.
func (c *Collector) Node(ctx context.Context) *Set {
	s, prefix := newSet(), "node/"+c.node+"/"
	c.note(s, prefix+"subscription", c.addSubscription(ctx, s))
	for _, source := range c.sources {
		if source.OnEachNode {
			c.note(s, prefix+source.Name, source.Gauges(ctx, s.gauge))
		}
	}
	return s
}

type peerAnswer struct {
	node string
	set  *Set
	err  error
}

// askPeers asks all nodes at once. The function that it returns waits for their answers.
func askPeers(ctx context.Context, nodes []string, fetch Fetcher) func() []peerAnswer {
	answers := make([]peerAnswer, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, peerTimeout)
			defer cancel()
			set, err := fetch(ctx, node)
			answers[i] = peerAnswer{node, set, err}
		})
	}
	return func() []peerAnswer {
		asking.Wait()
		return answers
	}
}

// note records whether a part of the scrape has succeeded.
func (c *Collector) note(s *Set, collector string, err error) {
	if err != nil {
		c.log.Warn("metrics are incomplete", "collector", collector, "err", err)
	}
	s.gauge("etcpve_collector_success", "Whether a part of this scrape has succeeded. If not, some series are missing.", flag(err == nil), "collector", collector)
}

// get calls an API method with all privileges, and decodes its answer as a client would.
func (c *Collector) get(ctx context.Context, path string, into any) error {
	call := &method.Call{Caller: method.Administrator, Rights: method.All{}}
	answer, err := method.Use(ctx, c.methods, "GET", path, call)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	text, err := method.AppendJSON(nil, answer)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return json.Unmarshal(text, into)
}
