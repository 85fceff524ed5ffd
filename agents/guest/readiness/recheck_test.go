package readiness

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestManyUnreadyGuestsAreCheckedLessOften(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var u unreadyGuests
		want := map[uint32]time.Duration{1: 5 * time.Second, 20: 5 * time.Second, 100: 25 * time.Second, 1000: time.Minute}
		for count := uint32(1); count <= 1000; count++ {
			if got := u.add(count); want[count] != 0 && got != want[count] {
				t.Errorf("with %d guests, the next check is in %s, want %s", count, got, want[count])
			}
		}
		time.Sleep(3 * time.Minute)
		if got := u.add(1); got != 5*time.Second {
			t.Errorf("after the others have recovered, the next check is in %s, want 5s", got)
		}
	})
}
