package interfaces

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

const file = `auto lo eth1
iface lo inet loopback

mapping eth0
	script /bin/which
	map home

iface eth1 inet static
	address 192.0.2.5
	netmask 255.255.255.128
	address 192.0.2.6/25
	post-up ip route add 198.51.100.0/24 \
		via 192.0.2.1
	wake-on-lan g

auto vmbr0
iface vmbr0 inet manual
	bridge_ports eth2
	bridge_ports eth3
	bridge_vlan_aware on
`

// TestAsPeopleSaveIt: line ends, marks and blanks say nothing.
func TestAsPeopleSaveIt(t *testing.T) {
	if _, err := Parse(file, nil).Encode(); err == nil {
		t.Error("ports that are nowhere are taken")
	}
	links := map[string]Link{"eth2": {Hardware: true}, "eth3": {Hardware: true}}
	want, err := Parse(file, links).Encode()
	if err != nil {
		t.Fatal(err)
	}
	for _, kept := range []string{"mapping eth0\n\tscript /bin/which\n\tmap home\n", "\taddress 192.0.2.5/25\n", "\taddress 192.0.2.6/25\n", "\tpost-up ip route add 198.51.100.0/24 via 192.0.2.1\n",
		"\twake-on-lan g\n", "\tbridge-ports eth2 eth3\n", "\tbridge-vlan-aware yes\n"} {
		if !strings.Contains(want, kept) {
			t.Errorf("%q is missing in\n%s", kept, want)
		}
	}
	for name, text := range map[string]string{"again": want, "CRLF": strings.ReplaceAll(file, "\n", "\r\n"), "mark": "\ufeff" + file, "no end": strings.TrimSuffix(file, "\n"),
		"blanks": strings.ReplaceAll(file, "\t", "    "), "trailing blanks": strings.ReplaceAll(file, "\n", "  \n")} {
		if got, err := Parse(text, links).Encode(); err != nil || got != want {
			t.Errorf("%s: %v\n%s", name, err, got)
		}
	}
}

// TestWhatCannotBe is refused before anything is written.
func TestWhatCannotBe(t *testing.T) {
	for text, want := range map[string]string{
		"iface vmbr0\n bridge-ports eth9":                                              "vmbr0: bridge_ports: eth9 is not an interface of this node",
		"iface eth0\niface vmbr0\n bridge-ports eth0\niface vmbr1\n bridge-ports eth0": "vmbr1: bridge_ports: eth0 is already used on interface 'vmbr0'",
		"iface eth0\n address 192.0.2.1/24\niface vmbr0\n bridge-ports eth0":           "eth0: address: an IP address on a port of the bridge vmbr0 is unreachable: assign it to vmbr0 instead",
		"iface eth0\niface vmbr0\n bridge-ports eth0\n mtu 9000":                       "vmbr0: mtu: 9000 exceeds the MTU 1500 of its port eth0",
		"iface eth0\niface eth0.5000":                                                  "eth0.5000: vlan-id: 5000 is not between 1 and 4094",
		"iface eth9.5":                                                                 "eth9.5: vlan-raw-device: 'eth9' is not an interface of this node",
		"iface vx1\n vxlan-id 1\niface vx2\n vxlan-id 1":                               "vx2: vxlan-id: 1 is already used by vx1",
		"iface eth0\niface vmbr0\niface bond0\n bond-slaves vmbr0":                     "bond0: slaves: vmbr0 is of type bridge, but only physical network cards can be members of a bond",
	} {
		_, err := Parse(text, nil).Encode()
		if _, ok := errors.AsType[*Error](err); !ok || err.Error() != want {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

func TestAValueCannotSwallowTheNextLine(t *testing.T) {
	for key, want := range map[string]string{"link-type": "link-type: the value must not end in a backslash", "comments": "<nil>"} {
		f := Parse("iface eth0\niface bond0\n bond-slaves eth0\n bond-mode active-backup\n mtu 1400\n", nil)
		f.Interfaces["bond0"].Set[key] = `eth0\`
		if text, err := f.Patch(); fmt.Sprint(err) != want {
			t.Errorf("%s: got the error %v, want %s, for\n%s", key, err, want, text)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(`iface t u \ 1`)
	f.Add("iface eth0\f#")
	f.Add(`source a\\`)
	f.Add(file)
	f.Add("-tcp")
	f.Add("iface eth0 inet manual\n\tpost-up true \\\n\t")
	f.Add("iface eth0 inet static\n address \x00")
	f.Add("iface bond0 inet manual\n ovs_type OVSBond\n ovs_options tag=1 lacp=active bond_mode=balance-tcp\nallow-x y")
	f.Fuzz(func(t *testing.T, text string) {
		f := Parse(text, nil)
		if same, err := f.Patch(); strings.TrimSpace(text) != "" && !strings.Contains(text, "\ufeff") && (err != nil || same != text) {
			t.Errorf("a patch without changes returned %q, %v", same, err)
		}
		first, err := f.Encode()
		// Proxmox VE's form has one stanza for each family.
		if err != nil || slices.ContainsFunc(f.Stanzas, func(s *Stanza) bool {
			return len(f.Interfaces[s.Name].Stanzas) > 1 || s.has(Option.IsAddressing) && s.Family != IPv4
		}) {
			return
		}
		if again, err := Parse(first, nil).Encode(); err != nil || again != first {
			t.Errorf("%v\n%s\nthen\n%s", err, first, again)
		}
	})
}
