package ha

import "time"

// A Lease is the number of seconds for which a lock stays valid after a renewal. The times of the
// watchdog and of fencing derive from it; DESIGN.md has the argument.
type Lease int

// The range of the setting ha-lease. Any other value, such as 0, means the default.
const (
	MinLease     Lease = 25
	DefaultLease Lease = 120
)

// DeviceTimeout is how long a watchdog device waits to be fed. A slower device allows no short lease.
const DeviceTimeout = 10 * time.Second

// IsShort reports whether the lease is shorter than the default.
func (l Lease) IsShort() bool { return l >= MinLease && l < DefaultLease }

// OrDefault returns the lease that l stands for.
func (l Lease) OrDefault() Lease {
	if l.IsShort() {
		return l
	}
	return DefaultLease
}

// WatchdogTimeout is for how long after a renewal the device is fed. The device then resets the node
// within five sixths of the lease, which leaves the rest for clocks that run at different speeds.
// A node that has been offline for this long is about to be reset, and is marked for fencing.
func (l Lease) WatchdogTimeout() time.Duration {
	lease := time.Duration(l.OrDefault()) * time.Second
	return min(lease/2, lease*5/6-DeviceTimeout)
}
