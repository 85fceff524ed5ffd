package readiness

import (
	"maps"
	"sync"
	"time"
)

// A guest whose start would fail is checked again, so that its status notices when the cause has gone.
// One missing bridge or storage can affect hundreds, so stopped guests share a rate.
const (
	minRecheck = 5 * time.Second
	maxRecheck = time.Minute
	recheckGap = 250 * time.Millisecond // between any two of them
)

// unreadyGuests are the stopped guests whose start would fail. The zero value has none.
type unreadyGuests struct {
	mu      sync.Mutex
	checked map[uint32]time.Time
}

// add notes such a guest, and returns how soon it is to be checked again.
func (u *unreadyGuests) add(vmid uint32) time.Duration {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.checked == nil {
		u.checked = map[uint32]time.Time{}
	}
	now := time.Now()
	u.checked[vmid] = now
	maps.DeleteFunc(u.checked, func(_ uint32, at time.Time) bool { return now.Sub(at) > 2*maxRecheck })
	return min(max(time.Duration(len(u.checked))*recheckGap, minRecheck), maxRecheck)
}
