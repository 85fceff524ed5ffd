package owned

import (
	"fmt"
	"strings"

	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/section"
	"etcpve/cfs/layout"
)

const replicationFile = "replication.cfg"

// keepDirections keeps the source and target of the jobs of each guest that has moved since the copy was made.
// That includes its jobs that still look right: they have exchanged their targets with the others.
func (t Tree) keepDirections(current, saved string) (string, []Kept) {
	var kept []Kept
	file, jobs := section.ParseDocument(saved, ""), section.ParseDocument(current, "").Sections
	hasMoved := map[uint32]bool{}
	for _, now := range jobs {
		if job, found := file.Section(now.ID); found && t.isDirectionOutdated(job, now) {
			hasMoved[guestOfJob(now.ID)] = true
		}
	}
	for _, now := range jobs {
		if _, found := file.Section(now.ID); !found || !hasMoved[guestOfJob(now.ID)] {
			continue
		}
		for _, e := range now.Entries {
			if p, isKnown := definitions.Replication.Property(now.Type, e.Key); isKnown && p.ProductOwned {
				_ = file.Set(now.ID, e.Key, e.Value) // the section exists, and the value was read from a line
			}
		}
		target, _ := now.Get("target")
		kept = append(kept, Kept{Text: fmt.Sprintf("job %s: the last save did not know that the guest has moved; the job still replicates to %s", now.ID, target)})
	}
	if kept == nil {
		return saved, nil
	}
	return file.String(), kept
}

// isDirectionOutdated reports whether a saved job contradicts the node of its guest, and the current job does not.
func (t Tree) isDirectionOutdated(saved, now section.Section) bool {
	g, found, _ := t.Locate(guestOfJob(now.ID)) // without its guest, a job stays as it is saved
	contradicts := func(job section.Section) bool {
		source, hasSource := job.Get("source")
		target, _ := job.Get("target")
		return target == g.Node || hasSource && source != g.Node
	}
	return found && contradicts(saved) && !contradicts(now)
}

// guestOfJob returns 0 for an invalid ID.
func guestOfJob(id string) uint32 {
	guest, _, _ := strings.Cut(id, "-")
	vmid, _ := layout.ParseVMID(guest)
	return vmid
}
