package guest

import (
	"bytes"
	"fmt"

	"etcpve/cfs/layout"
)

// Labels returns what lists of guests show of a configuration, a line of key and value each.
func Labels(g layout.Guest, config []byte) (lines []string) {
	if id := IdentityIn(string(config)); id.UID != "" {
		lines = append(lines, "uid "+id.UID, fmt.Sprint("rtime ", id.Registered))
	}
	keys := []string{"lock", "tags"}
	if lower := bytes.ToLower(config); !bytes.Contains(lower, []byte(keys[0])) && !bytes.Contains(lower, []byte(keys[1])) {
		return lines // as most have neither
	}
	c, _ := Parse(g.Kind, g.VMID, string(config))
	for _, key := range keys {
		if value := c.Main.Get(key); value != "" {
			lines = append(lines, key+" "+value)
		}
	}
	return lines
}
