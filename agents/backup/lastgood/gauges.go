package lastgood

import (
	"fmt"
	"math"
	"time"

	"etcpve/cfs/layout/pvefs"
)

// Gauges calls add for each value that Prometheus gets, of all guests. Labels alternate between name and value.
func Gauges(tree pvefs.Tree, add func(name, help string, value float64, labels ...string)) error {
	now := time.Now()
	report, err := Read(tree, now, nil)
	if err != nil {
		return err
	}
	for _, g := range report.Guests {
		id := fmt.Sprint(g.Kind, "/", g.VMID)
		addAge := func(name, help string, f Fact) {
			if seconds, isKnown := f.ageInSeconds(now); isKnown {
				add(name, help, seconds, "id", id)
			}
		}
		addAge("etcpve_guest_backup_age_seconds", "Age of a guest's last good backup; +Inf if it has none.", g.Backup)
		addAge("etcpve_guest_backup_verification_age_seconds", "Time since a backup of a guest last passed a verification; +Inf if none has.", g.Verification)
		addAge("etcpve_guest_offsite_copy_age_seconds", "Age of a guest's last good backup that is off-site; +Inf if it has none.", g.OffSite)
	}
	return nil
}

// ageInSeconds is infinite for what does not exist, so that an alert on the age also finds a guest that never had a backup.
func (f Fact) ageInSeconds(now time.Time) (seconds float64, isKnown bool) {
	switch f.State() {
	case Found:
		return float64(max(now.Unix()-f.Time.Unix(), 0)), true
	case None:
		return math.Inf(1), true
	}
	return 0, false
}
