package drives

import (
	"maps"
	"slices"
	"strings"

	"etcpve/agents/kit/guests/replica"
)

// MarkSuperseded marks those disks of a guest's old node whose writes were mirrored to a copy in sync.
// The state of a TPM is only copied by runs.
func MarkSuperseded(old map[string]replica.Disk, inSync replica.Copy) {
	for key, d := range old {
		copied := inSync.Disks[key]
		isOmitted := slices.ContainsFunc(inSync.Omitted, func(text string) bool { return strings.Contains(text, d.Volume) })
		d.Superseded = copied.Source == d.Volume && copied.SourceFault == "" && !isOmitted && !strings.HasPrefix(key, "tpmstate")
		old[key] = d
	}
}

// ReuseSuperseded turns the superseded volumes of a node's diverged copy into the beginning of its next
// copy, unless older states depend on them.
func ReuseSuperseded(r *replica.Record, node string, c *replica.Copy) {
	if len(r.Pinned)+len(c.Older) > 0 {
		return
	}
	maps.DeleteFunc(c.Disks, func(key string, d replica.Disk) bool {
		if d.Superseded {
			c.Unfinished[key] = d.Volume
			r.Kept[node] = slices.DeleteFunc(r.Kept[node], func(kept string) bool { return kept == d.Volume })
		}
		return d.Superseded
	})
}
