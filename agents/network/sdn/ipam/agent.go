package ipam

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// Options say where the agent works.
type Options struct {
	Registry
	Name, Node string
	Log        *slog.Logger

	// Grace is how long an address stays with a guest that no longer needs it, because some editors
	// remove a file before they write it again. The default is 3 seconds.
	Grace time.Duration
	// Companion is a further loop that runs and plans with this one. It may be nil.
	Companion *reconcile.Loop
}

// An Agent keeps the addresses as the SDN configuration and the guests of its node need them.
// Each zone is a key, so a server that does not answer delays no other zone.
type Agent struct {
	Options
	loop   *reconcile.Loop
	events chan string

	mu       sync.Mutex                  // guards what follows
	unneeded map[zoneIP]time.Time        // since when
	failures map[string]map[string]error // by zone and action
}

// statusKey is the key that finds the zones with work, and reports on all of them. No zone has such a name.
const statusKey = "all-zones"

// NewAgent returns the agent of a node.
func NewAgent(o Options) *Agent {
	if o.Grace == 0 {
		o.Grace = 3 * time.Second
	}
	a := &Agent{Options: o, events: make(chan string, 256), unneeded: map[zoneIP]time.Time{}, failures: map[string]map[string]error{}}
	dir, file := path.Split(sdn.AddressesFile)
	a.loop = reconcile.NewLoop(a, reconcile.Options{
		Name: o.Name, Tree: o.Tree, Node: o.Node, Log: o.Log, Keys: a.keys, Events: a.events, Companion: o.Companion,
		Watches: []reconcile.Watch{
			{Dir: path.Clean(dir), Unlisted: true, Key: func(name string) (string, bool) { return statusKey, name == file }},
			{Dir: layout.TrashDir, Unlisted: true, Key: func(string) (string, bool) { return statusKey, true }},
		},
	})
	return a
}

// Loop returns the loop, which answers for the agent's plans.
func (a *Agent) Loop() *reconcile.Loop { return a.loop }

// Run works until ctx ends.
func (a *Agent) Run(ctx context.Context) error {
	if a.Companion == nil {
		return a.loop.Run(ctx)
	}
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error)
	go func() {
		defer cancel()
		ended <- a.Companion.Run(ctx)
	}()
	err := a.loop.Run(ctx)
	cancel()
	return errors.Join(err, <-ended)
}

func (a *Agent) keys(context.Context) ([]string, error) {
	zones, _ := ReadZones(view.Of(a.Tree)) // statusKey reports the error
	return slices.AppendSeq([]string{statusKey}, maps.Keys(zones.byName)), nil
}

// wake has a key run again. If the queue is full, the next resync does.
func (a *Agent) wake(key string) {
	select {
	case a.events <- key:
	default:
	}
}

// Desired is the zones and the node's guests.
type Desired struct {
	key        string
	zones      Zones
	guests     map[uint32]Guest
	isForecast bool
}

// Desired reads the guests only if a zone has an IPAM.
func (a *Agent) Desired(v *view.View, key string) (d Desired, err error) {
	d.key = key
	if d.zones, err = ReadZones(v); err == nil && len(d.zones.byName) > 0 {
		d.guests, err = readGuests(v, a.Node)
	}
	return d, err
}

// Forecast marks a plan for unsaved files, to which the report of statusKey adds nothing.
func (a *Agent) Forecast(d Desired) Desired {
	d.isForecast = true
	return d
}

// Observe reads the stored addresses, and finds out which of their guests may still use them.
func (a *Agent) Observe(_ context.Context, _ string, d Desired) (Observed, error) {
	o, err := observe(a.Tree, a.Node, d.guests)
	a.mu.Lock()
	defer a.mu.Unlock()
	for key, since := range a.unneeded {
		o.expired[key] = time.Since(since) >= a.Grace
	}
	return o, err
}

func observe(tree pvefs.Tree, node string, guests map[uint32]Guest) (o Observed, err error) {
	o = Observed{elsewhere: map[uint32]bool{}, inUse: map[uint32]string{}, running: map[uint32]bool{}, expired: map[zoneIP]bool{}, trashed: map[zoneIP]bool{}}
	v := view.Of(tree)
	if o.content, err = v.Read(sdn.AddressesFile); errors.Is(err, fs.ErrNotExist) {
		return o, nil
	}
	stored, e1 := sdn.ParseAddresses(string(o.content))
	all, e2 := v.Guests()
	if err := errors.Join(err, e1, e2); err != nil {
		return o, err
	}
	o.addresses, o.subnets = stored.All(), stored.Subnets()
	paths := map[uint32]string{}
	for _, g := range all {
		paths[g.VMID], o.elsewhere[g.VMID] = g.Path(), g.Node != node
	}
	for _, address := range o.addresses {
		hasMAC := func(nic NIC) bool { return strings.EqualFold(nic.MAC, address.MAC) }
		isAboutNIC := func(p reconcile.Pending) bool { return strings.HasPrefix(p.Key, "net") }
		switch vmid := address.VMID; {
		case address.IsFormer && !o.elsewhere[vmid]:
			record, err := holding.Read(v, vmid)
			o.running[vmid] = err != nil || record.Runs()
		case vmid == 0 || o.elsewhere[vmid] || slices.ContainsFunc(guests[vmid].NICs, hasMAC):
		case paths[vmid] == "":
			if record, err := holding.Read(v, vmid); err != nil || record.Runs() {
				o.inUse[vmid] = "it still runs without its file"
			} else {
				o.trashed[zoneIP{address.Zone, address.IP}] = trash.Of(v).MayReturnWith(vmid, address.MAC)
			}
		case slices.ContainsFunc(reconcile.Read(tree, paths[vmid]).Pending, isAboutNIC):
			o.inUse[vmid] = "the change of its network device is pending"
		}
	}
	return o, nil
}

// plans returns the plan of each zone that a key covers.
func (d Desired) plans(o Observed) map[string]zonePlan {
	names := []string{d.key}
	if d.key == statusKey {
		names = slices.Collect(maps.Keys(d.zones.byName))
		for _, s := range o.subnets {
			names = append(names, s.Zone)
		}
	}
	plans := map[string]zonePlan{}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		plans[name] = planZone(d.zones.Zone(name), d.guests, o)
	}
	return plans
}

// Track notes since when addresses are unneeded, and wakes the zones that have work.
func (a *Agent) Track(key string, d Desired, o Observed) {
	if key != statusKey {
		return
	}
	plans := d.plans(o)
	a.mu.Lock()
	defer a.mu.Unlock()
	unneeded := map[zoneIP]time.Time{}
	for zone, p := range plans {
		for _, address := range p.unneeded {
			if unneeded[address] = a.unneeded[address]; unneeded[address].IsZero() {
				unneeded[address] = time.Now()
			}
		}
		if len(p.actions) > 0 {
			a.wake(zone)
		}
	}
	a.unneeded = unneeded
	maps.DeleteFunc(a.failures, func(zone string, _ map[string]error) bool { return len(plans[zone].actions) == 0 })
}

// Plan returns the actions for a zone.
func (a *Agent) Plan(d Desired, o Observed) []Action {
	if d.key == statusKey {
		return nil
	}
	return d.plans(o)[d.key].actions
}

// Apply carries out an action, and keeps its failure for the status.
func (a *Agent) Apply(ctx context.Context, zone string, action Action) error {
	err := a.apply(ctx, action)
	a.mu.Lock()
	defer a.mu.Unlock()
	if delete(a.failures[zone], action.String()); err == nil {
		return nil
	}
	if a.failures[zone] == nil {
		a.failures[zone] = map[string]error{}
	}
	a.failures[zone][action.String()] = err
	a.wake(statusKey)
	if errors.Is(err, ErrUnreachable) || action.verb == addSubnet {
		return reconcile.Abandon(err)
	}
	return err
}

func (r Registry) apply(ctx context.Context, a Action) (err error) {
	switch a.verb {
	case addSubnet:
		err = r.AddSubnet(ctx, a.zone, a.network)
	case removeSubnet:
		err = r.RemoveSubnet(ctx, a.zone, a.subnet)
	case assign:
		err = r.Assign(ctx, a.zone, a.nic, a.versions)
	default:
		err = r.Replace(ctx, a.zone, a.change)
	}
	if err == nil || errors.Is(err, errOutdated) { // the next plan sees what another node has done
		return nil
	}
	return fmt.Errorf("%s: %w", a, err)
}

// Report publishes, for statusKey, what is missing in all zones.
func (a *Agent) Report(key string, d Desired, o Observed, err error) (r reconcile.Report) {
	if key == statusKey && d.isForecast {
		return r
	}
	var plans map[string]zonePlan
	if err == nil {
		plans = d.plans(o)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, zone := range slices.Sorted(maps.Keys(plans)) {
		p := plans[zone]
		r.Pending, r.Errors = append(r.Pending, p.pending...), append(r.Errors, p.problems...)
		for i := 0; key == statusKey && i < len(p.actions); i++ {
			if failure := a.failures[zone][p.actions[i].String()]; failure != nil {
				r.Errors = append(r.Errors, failure.Error())
			} else {
				r.Pending = append(r.Pending, reconcile.Pending{Key: p.actions[i].String(), Reason: "not done yet"})
			}
		}
		if key == statusKey && len(p.unneeded)+len(o.inUse) > 0 {
			r.Again = a.Grace
		}
	}
	if key == statusKey {
		r.Path, r.PerNode, r.Content = sdn.AddressesFile, true, o.content
		if r.Content == nil && (err != nil || len(r.Pending)+len(r.Errors) > 0) {
			r.Content = []byte{}
		}
	}
	return r
}

// RegisterSubnets registers the subnets and gateways of a zone at once, for a caller who has just
// saved them. The agents would do the same a moment later.
func (r Registry) RegisterSubnets(ctx context.Context, zone string) error {
	zones, e1 := ReadZones(view.Of(r.Tree))
	o, e2 := observe(r.Tree, "", nil) // all guests are on other nodes
	if err := errors.Join(e1, e2); err != nil {
		return err
	}
	for _, action := range planZone(zones.Zone(zone), nil, o).actions {
		if err := r.apply(ctx, action); err != nil {
			return err
		}
	}
	return nil
}
