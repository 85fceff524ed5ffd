package hostnet

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"etcpve/fixtures/await"
	"etcpve/fixtures/long"
)

const privateVariable = "HOSTNET_TEST_PRIVATE"

// TestTheFirstBridgeTakesTheLeaseOver runs in namespaces that hide what the DHCP client writes, and end its processes.
func TestTheFirstBridgeTakesTheLeaseOver(t *testing.T) {
	long.Test(t, "ifupdown")
	m := newMachine(t)
	if os.Getenv(privateVariable) == "" {
		self, err := os.Executable()
		m.must(err)
		inner := exec.Command("unshare", "--net", "--mount", "--uts", "--pid", "--kill-child", "--mount-proc", "sh", "-ec",
			`mount -t tmpfs run /run; mkdir /run/etc /run/work; mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/work etc /etc
			mount -t tmpfs leases /var/lib/dhcp; "$@"`, "sh", self, "-test.run=^"+t.Name()+"$")
		inner.Env = append(os.Environ(), privateVariable+"=1")
		if out, err := inner.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	const card = "allow-hotplug eth0\niface eth0 inet dhcp\n"
	m.write(m.machine("sbin/ifup"), "")
	m.write(m.machine("etc/network/interfaces.d/eth0"), card)
	m.write(m.LocalFile(), source)
	m.sh(`ip address flush eth0; ip netns add router; ip link set vethpeer netns router
		ip -n router link set vethpeer up; ip -n router address add 192.0.2.254/24 dev vethpeer
		ip netns exec router dnsmasq --conf-file=/dev/null --port=0 --no-ping --dhcp-range=192.0.2.10,192.0.2.200,1h --leasefile-ro --pid-file= --log-facility=/run/log >/dev/null 2>&1
		dhclient -4 -i -pf /run/dhclient.eth0.pid -lf /var/lib/dhcp/dhclient.eth0.leases eth0 >/dev/null 2>&1`)
	network := func() string {
		return m.sh(`{ ip -4 -o address show scope global | awk '{ print $2, $4 }'; ip route show default | cut -d' ' -f3-5; ps -o args= -C dhclient | awk '{ print $NF }'; } | xargs`)
	}
	await.Contains(t, "the network", network, "192.0.2.254 dev eth0 eth0")
	want := strings.ReplaceAll(network(), "eth0", "vmbr0")

	m.must(m.apply(source + "iface eth0 inet manual\nauto vmbr0\niface vmbr0 inet dhcp\n\tbridge-ports eth0\n"))
	await.Equal(t, "the network with the bridge", network, want)
	m.wantState(Applied)

	m.sh("kill $(cat /run/dhclient.vmbr0.pid); rm /run/dhclient.*.pid; ip link del vmbr0; ip link set eth0 down; rm -r " + m.LinksDir)
	m.must(m.Boot(t.Context()))
	await.Equal(t, "the network after a boot", network, want)
}
