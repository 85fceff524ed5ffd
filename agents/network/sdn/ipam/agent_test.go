package ipam_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/reconcile"
	"etcpve/agents/network/sdn/apply"
	"etcpve/agents/network/sdn/ipam"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/await"
	"etcpve/plugins/dns/powerdns"
	"etcpve/plugins/ipam/netbox"
	"etcpve/plugins/ipam/phpipam"
)

// A cluster is a directory with two nodes.
type cluster struct {
	*testing.T
	ipam.Registry
}

// newCluster makes no mount, which would refuse the invalid files of the recorded cases.
func newCluster(t *testing.T, files map[string]string) *cluster {
	tree := pvefs.At(t.TempDir())
	c := &cluster{t, ipam.Registry{Tree: tree, Plugins: ipam.Plugins{
		IPAMs: map[string]func(sdn.Server) ipam.Backend{
			"netbox":  func(s sdn.Server) ipam.Backend { return netbox.New(tree, s) },
			"phpipam": func(s sdn.Server) ipam.Backend { return phpipam.New(tree, s) },
		},
		DNS: map[string]func(sdn.Server) ipam.NameServer{"powerdns": func(s sdn.Server) ipam.NameServer { return powerdns.New(tree, s) }},
	}}}
	for _, dir := range []string{"nodes/n1/lxc", "nodes/n2/lxc", "nodes/n1/qemu-server", "sdn", ".status/sdn", holding.Dir} {
		c.must(os.MkdirAll(tree.Path(dir), 0o755))
	}
	for path, content := range files {
		c.put(path, content)
	}
	return c
}

func (c *cluster) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *cluster) put(path, content string) {
	c.Helper()
	c.must(c.Tree.Save(path, []byte(content)))
}

func (c *cluster) remove(path string) { c.must(os.Remove(c.Tree.Path(path))) }

func (c *cluster) apply() {
	c.Helper()
	_, err := apply.Commit(c.Tree)
	c.must(err)
}

func (c *cluster) runAgent(node string) {
	log := slog.New(slog.DiscardHandler)
	a := ipam.NewAgent(ipam.Options{Registry: c.Registry, Name: "test", Node: node, Log: log, Grace: 50 * time.Millisecond, Companion: apply.NewLoop("test", c.Tree, node, log)})
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- a.Run(ctx) }()
	c.Cleanup(func() {
		cancel()
		c.must(<-ended)
	})
}

// await waits until a function returns the wanted text.
func (c *cluster) await(get func() string, want string) {
	c.Helper()
	state := func() string { return fmt.Sprintf("got: %s\nstatus: %s", get(), c.status()) }
	await.Poller{State: state}.True(c, want, func() bool { return get() == want })
}

// addresses lists the stored addresses as IP=OWNER.
func (c *cluster) addresses() string {
	stored, err := c.Read()
	c.must(err)
	var all []string
	for _, a := range stored.All() {
		owner := fmt.Sprint(a.VMID, "/", a.Hostname)
		if a.Gateway {
			owner = "gateway"
		}
		all = append(all, a.IP.String()+"="+owner)
	}
	return strings.Join(all, " ")
}

func (c *cluster) status() string {
	d := reconcile.Read(c.Tree, sdn.AddressesFile)
	return fmt.Sprint(d.State, d.Pending, d.Errors)
}

func (c *cluster) awaitStatus(part string) {
	c.Helper()
	c.await(func() string { return fmt.Sprint(strings.Contains(c.status(), part)) }, "true")
}

func container(name string, mac int, more string) string {
	return fmt.Sprintf("hostname: %s\nnet0: name=eth0,bridge=v1,hwaddr=BC:24:11:00:00:%02X%s\n", name, mac, more)
}

func network(zoneOptions string) map[string]string {
	return map[string]string{
		sdn.ZonesFile: "simple: z1\n\tdhcp dnsmasq\n" + zoneOptions, sdn.VNetsFile: "vnet: v1\n\tzone z1\n",
		sdn.SubnetsFile: "subnet: z1-10.0.0.0-24\n\tvnet v1\n\tgateway 10.0.0.1\n",
	}
}

func TestAddressesFollowTheGuests(t *testing.T) {
	t.Parallel()
	c := newCluster(t, network(""))
	c.put("nodes/n1/lxc/100.conf", container("web", 1, ""))
	c.runAgent("n1")
	c.awaitStatus("pending[{guest 100 net0 subnet 10.0.0.0/24 is not applied yet}] []")
	c.await(c.addresses, "10.0.0.1=gateway")

	// The guests are there before the apply, so that one plan has the static address and both dynamic ones.
	c.put("nodes/n1/qemu-server/101.conf", "net0: virtio=BC:24:11:00:00:02,bridge=v1\nipconfig0: ip=10.0.0.3/24\n")
	c.put("nodes/n1/lxc/102.conf", container("db", 3, ""))
	c.put("datacenter.cfg", "sdn-apply: auto\n")
	c.await(c.addresses, "10.0.0.1=gateway 10.0.0.2=100/web 10.0.0.3=101/vm101 10.0.0.4=102/db")

	c.put("nodes/n1/lxc/103.conf", container("copy", 1, ""))
	c.awaitStatus("guest 103 net0: guest 100 has the same MAC address")
	c.put("nodes/n1/lxc/103.conf", container("copy", 9, ",ip=10.0.0.4/24"))
	c.awaitStatus("guest 103 net0: its static address 10.0.0.4 is already the address of guest 102")
	c.remove("nodes/n1/lxc/103.conf")

	// A migration, another VMID and name, and a wider subnet all keep the address.
	c.must(os.Rename(c.Tree.Path("nodes/n1/lxc/100.conf"), c.Tree.Path("nodes/n2/lxc/100.conf")))
	c.put("nodes/n1/lxc/104.conf", container("sql", 3, ""))
	c.remove("nodes/n1/lxc/102.conf")
	c.put(holding.Path(101), string(holding.Record{Node: "n1", State: holding.Running}.Format(nil)))
	c.remove("nodes/n1/qemu-server/101.conf")
	c.await(c.addresses, "10.0.0.1=gateway 10.0.0.2=100/web 10.0.0.3=101/vm101 10.0.0.4=104/sql")
	c.awaitStatus("kept for guest 101: it still runs without its file")
	c.remove(holding.Path(101))
	c.runAgent("n2")
	c.put(sdn.SubnetsFile, "subnet: z1-10.0.0.0-23\n\tvnet v1\n\tgateway 10.0.1.1\n")
	c.await(c.addresses, "10.0.0.2=100/web 10.0.0.4=104/sql 10.0.1.1=gateway")
	c.await(func() string { stored, _ := c.Read(); return fmt.Sprint(len(stored.Subnets())) }, "1")

	c.put("nodes/n2/lxc/100.conf", "hostname: web\n")
	c.put("nodes/n1/lxc/104.conf", "template: 1\n"+container("sql", 3, ""))
	c.await(c.addresses, "10.0.1.1=gateway")
}

func TestNodesNeverAssignOneAddressTwice(t *testing.T) {
	t.Parallel()
	c := newCluster(t, network(""))
	c.apply()
	const guests = 40
	for i := range guests {
		c.put(fmt.Sprintf("nodes/n%d/lxc/%d.conf", 1+i%2, 100+i), container("c", i, ""))
	}
	c.runAgent("n1")
	c.runAgent("n2")
	c.await(func() string {
		stored, _ := c.Read()
		var owners []uint32
		for _, a := range stored.All() {
			owners = append(owners, a.VMID)
		}
		return fmt.Sprint(len(owners), len(slices.Compact(slices.Sorted(slices.Values(owners)))))
	}, fmt.Sprint(guests+1, guests+1))
}

// The file is as Proxmox VE writes it, and must stay as it is.
func TestAddressesOfProxmoxVEAreKept(t *testing.T) {
	t.Parallel()
	const state = `{"zones":{"z1":{"subnets":{"10.0.0.0/24":{"ips":{"10.0.0.1":{"gateway":1},"10.0.0.77":{"vmid":100,"mac":"BC:24:11:00:00:01","hostname":"web"},"10.0.0.9":{"mac":"bc:24:11:00:00:02"}}}}}}}`
	c := newCluster(t, network("\tipam pve\n"))
	c.put(sdn.RunningFile, `{"zones":{"ids":{"z1":{"type":"simple","dhcp":"dnsmasq","ipam":"pve"}}},"vnets":{"ids":{"v1":{"zone":"z1","type":"vnet"}}},`+
		`"subnets":{"ids":{"z1-10.0.0.0-24":{"type":"subnet","vnet":"v1","gateway":"10.0.0.1"}}},"controllers":{"ids":{}},"version":12}`)
	c.put(sdn.AddressesFile, state)
	c.put("nodes/n1/lxc/100.conf", container("web", 1, ""))
	c.put("nodes/n1/lxc/101.conf", container("db", 2, ""))
	c.runAgent("n1")
	c.await(c.status, "applied[] []")
	if got, _ := os.ReadFile(c.Tree.Path(sdn.AddressesFile)); string(got) != state {
		t.Errorf("got %s, want the file unchanged", got)
	}
}

func TestTheAddressOfARunningGuestGoesToNoOther(t *testing.T) {
	t.Parallel()
	c := newCluster(t, network(""))
	c.apply()
	c.put("nodes/n1/lxc/100.conf", container("web", 1, ""))
	c.put(holding.Path(100), string(holding.Record{Node: "n1", State: holding.Running}.Format(nil)))
	c.runAgent("n1")
	c.await(c.addresses, "10.0.0.1=gateway 10.0.0.2=100/web")
	zones, err := ipam.ReadZones(view.Of(c.Tree))
	c.must(err)
	move := func(from, to string) {
		stored, err := c.Read()
		c.must(err)
		old, _ := stored.Find("z1", netip.MustParsePrefix("10.0.0.0/24"), netip.MustParseAddr(from))
		next := old
		next.IP = netip.MustParseAddr(to)
		c.must(c.Replace(t.Context(), zones.Zone("z1"), ipam.Replacement{Old: old, New: next}))
	}
	move("10.0.0.2", "10.0.0.99")
	c.put("nodes/n1/lxc/101.conf", container("db", 2, ""))
	c.await(c.addresses, "10.0.0.1=gateway 10.0.0.2=100/ 10.0.0.3=101/db 10.0.0.99=100/web")
	move("10.0.0.99", "10.0.0.2")
	c.await(c.addresses, "10.0.0.1=gateway 10.0.0.2=100/web 10.0.0.3=101/db 10.0.0.99=100/")

	// A reservation replaces the assigned address in the same way.
	c.must(c.Add(t.Context(), zones.Zone("z1"), sdn.Address{IP: netip.MustParseAddr("10.0.0.50"), MAC: "BC:24:11:00:00:01"}))
	c.await(c.addresses, "10.0.0.1=gateway 10.0.0.2=100/ 10.0.0.3=101/db 10.0.0.50=0/ 10.0.0.99=100/")
	c.remove(holding.Path(100))
	c.remove("nodes/n1/lxc/101.conf")
	c.await(c.addresses, "10.0.0.1=gateway 10.0.0.50=0/")
}

func TestNoGuestGetsTheTargetOfAPortForwardByChance(t *testing.T) {
	t.Parallel()
	c := newCluster(t, network(""))
	c.put(sdn.SubnetsFile, network("")[sdn.SubnetsFile]+"\tport-forward port=8080,address=10.0.0.2,to-port=80\n")
	c.apply()
	c.put("nodes/n1/lxc/100.conf", container("web", 1, ""))
	c.runAgent("n1")
	c.await(c.addresses, "10.0.0.1=gateway 10.0.0.3=100/web")
}

func TestNoGuestGetsTheAnycastAddressOfTheRouters(t *testing.T) {
	t.Parallel()
	c := newCluster(t, network(""))
	c.put(sdn.SubnetsFile, "subnet: z1-fd00:10::-64\n\tvnet v1\n\tgateway fd00:10::1\n")
	c.apply()
	c.put("nodes/n1/lxc/100.conf", container("web", 1, ""))
	c.runAgent("n1")
	c.await(c.addresses, "fd00:10::1=gateway fd00:10::2=100/web")
}
