package bridgeport

import (
	"net"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/kit/host/hosttest"
	"etcpve/agents/network/bridgeport/porttest"
)

// answering is a node whose Open vSwitch answers as a transcript says, in which the
// options that are in each of its commands are left out.
func answering(t *testing.T, transcript string) Bridges {
	t.Helper()
	socket := filepath.Join(porttest.SocketDir(t), "db.sock")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	transcript = strings.ReplaceAll(transcript, "$ ovs-vsctl ", "$ ovs-vsctl --db=unix:"+socket+" --timeout=20 ")
	return Bridges{Runner: hosttest.New(t, transcript), OVS: socket}
}

const (
	exists = `
$ ovs-vsctl br-exists switch1
`
	unknown = `
$ ovs-vsctl --if-exists get Port tap100i0 name -- --if-exists get Port fwln100o0 name
`
)

// TestOpenVSwitchIsTold has links that stand in for those of a switch: its bridge
// and, because nobody makes it, the port for the firewall.
func TestOpenVSwitchIsTold(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	for _, link := range []string{"switch1", "tap100i0", "fwln100o0"} {
		sh(t, "ip", "tuntap", "add", link, "mode", "tap")
	}
	sh(t, "ip", "link", "set", "switch1", "mtu", "9000")
	plugged := func(options string) string {
		return exists + unknown +
			"$ ovs-vsctl add-port switch1 tap100i0" + options + " -- set Interface tap100i0 mtu_request=9000\n" +
			"$ ovs-vsctl get Interface tap100i0 error\n> []\n"
	}
	for _, c := range []struct {
		name       string
		tap        Port
		transcript string
		fails      string
	}{
		{"plain", Port{}, plugged(""), ""},
		{"tag", Port{Tag: 20}, plugged(" tag=20"), ""},
		{"trunks", Port{Trunks: "30;40-50"}, plugged(" trunks=30,40-50"), ""},
		{"tag and trunks", Port{Tag: 20, Trunks: "30;40"}, plugged(" tag=20 trunks=30,40 vlan_mode=native-untagged"), ""},
		{"firewall", Port{Tag: 20, Firewall: true}, exists + unknown + `
$ ovs-vsctl add-port switch1 fwln100o0 tag=20 -- set Interface fwln100o0 mtu_request=9000 type=internal
$ ovs-vsctl get Interface fwln100o0 error
> []`, ""},
		{"a tap that cannot be opened", Port{}, strings.Replace(plugged(""), "[]", `"could not open network device tap100i0 (No such device)"`, 1),
			"bridge 'switch1': add port tap100i0: could not open network device tap100i0 (No such device)"},
		{"no bridge", Port{}, "$ ovs-vsctl br-exists switch1\n= 2", "'switch1' is neither a Linux bridge nor an Open vSwitch bridge"},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.tap.Name, c.tap.Bridge = "tap100i0", "switch1"
			err := answering(t, c.transcript).Plug(t.Context(), c.tap)
			if c.fails == "" && err != nil || c.fails != "" && (err == nil || err.Error() != c.fails) {
				t.Errorf("%v, want %q", err, c.fails)
			}
		})
	}
}

func TestOpenVSwitchForgetsATapThatGoes(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	const there = `
$ ovs-vsctl --if-exists get Port tap100i0 name -- --if-exists get Port fwln100o0 name
> fwln100o0
$ ovs-vsctl --if-exists del-port tap100i0 -- --if-exists del-port fwln100o0
`
	sh(t, "ip", "link", "add", "fwbr100i0", "type", "bridge")
	if err := answering(t, there).Unplug(t.Context(), "tap100i0"); err != nil {
		t.Error(err)
	}
	sh(t, "ip", "tuntap", "add", "tap100i0", "mode", "tap")
	plug(t, answering(t, there), Port{Name: "tap100i0", Bridge: "vmbr0"})
	if got := links(t); got != "tap100i0<vmbr0 1500" {
		t.Errorf("once it has gone from the switch to the kernel: %s", got)
	}
	b := answering(t, "")
	b.OVS += ".gone"
	if err := b.Unplug(t.Context(), "tap100i0"); err != nil {
		t.Error(err)
	}
	err := b.Plug(t.Context(), Port{Name: "tap100i0", Bridge: "lo"})
	if err == nil || err.Error() != "'lo' is not a Linux bridge, and Open vSwitch is not responding" {
		t.Error(err)
	}
}
