package ha

import (
	"testing"
	"time"
)

// TestANodeIsResetBeforeItsLeaseEnds lets the node's clock run slow and the observer's fast, each by
// the twelfth by which chrony may slew a clock.
func TestANodeIsResetBeforeItsLeaseEnds(t *testing.T) {
	for lease := MinLease; lease <= DefaultLease; lease++ {
		reset := (lease.WatchdogTimeout() + DeviceTimeout) * 12 / 11
		if expiry := time.Duration(lease) * time.Second * 12 / 13; reset >= expiry {
			t.Errorf("lease %d: reset after %s, but the lock is free after %s", lease, reset, expiry)
		}
	}
	for _, lease := range []Lease{0, MinLease - 1, DefaultLease, 255} {
		if got := lease.WatchdogTimeout(); got != time.Minute {
			t.Errorf("lease %d: the watchdog waits %s, want the default of one minute", lease, got)
		}
	}
}
