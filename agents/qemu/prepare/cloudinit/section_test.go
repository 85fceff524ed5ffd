package cloudinit

import (
	"fmt"
	"testing"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

func TestTheSectionTellsItsRecordFromTheLinesOfAUser(t *testing.T) {
	const main, header = "ciuser: bob\nipconfig0: ip=dhcp\nname: web\n", "[special:cloudinit]\n"
	noted := map[string]string{"ciuser": "ann", "name": "web"}
	for name, test := range map[string]struct {
		section string
		noted   map[string]string
		want    string // what is on the drive, and the user's keys
	}{
		"no section":       {"", noted, "map[ciuser:ann name:web] []"},
		"never started":    {"", nil, "map[] []"},
		"Proxmox VE":       {header + "added: ipconfig0\nciuser: ann\nargs: -S\n", nil, "map[ciuser:ann name:web] [args]"},
		"the last release": {header + "ciuser: ann\nname: web\nserial1: socket\n", nil, "map[ciuser:ann name:web] [serial1]"},
		"a waiting change": {header + "ciuser: ann\nipconfig0: ip=dhcp\n", noted, "map[ciuser:ann name:web] []"},
		"edited lines":     {header + "ciuser: eve\nnameserver: 192.0.2.1\n", noted, "map[ciuser:ann name:web] [ciuser nameserver]"},
	} {
		c, _ := guest.Parse(layout.QEMU, 100, main+test.section)
		if got := fmt.Sprint(OnDrive(c, test.noted), MisplacedKeys(c, test.noted)); got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}
