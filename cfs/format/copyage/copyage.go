// Package copyage says when a replicated copy is due to be replaced, and when its job has neglected it.
package copyage

import (
	"cmp"
	"time"

	"etcpve/cfs/format/calendar"
	"etcpve/cfs/format/inherited"
)

// defaultSchedule is that of jobs without one.
const defaultSchedule = "*/15"

// grace is for how long a job without max-age may be disabled or fail until HA stops using its copy.
const grace = 24 * time.Hour

// NextRun returns the first time of a job's schedule after another time, in the zone of that.
func NextRun(schedule string, after time.Time) (next time.Time, ok bool) {
	event, err := calendar.Parse(cmp.Or(schedule, defaultSchedule))
	if err != nil {
		return next, false // the file's definition refuses such a schedule
	}
	return event.Next(after)
}

// IsNeglected reports whether a job had been disabled or failing for over a day at a time, given
// when it made its copy. Only the failed node knows of its runs, so a job counts as failing since the
// first run that should have replaced the copy, and as disabled since the copy.
func IsNeglected(schedule string, isDisabled bool, copied, at time.Time) bool {
	if isDisabled {
		return at.Sub(copied) > grace
	}
	due, ok := NextRun(schedule, copied)
	return ok && at.Sub(due) > grace
}

// Object names a copy in the list of inherited defaults. The name has the time of its data, in seconds
// since 1970, so the job's next copy inherits nothing.
func Object(vmid uint32, copied int64) string {
	return inherited.OfGuest(vmid, "copy-of-"+time.Unix(copied, 0).UTC().Format(time.RFC3339))
}
