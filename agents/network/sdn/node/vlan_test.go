package node

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"etcpve/fixtures/debiankernel"
	"etcpve/fixtures/long"
)

const (
	vlanConfig = `{"version":1,
"zones":{"ids":{"flat":{"type":"vlan","bridge":"vmbr0"},"stacked":{"type":"qinq","bridge":"vmbr0","tag":"300"}}},
"vnets":{"ids":{"red":{"type":"vnet","zone":"flat","tag":"100"},"inner":{"type":"vnet","zone":"stacked","tag":"100"}}}}`

	// vlanMachines makes two nodes on a switch, of which n1 has a VLAN-aware bridge. The switch has
	// an address in each VNet's VLAN, which shows the tags on the wire.
	vlanMachines = `ip link add switch up type bridge
ip link add flat up link switch type vlan id 100; ip address add 10.0.1.254/24 dev flat
ip link add outer up link switch type vlan id 300; ip link add stacked up link outer type vlan id 100; ip address add 10.0.2.254/24 dev stacked
sysctl -qw net.ipv4.conf.all.arp_ignore=1
for n in 1 2; do
	ip netns add n$n; ip link add port$n up master switch type veth peer name eth0 netns n$n
	printf '%s\n' "link add vmbr0 up type bridge vlan_filtering $((2 - n))" 'link set eth0 up master vmbr0' | ip -n n$n -batch -
done
bridge -n n1 vlan add dev eth0 vid 2-4094`
)

func TestVLANAndQinQZonesTagTheirFrames(t *testing.T) {
	if name := os.Getenv("SDN_TEST_NODE"); name != "" {
		runAgent(t, name)
	}
	long.Test(t, "sdn", "EMULATED")
	if !debiankernel.Enter(t, "EMULATED", long.Variable) {
		return
	}
	shell(t, vlanMachines)
	vnets := []string{"red", "inner"}
	for node := 1; node <= 2; node++ {
		startAgent(t, fmt.Sprint("n", node), vlanConfig, "")
		for i, vnet := range vnets {
			waitFor(t, fmt.Sprintf("ip -n n%d link show %s", node, vnet), ",UP")
			shell(t, fmt.Sprintf(`ip netns add %[1]s%[2]d; ip -n n%[2]d link add veth10%[3]di0 up master %[1]s type veth peer name eth0 netns %[1]s%[2]d
				printf '%%s\n' 'link set eth0 up' 'address add 10.0.%[3]d.%[2]d/16 dev eth0' | ip -n %[1]s%[2]d -batch -`, vnet, node, i+1))
		}
	}
	const ping, answered = "ip netns exec %s busybox ping -c1 -W2 10.0.%d.%d", "1 packets received"
	for i, vnet := range vnets {
		waitFor(t, fmt.Sprintf(ping, vnet+"1", i+1, 2), answered)
		waitFor(t, fmt.Sprintf(ping, vnet+"1", i+1, 254), answered)
		waitFor(t, fmt.Sprintf(ping, vnet+"2", i+1, 254), answered)
	}
	for _, stranger := range []string{fmt.Sprintf(ping, "red1", 2, 2), fmt.Sprintf(ping, "inner2", 1, 1)} {
		if out := shell(t, stranger+" || true"); strings.Contains(out, answered) {
			t.Errorf("%s reaches another VNet:\n%s", stranger, out)
		}
	}
}
