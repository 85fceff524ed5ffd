package ceph

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/daemon"
	"etcpve/agents/ceph/plan"
	"etcpve/agents/ceph/state"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/cephconf"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
)

// joinTimeout is how long a new monitor may take to join before the next step may begin.
const joinTimeout = 3 * time.Minute

// createFirstMonitor founds the cluster. Its entry in ceph.conf comes first, so that no other node does the same.
func (a *Agent) createFirstMonitor(ctx context.Context, action plan.Action) error {
	d := action.Daemon
	addresses, err := a.monitorAddresses(action.Node)
	if err != nil {
		return err
	}
	err = a.editConf(ctx, func(conf *cephconf.File) error {
		if daemon.ReadLine(a.Tree.Path(cephconf.BootstrapFile)) == "" || conf.MonHost() != "" && conf.Get(d.String(), "public_addr") == "" {
			return state.Waitf("another node has created the first monitor")
		}
		var hosts []string
		for _, ip := range addresses {
			hosts = append(hosts, ip.String())
		}
		conf.Set("global", "mon_host", strings.Join(hosts, " "))
		conf.Set("global", "ms_bind_ipv4", fmt.Sprint(slices.ContainsFunc(addresses, netip.Addr.Is4)))
		conf.Set("global", "ms_bind_ipv6", fmt.Sprint(slices.ContainsFunc(addresses, netip.Addr.Is6)))
		conf.Set(d.String(), "public_addr", hosts[0])
		return nil
	})
	if err != nil {
		return err
	}
	if err := a.guard.Locked(ctx, a.createKeyrings); err != nil {
		return err
	}
	if err := a.makeMonitorDir(ctx, d, nil, "--create", "--fsid", action.Cluster.FSID, "--addv", d.ID, addressVector(addresses)); err != nil {
		return err
	}
	return a.Machine.Start(ctx, d)
}

// createMonitor adds a monitor to the quorum, or rebuilds the data of one that the map still has.
func (a *Agent) createMonitor(ctx context.Context, action plan.Action) error {
	d := action.Daemon
	addresses, err := a.monitorAddresses(action.Node)
	if err != nil {
		return err
	}
	return a.guard.Step(ctx, func(ctx context.Context, c *state.Cluster) error {
		var options []string
		if !c.MonMap.Has(d.ID) {
			if i := slices.IndexFunc(c.MonMap.Mons, func(m state.Monitor) bool { return m.IP() == addresses[0].String() }); i >= 0 {
				return fmt.Errorf("mon.%s already has the address %s", c.MonMap.Mons[i].Name, addresses[0])
			}
			options = []string{"--addv", d.ID, addressVector(addresses)}
		}
		monmap, err := a.ceph.Run(ctx, client.Command{Prefix: "mon getmap"})
		if err != nil {
			return err
		}
		if err := a.setMonitorAside(ctx, d); err != nil {
			return err
		}
		if err := a.makeMonitorDir(ctx, d, monmap, options...); err != nil {
			return err
		}
		if err := a.Machine.Start(ctx, d); err != nil {
			return err
		}
		if err := a.guard.AwaitUp(ctx, d, joinTimeout); err != nil {
			return err
		}
		return a.syncConf(ctx, action)
	})
}

// makeMonitorDir builds a monitor's data elsewhere and then moves it, so a directory that exists is complete.
func (a *Agent) makeMonitorDir(ctx context.Context, d cephcluster.Daemon, monmap []byte, mapOptions ...string) error {
	m := a.Machine
	work := m.Lib("etcpve", "new-"+d.String())
	mapFile, data := filepath.Join(work, "monmap"), filepath.Join(work, "data")
	if err := errors.Join(os.RemoveAll(work), m.MakeDir(data), m.MakeDir(m.Lib(d.Type)), m.Save(mapFile, string(monmap))); err != nil {
		return err
	}
	if len(mapOptions) > 0 {
		if _, err := m.Exec(ctx, slices.Concat([]string{"monmaptool", "--clobber"}, mapOptions, []string{mapFile})...); err != nil {
			return err
		}
	}
	_, err := m.Exec(ctx, "ceph-mon", "--conf", m.Conf, "--mkfs", "--id", d.ID, "--mon-data", data, "--monmap", mapFile, "--keyring", a.Tree.Path(cephconf.MonKeyring), "--log-file", "")
	if err != nil {
		return err
	}
	if err := m.Own(data); err != nil {
		return err
	}
	return errors.Join(os.Rename(data, m.Dir(d)), os.RemoveAll(work))
}

// removeMonitor takes a monitor out of the map. Its node cleans up afterwards, or when it is back.
func (a *Agent) removeMonitor(ctx context.Context, action plan.Action) error {
	name := action.Daemon.ID
	return a.guard.Step(ctx, func(ctx context.Context, c *state.Cluster) error {
		if !c.MonMap.Has(name) {
			return nil
		}
		if n, listed := a.config().Node(c.NodeOfMonitor(name)); !listed || slices.Contains(n.Services, action.Daemon) {
			return errEdited
		}
		if err := a.guard.MayRemoveMonitor(ctx, c, name); err != nil {
			return err
		}
		if err := a.syncConf(ctx, action); err != nil { // clients must know the monitors that remain
			return err
		}
		// The answer can get lost with the monitor, so the map tells whether it has worked.
		_, failure := a.ceph.Run(ctx, client.Command{Prefix: "mon remove", Args: client.Args{"name": name}})
		if failure != nil && !state.IsTemporary(failure) {
			return failure
		}
		return state.Await(ctx, joinTimeout, func() error {
			monitors, err := client.Query[state.MonMap](ctx, a.ceph, "mon dump", nil)
			if err == nil && monitors.Has(name) {
				return state.Waitf("%s is still in the monitor map", action.Daemon)
			}
			return cmp.Or(err, a.syncConf(ctx, action))
		})
	})
}

// discardMonitor cleans up after a monitor that is not in the map. One that still runs may be about
// to join, and the quorum may then depend on it, so the map is read again after its stop.
func (a *Agent) discardMonitor(ctx context.Context, action plan.Action) error {
	d := action.Daemon
	a.attempts.forgetStart(d)
	if err := a.Machine.Stop(ctx, d, ""); err != nil {
		return err
	}
	monitors, err := client.Query[state.MonMap](ctx, a.ceph, "mon dump", nil)
	if err != nil {
		return err
	}
	if monitors.Has(d.ID) {
		return state.Waitf("%s has joined the cluster", d)
	}
	return a.setMonitorAside(ctx, d)
}

// setMonitorAside stops a monitor and moves its data away. The last copy of each monitor is kept.
func (a *Agent) setMonitorAside(ctx context.Context, d cephcluster.Daemon) error {
	m := a.Machine
	if _, err := os.Stat(m.Dir(d)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	a.attempts.forgetStart(d)
	aside := m.Lib("etcpve", "removed-"+d.String())
	if err := errors.Join(m.Retire(ctx, d), m.MakeDir(filepath.Dir(aside)), os.RemoveAll(aside)); err != nil {
		return err
	}
	return os.Rename(m.Dir(d), aside)
}

// monitorAddresses returns the addresses on which this node's monitor listens.
func (a *Agent) monitorAddresses(n cephcluster.Node) ([]netip.Addr, error) {
	own, err := daemon.OwnAddresses()
	if err != nil {
		return nil, err
	}
	own = slices.DeleteFunc(own, func(ip netip.Addr) bool { return !ip.IsGlobalUnicast() })
	members, err := view.Of(a.Tree).Members()
	if err != nil {
		return nil, err
	}
	conf, _ := a.Tree.ReadFile(cephconf.Path) // the plan has seen it
	return chooseAddresses(own, n.MonAddresses, schema.SplitList(cephconf.Parse(string(conf)).Get("global", "public_network")), members.Nodes[a.Node].IP)
}

// chooseAddresses picks from a node's own addresses: those that its section names, or else one in
// each public network, or else its cluster address, or else its only one.
func chooseAddresses(own []netip.Addr, named, networks []string, clusterIP string) (chosen []netip.Addr, err error) {
	if len(named) == 0 && len(networks) == 0 && clusterIP != "" {
		named = []string{clusterIP}
	}
	for _, text := range named {
		ip, _ := netip.ParseAddr(text)
		if !slices.Contains(own, ip) {
			return nil, fmt.Errorf("this node does not have the address %s", text)
		}
		chosen = append(chosen, ip)
	}
	if len(chosen) > 0 {
		return chosen, nil
	}
	if len(networks) == 0 && len(own) == 1 {
		return own, nil
	}
	for _, text := range networks {
		network, _ := netip.ParsePrefix(text)
		inside := slices.DeleteFunc(slices.Clone(own), func(ip netip.Addr) bool { return !network.Contains(ip) })
		if len(inside) > 1 {
			return nil, fmt.Errorf("this node has %d addresses in %s; choose one with mon-address", len(inside), text)
		}
		chosen = append(chosen, inside...)
	}
	switch {
	case len(networks) == 0:
		return nil, fmt.Errorf("this node has %d addresses; set the key network or mon-address", len(own))
	case len(chosen) == 0:
		return nil, fmt.Errorf("this node has no address in the public network %s", strings.Join(networks, ","))
	}
	return chosen, nil
}

func addressVector(addresses []netip.Addr) string {
	var entries []string
	for _, ip := range addresses {
		entries = append(entries, "v2:"+netip.AddrPortFrom(ip, 3300).String(), "v1:"+netip.AddrPortFrom(ip, 6789).String())
	}
	return "[" + strings.Join(entries, ",") + "]"
}
