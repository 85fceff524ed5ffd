package unsafedefault

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"etcpve/cfs/format/copyage"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/rules/attachment"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
)

var haOldCopies = Default{
	Kind: inherited.HAOldCopy, Find: findHAOldCopies,
	Summary: "HA would recover guests from replicated copies of any age, although their jobs are disabled or have failed for over a day",
}

const replicationFile = "replication.cfg"

// findHAOldCopies returns the copies that only the old default lets HA use, now or within a day. A job that
// works is not among them, so it gets the safe default at once.
func findHAOldCopies(v *view.View) (places []Place, err error) {
	guests, e1 := haGuests(v)
	content, e2 := v.Text(replicationFile)
	if err := cmp.Or(e1, e2); err != nil {
		return nil, err
	}
	jobs := section.ParseDocument(content, "")
	if len(jobs.Sections) == 0 {
		return nil, nil
	}
	for _, g := range guests {
		copies, err := readCopies(v, g.VMID)
		if err != nil {
			return nil, err
		}
		for _, node := range slices.Sorted(maps.Keys(copies)) {
			c := copies[node]
			job, hasJob := jobs.Section(c.Job)
			if !hasJob || !c.needsOldDefault(job) {
				continue
			}
			remedy := "pvesr schedule-now " + job.ID
			if job.IsTrue("disable") {
				remedy = "pvesr enable " + job.ID
			}
			places = append(places, Place{Object: copyage.Object(g.VMID, c.Time), File: replicationFile, Remedy: remedy})
		}
	}
	return places, nil
}

// A recordedCopy is the part of a copy in a guest's replication record that decides on its age.
type recordedCopy struct {
	Job    string `json:"job"`
	Time   int64  `json:"time"` // 0 while it is incomplete
	InSync bool   `json:"in-sync"`
}

func (c recordedCopy) needsOldDefault(job section.Section) bool {
	if maxAge, _ := job.Get("max-age"); c.Time == 0 || c.InSync || maxAge != "" {
		return false
	}
	schedule, _ := job.Get("schedule")
	return job.IsTrue("disable") || copyage.IsNeglected(schedule, false, time.Unix(c.Time, 0), time.Now())
}

// readCopies returns the copies of a guest by node.
func readCopies(v *view.View, vmid uint32) (map[string]recordedCopy, error) {
	content, err := v.Text(fmt.Sprint(attachment.ReplicationDir, "/", vmid))
	if err != nil {
		return nil, err
	}
	var record struct {
		Copies map[string]recordedCopy `json:"copies"`
	}
	_ = json.Unmarshal([]byte(content), &record) // HA uses no copy of a missing or damaged record
	return record.Copies, nil
}
