package interfaces

import (
	"strings"
	"testing"
)

func TestOnlyRootChangesCommands(t *testing.T) {
	const before = "source /etc/network/interfaces.d/*\n\niface vmbr1\n\tup one\n\niface vmbr0 inet manual\n\tup two\n"
	for after, allowed := range map[string]bool{
		before + "\tmtu 1400\n\tbridge-vids 2-9\n# note $HOME\n\nauto vmbr2\niface vmbr2 inet dhcp\n": true,
		strings.Replace(before, "iface vmbr1\n\tup one\n", "", 1):                                     true,
		"": true,

		strings.Replace(before, "\tup one\n", "", 1): false,
		strings.Replace(before, "one", "three", 1):   false,
		strings.Replace(before, "vmbr1", "vmbr2", 1): false,
		strings.Replace(before, ".d/", ".e/", 1):     false,
		"source /tmp/x\n":                            false,
		before + "\tpost_up id\n":                    false,
		before + "\n\tup id\n":                       false,
		before + "\tu\\\np id\n":                     false,
		before + "\tovs_extra set x\n":               false,
		before + "\tovs_options a=$(id)\n":           false,
		before + "#${1}\n":                           false,
		before + "mapping eth0\n\tscript /tmp/x\n":   false,
		before + "iface ppp0 inet ppp\n":             false,
	} {
		if err := CheckUnprivileged("interfaces", before, after); (err == nil) != allowed {
			t.Errorf("%q: got %v, want allowed = %v", after, err, allowed)
		}
	}
}

func TestRenameChangesOnlyNames(t *testing.T) {
	const file = "auto X X.5 eno10\r\niface X inet manual\r\n# eno1\r\n\tup ethtool eno1\r\niface vmbr0\r\n\tbridge_ports eno10 \\\r\n X.7"
	got := Rename(strings.ReplaceAll(file, "X", "eno1"), map[string]string{"eno1": "nic0"})
	if want := strings.ReplaceAll(file, "X", "nic0"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestKeepLayout(t *testing.T) {
	text := strings.ReplaceAll(header+"auto lo\niface lo inet loopback\n\n# The uplink\n#\n# rack 4\niface eth0 inet manual\n#inner\n\n# the end\n", "\n", "\r\n")
	f := Parse(text, nil)
	f.KeepLayout = true
	if got, err := f.Encode(); err != nil || got != text {
		t.Errorf("got %q, %v; want %q", got, err, text)
	}
}
