package differences

import (
	"slices"
	"strings"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/startcheck"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

// ofGuest returns the differences of a guest that the code of its start cannot see.
func ofGuest(g layout.Guest, content string) []text.Error {
	config, _ := guest.Parse(g.Kind, g.VMID, content) // the syntax check reports its problems
	if !strings.HasSuffix(config.Main.Get("hookscript"), ".pl") {
		return nil
	}
	return []text.Error{{File: g.Path(), Key: "hookscript", Message: "the start fails if the script uses the Perl modules of Proxmox VE (PVE::...); let it call qm or pvesh instead"}}
}

// Distribute adds the differences of each guest's file to the verdict on that guest, unless the verdict
// names the same key as an obstacle. It returns the differences of all other files.
func Distribute(all []text.Error, verdicts []startcheck.Verdict) (others []text.Error) {
	byFile := map[string]*startcheck.Verdict{}
	for i, v := range verdicts {
		byFile[v.Guest.Path()] = &verdicts[i]
	}
	for _, e := range all {
		v := byFile[e.File]
		if v == nil {
			others = append(others, e)
			continue
		}
		if !slices.ContainsFunc(v.Obstacles, func(obstacle string) bool { return strings.HasPrefix(obstacle, e.Key+": ") }) {
			v.Differences = append(v.Differences, inGuestFile(e))
		}
	}
	return others
}

// inGuestFile returns a difference without the name of its file, and with its line if it has no key.
func inGuestFile(e text.Error) string {
	if e.Key == "" {
		return e.Error()
	}
	return (&text.Error{Key: e.Key, Message: e.Message}).Error()
}
