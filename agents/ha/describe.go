package ha

import (
	"fmt"
	"time"
)

// How old a status may be before its writer counts as dead. An idle LRM writes once a minute.
const (
	silentAfter        = 2 * time.Minute
	offlineSilentAfter = 30 * time.Second
)

// IsSilent reports whether the writer of a status with a timestamp counts as dead.
func IsSilent(timestamp int64, now time.Time) bool {
	return now.Sub(time.Unix(timestamp, 0)) > silentAfter
}

func isDead(timestamp int64, now time.Time, isOffline bool) bool {
	if isOffline {
		return now.Sub(time.Unix(timestamp, 0)) > offlineSilentAfter
	}
	return IsSilent(timestamp, now)
}

// DescribeAge adds the time of a status to what its writer does, unless that counts as dead.
func DescribeAge(activity string, timestamp int64, now time.Time, isOffline bool) string {
	if isDead(timestamp, now, isOffline) {
		activity = "old timestamp - dead?"
	}
	return activity + ", " + time.Unix(timestamp, 0).In(now.Location()).Format(time.ANSIC)
}

// DescribeMaster says what the last master does and when that was last known, given the status of its node's LRM.
func (m *ManagerStatus) DescribeMaster(lrm LRMStatus, now time.Time, isOffline bool) string {
	if lrm.IsCRMStopped {
		return DescribeAge("stopped", lrm.Timestamp, now, isOffline)
	}
	return DescribeAge("active", m.Timestamp, now, isOffline)
}

// DescribeFencing says whether HA would fence a failed node, as one word and with its reason. Its
// parameters are those of DescribeMaster.
func (m *ManagerStatus) DescribeFencing(lrm LRMStatus, now time.Time, isOffline bool) (state, text string) {
	switch {
	case m.Disarm != nil:
		return string(m.Disarm.State), fmt.Sprintf("%s (%s)", m.Disarm.State, m.Disarm.Mode)
	case m.Master == "" || bool(lrm.IsCRMStopped) || isDead(m.Timestamp, now, isOffline):
		return "standby", "standby (CRM watchdog standby)"
	}
	return "armed", "armed (CRM watchdog active)"
}

// DescribeLRM says what the LRM of a node does. One that waits for its lock is idle only without services.
func (m *ManagerStatus) DescribeLRM(node string, lrm LRMStatus) string {
	switch {
	case bool(lrm.IsStopped) && lrm.State == LRMWait:
		return "stopped"
	case bool(lrm.IsStopped):
		return "stopping, watchdog still armed"
	case lrm.Mode != ModeActive:
		return string(lrm.Mode) + " mode"
	case lrm.State == LRMWait && m.ActiveOn(node) == 0:
		return "idle"
	}
	return string(lrm.State)
}

// DescribeService returns the node of a service, and its state in the words that scripts for Proxmox VE
// look for. r is empty for a service that is no longer configured.
func (m *ManagerStatus) DescribeService(sid string, r Resource, lrms map[string]LRMStatus) (node, state string) {
	s := m.Services[sid]
	switch {
	case r.Request == WantIgnored, m.Disarm != nil && m.Disarm.Mode == DisarmIgnore:
		return r.Node, string(WantIgnored)
	case s == nil:
		return r.Node, "queued"
	}
	lrm := lrms[s.Node]
	hasRebooted := lrm.State == LRMWait && lrm.Mode == ModeActive // since it has seen the service run
	switch isSeenRunning := bool(s.Running) && !hasRebooted; {
	case s.State == Started && r.Request != WantStarted && r.Request != "":
		return s.Node, "stopping"
	case s.State == Started && !isSeenRunning, s.State == Stopped && r.Request == WantStarted:
		return s.Node, "starting"
	case s.State == Stopped && r.Request == WantDisabled:
		return s.Node, string(WantDisabled)
	}
	return s.Node, string(s.State)
}
