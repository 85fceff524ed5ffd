package format

import (
	"strings"
	"testing"
)

func TestHostFilesAreCheckedAtTheSave(t *testing.T) {
	const nic = "iface eth0 inet manual\n\n"
	for _, c := range []struct{ name, content, want string }{
		{"interfaces", nic + "auto vmbr0\niface vmbr0 inet static\n\taddress 192.0.2.1/24\n\tbridge-ports eth0 eth0.5\n\tfuture-option 1\n", ""},
		{"interfaces", "iface lan0\niface lan1\n\tmtu 9000\niface bond0\n\tbond-slaves lan0 lan1\niface vmbr0\n\tbridge-ports bond0\n\tmtu 9000\n", ""},
		{"interfaces", "iface eth0\n\tgateway 192.0.2.1\niface eth1\n\tgateway 192.0.2.2\n\tmetric 5\n", ""},
		{"interfaces", "# nothing\n", ""},
		{"interfaces", nic + "iface vmbr0\n\tbridge-ports eth0\niface vmbr1\n\tbridge_ports eth0\n", ":6: bridge_ports: vmbr1: eth0 is already used on interface 'vmbr0'"},
		{"interfaces", "iface vmbr0\n\tbridge-ports eno1\n", ":2: bridge-ports: vmbr0: eno1 has no stanza; add the line 'iface eno1 inet manual'"},
		{"interfaces", nic + "iface eth0.4095\n", ":3: vlan-id: eth0.4095: 4095 is not between 1 and 4094"},
		{"interfaces", nic + "iface vmbr0\n\tbridge-ports eth0.4095\n", ":4: bridge-ports: vmbr0: the VLAN ID of eth0.4095 is not between 1 and 4094"},
		{"interfaces", "iface vmbr0\n\tbridge-vids 2-4095\n", ":2: bridge-vids: vmbr0: '2-4095' is not a VLAN ID or a range between 1 and 4094"},
		{"interfaces", "iface eth1\n\tgateway 192.0.2.1\niface eth0\n\tgateway 192.0.2.2\n", ":4: gateway: eth0: a default gateway already exists on interface 'eth1'; remove one, or give it a metric"},
		{"interfaces", "iface eth0\n\tgateway 192.0.2.1\n\tgateway 192.0.2.2\n", ":3: gateway: eth0: line 2 already sets its default gateway"},
		{"interfaces", "iface eth0 inet static\n\taddress 192.0.2.256/24\n", ":2: address: eth0: '192.0.2.256/24' is not an IP address"},
		{"interfaces", "iface eth0 inet static\n\taddress fd00::1/64\n", ""},
		{"interfaces", "iface vx\n\tvxlan-id 1\n\tvxlan-local-tunnelip 192.0.2.1\n\tvxlan-remoteip 192.0.2.2\n", ""},
		{"interfaces", "iface eth0\n\tgateway 192.0.2.1\niface eth0:1\n\tgateway 192.0.2.1\n", ""},
		{"interfaces", nic + "iface vmbr0\n\tbridge-ports eth0\n\tmtu 9000\n", ""},
		{"interfaces", "iface vmbr1\n\tovs_type OVSBridge\n\tovs_ports vmbr1.60\niface vmbr1.60\n\tovs_type OVSIntPort\n", ""},
		{"interfaces", "iface eth0 inet static\n\tnetmask 255.0.255.0\n", ":2: netmask: eth0: '255.0.255.0' is neither a netmask nor a prefix length"},
		{"interfaces", "iface eth0 inet statik\n", ":1: iface: 'statik' is not a method; expected one of loopback, manual, static, dhcp, auto"},
		{"interfaces", "iface bridge_for_guests\n", ":1: iface: the name bridge_for_guests is longer than 15 characters"},
		{"interfaces", nic + "\tmtu 9000\n", ""},
		{"interfaces", nic + "auto eth0\n\tmtu 9000\n", ":4: mtu: this line is outside of a stanza; a line such as 'auto' or 'source' has ended that of eth0"},
		{"interfaces", "iface lan0\n\taddress 192.0.2.1/24\niface vmbr0\n\tbridge-ports lan0\n", ":2: address: lan0: an IP address on a port of the bridge vmbr0 is unreachable: assign it to vmbr0 instead"},
		{"interfaces", "iface vmbr0\n\tbridge-ports vmbr0.5\n", ":2: bridge-ports: vmbr0: vmbr0 is built on itself"},
		{"interfaces", "iface eth0\n\tbridge-access 5\niface vmbr0\n\tbridge-ports eth0\n", ":2: bridge-access: eth0: requires that the bridge vmbr0 is VLAN aware"},
		{"interfaces", "iface eth0\n\tbridge-learning off\n", ":2: bridge-learning: eth0: is only allowed on a port of a bridge"},
		{"interfaces", nic + "iface bond0\n\tbond-slaves eth0\n\tbond-mode 1\n\tbond-primary eth1\n", ":6: bond-primary: bond0: eth1 is not a member of the bond"},
		{"interfaces", nic + "iface office\n\tvlan-raw-device eth0\n", ":3: vlan-id: office: is required, because the name does not contain the VLAN ID"},
		{"interfaces", "iface eth0\n\tuplink-id 1\niface eth1\n\tuplink-id 1\n", ":4: uplink-id: eth1: 1 is already used by eth0"},
		{"hosts", "127.0.0.1 localhost # me\nfe80::1%eth0 router\n", ""},
		{"hosts", "\nn1 192.0.2.1\n", ":2: 'n1' is not an IP address"},
		{"resolv.conf", "; old\nsearch example.org\nnameserver 192.0.2.1\n", ""},
		{"resolv.conf", "nameserver dns.example.org\n", ":1: 'dns.example.org' is not an IP address"},
		{"timezone", "Etc/GMT+1\n", ""},
		{"timezone", "../../etc/shadow\n", ":1: expected a single line with the name of a time zone, such as Europe/Vienna"},
		{"nic-names", "nic0 3C:EC:EF:00:11:22 # onboard\n", ""},
		{"nic-names", "nic0 3C:EC:EF:00:11:22\nnic1 3c:ec:ef:00:11:22\n", ":2: 3c:ec:ef:00:11:22 already has the name nic0"},
		{"nic-names", "eth1 3c:ec:ef:00:11:22\n", ":1: the name eth1 is reserved for the kernel, guests or virtual interfaces"},
	} {
		for _, content := range []string{c.content, "\ufeff" + strings.ReplaceAll(c.content, "\n", "\r\n")} {
			path, got := "nodes/n1/"+c.name, ""
			refused, _ := Check(path, []byte(content))
			for _, e := range refused {
				got += strings.TrimPrefix(e.Error(), path)
			}
			if got != c.want {
				t.Errorf("%s %q:\ngot  %s\nwant %s", c.name, content, got, c.want)
			}
		}
	}
}
