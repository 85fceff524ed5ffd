package host

import (
	"time"
)

// StillRuns reports whether a process that was at work at a time, in Unix seconds, is alive.
// With the time 0 only the process counts.
//
// One boot is so like the last that a daemon may get the PID and the start tick of one before it.
// So a record of a process that outlasts a reboot does not identify the process by itself.
func StillRuns(p Process, seen int64) bool {
	uptime, err := Proc.Uptime()
	isOfEarlierBoot := err == nil && seen != 0 && seen < time.Now().Add(-uptime).Unix()
	return !isOfEarlierBoot && Proc.Alive(p)
}
