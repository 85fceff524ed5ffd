package node

import (
	"context"
	"maps"
	"slices"
	"time"

	"etcpve/agents/kit/reconcile"
	"etcpve/agents/network/links"
	"etcpve/agents/network/sdn/dnsmasq"
	"etcpve/agents/network/sdn/frr"
	"etcpve/agents/network/sdn/generate"
	"etcpve/agents/network/sdn/nat"
	"etcpve/agents/network/sdn/probe"
	"etcpve/cfs/format/interfaces"
)

// Observed is the configuration as it works out on this node, and where the node differs from it.
type Observed struct {
	Result *generate.Result // nil on a node that has never had SDN
	Kept   []string         // VNets that are no longer configured, and stay for their guests
	Waits  []nat.Wait
	Unmet  map[string][]string // by VNet: settings that cannot work on this node
	Leases []dnsmasq.Lease

	// The differences.
	Links       links.Result
	RecordIsOld bool
	Tables      []nat.Table
	Forwarding  []int // IP versions
	Ports       []portChange
	Neighbors   []neighborChange
	Servers     []dnsmasq.Config
	OldServers  []string
	FRRDiffers  bool

	Failures map[attemptKey]reconcile.Attempt[Action]
	Now      time.Time
}

// Observe implements reconcile.Agent.
func (a *Agent) Observe(ctx context.Context, _ string, d Desired) (o Observed, err error) {
	before, hasRecord := a.readRecord()
	if d.Config == nil || d.Content == nil && !hasRecord {
		return o, nil
	}
	h, err := probe.Host(a.Node, d.Members)
	if err != nil {
		return o, err
	}
	o.Result, o.Unmet, o.Now = generate.For(d.Config, h), map[string][]string{}, time.Now()
	refuseHostInterfaces(o.Result, before, h)
	o.Kept = keepInUse(o.Result, before, h)
	o.RecordIsOld = !sameNetworks(before, o.Result.Networks)
	networks := slices.DeleteFunc(slices.Clone(o.Result.Networks), func(n generate.Network) bool { return n.Problem != "" && len(n.Stanzas) == 0 })
	if o.Links, err = a.Links.Plan(ctx, linkConfig(o.Result)); err != nil {
		return o, err
	}
	o.Tables, o.Waits = nat.Rules(nat.Input{Host: h, Networks: networks, Addresses: d.Addresses, GuestNodes: d.GuestNodes})
	o.Tables = slices.DeleteFunc(o.Tables, func(t nat.Table) bool { return a.filter.IsLoaded(ctx, t) })
	o.Forwarding = missingForwarding(networks, o.Result.Fabrics)
	if o.Ports, err = portChanges(networks, h, d.PortMACs); err != nil {
		return o, err
	}
	if o.Neighbors, err = neighborChanges(networks, h, d.Addresses); err != nil {
		return o, err
	}
	a.observeServers(&o, d, networks, h)
	o.FRRDiffers = !a.FRR.IsLoaded(frrConfig(o.Result))
	o.Failures = a.failures.All()
	return o, nil
}

func linkConfig(r *generate.Result) links.Config {
	c, _ := links.FromInterfaces(interfaces.Parse(r.LinkStanzas(), nil)) // the engine reports a bad stanza as a problem of its interface
	return c
}

func frrConfig(r *generate.Result) frr.Config { return frr.Config{Text: r.FRR, Daemons: r.Daemons} }

func (a *Agent) observeServers(o *Observed, d Desired, networks []generate.Network, h generate.Host) {
	running, zones := a.servers.Observe(), map[string]dnsmasq.Zone{}
	for _, n := range networks {
		if n.Zone.DHCP == "" {
			continue
		}
		zone, isKnown := zones[n.Zone.ID]
		if !isKnown {
			zone = dnsmasq.NewZone(n.Zone, d.Config.Subnets, d.Addresses)
			zones[n.Zone.ID] = zone
		}
		c, problems, ok := zone.Configure(n, h)
		if o.Unmet[n.Name()] = problems; !ok {
			continue
		}
		link := h.Links[n.Name()]
		if running[n.Name()] != (dnsmasq.State{Config: c, LinkIndex: link.Index, Master: link.Master, IsRunning: true}) {
			o.Servers = append(o.Servers, c)
		}
		delete(running, n.Name())
	}
	o.OldServers, o.Leases = slices.Sorted(maps.Keys(running)), a.servers.Leases()
}
