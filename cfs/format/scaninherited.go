package format

import (
	"fmt"
	"strings"

	"etcpve/cfs/format/inherited"
)

// inheritedDefaults notes the guests whose parts keep an old default.
func (s *scanner) inheritedDefaults() {
	for i, l := range s.lines {
		e, _ := inherited.EntryIn(l)
		vmid, _ := e.Guest()
		if vmid == 0 {
			continue
		}
		name, line := fmt.Sprint(vmid), s.line(i+1, string(e.Kind))
		start := strings.Index(line.text, name+"/")
		s.refer(Guest, line.slice(start, start+len(name)), Remove, Optional, s.thisLine())
	}
}
