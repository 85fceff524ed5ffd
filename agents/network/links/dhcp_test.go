package links

import (
	"os/exec"
	"strings"
	"testing"
)

func TestTheLeaseMovesWithTheAddress(t *testing.T) {
	for _, program := range []string{"dhclient", "dnsmasq"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	m := enter(t)
	if m == nil {
		return
	}
	m.neighbour("router", "eth0", "10.0.0.254/24", "192.0.2.1/32")
	m.sh(`ip netns exec router dnsmasq --conf-file=/dev/null --port=0 --no-ping --dhcp-range=10.0.0.10,10.0.0.200,1h --dhcp-authoritative \
		--dhcp-leasefile=/run/leases --pid-file=/run/dnsmasq --log-facility=/run/dnsmasq.log >/dev/null 2>&1
		ip link set eth0 up; dhclient -4 -i -pf /run/dhclient.eth0.pid -lf /var/lib/dhcp/dhclient.eth0.leases eth0 >/dev/null 2>&1`) // as ifupdown does
	m.eventually("dhclient runs", func() bool { return m.sh("cat /run/dhclient.eth0.pid || true") != "" })
	lease := m.sh("cut -d' ' -f3 /run/leases")
	connection := m.connect("router", "192.0.2.1", lease)
	check := func(link, clients string) {
		t.Helper()
		connection()
		m.equal("the addresses", m.sh("ip -o -4 address show scope global | awk '{ print $2, $4 }'"), link+" "+lease+"/24")
		m.equal("the clients", m.sh(`for p in /proc/[0-9]*; do cat $p/cmdline 2>/dev/null | tr '\0' ' '; echo; done | awk '$1 == "dhclient" { print $NF }' | sort -u`), clients)
		m.equal("the server's leases", m.sh("cut -d' ' -f3 /run/leases"), lease)
	}
	const onNIC, onBridge = "eth0 inet dhcp:", "vmbr0 inet dhcp: bridge-ports eth0"
	m.equal("the steps for the file as it is", steps(m.set(onNIC)), "")

	restore := m.snapshot(onBridge)
	m.set(onBridge)
	m.eventually("the server confirms the lease", func() bool { return strings.Count(m.sh("cat /run/dnsmasq.log"), "DHCPACK") >= 2 })
	check("vmbr0", "vmbr0")
	restore()
	check("eth0", "eth0")

	m.set("vmbr0 inet static: bridge-ports eth0; gateway 10.0.0.254; address " + lease + "/24")
	check("vmbr0", "")
	m.set(onNIC)
	check("eth0", "eth0")
	m.set("eth0 inet static: gateway 10.0.0.254; address " + lease + "/24")
	check("eth0", "")
	m.equal("the lifetime", m.sh("ip -4 address show eth0 | grep -o 'valid_lft [a-z0-9]*'"), "valid_lft forever")

	t.Setenv("PATH", t.TempDir())
	m.equal("without a client", m.try(onNIC).Err(), "eth0: no DHCP client is installed: apt install isc-dhcp-client")
}
