package virtual

import (
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout"
)

// leftovers returns what deleted objects mean for a file although it does not name a missing one:
// entries of user.cfg whose names new objects have taken, and for a guest the missing names in its
// firewall rules.
func (c *Checked) leftovers(path string, content []byte) []text.Error {
	if g, ok := layout.GuestOf(path); ok {
		rules, exists := c.Tree.Lookup(layout.FirewallPath(g.VMID))
		if !exists {
			return nil
		}
		f, _ := c.findings(layout.FirewallPath(g.VMID), rules, true)
		return f.Blocking
	}
	if path != user.File {
		return nil
	}
	e, _ := c.Tree.Lookup(kept.AccessFile)
	records, err := kept.ParseRecords(e.Data)
	if err != nil {
		return []text.Error{{File: path, Message: "nobody can log in: " + err.Error()}}
	}
	warnings := records.Explain(string(content))
	return warnings[:min(len(warnings), mostWarnings)]
}
