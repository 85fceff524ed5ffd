package access

import (
	"slices"
	"testing"
)

func TestEndedTicketsAreBounded(t *testing.T) {
	e := endedTickets{}.with([]int64{30, 10, 20, 20}, 15)
	if !slices.Equal(e.Made, []int64{20, 30}) || e.has(25) {
		t.Errorf("got %+v, want only the tickets 20 and 30", e)
	}
	for i := range int64(maxLogouts) {
		e = e.with([]int64{100 + 2*i}, 0)
	}
	if len(e.Made) != maxLogouts || !e.has(20) || !e.has(30) || !e.has(100) || e.has(31) || e.has(101) {
		t.Errorf("a full list has %d tickets and ends those before %d, want %d and 31", len(e.Made), e.Before, maxLogouts)
	}
}

func TestATicketIsNeverDatedAheadOfALogout(t *testing.T) {
	a := newTree(t, map[string]string{logoutRecord.Name: `{"format":1,"users":{"ann@pve":{"made":[9,10]}}}`})
	if made, err := a.dateAroundLogouts("ann@pve", 0, 10); made != 8 || err != nil {
		t.Errorf("got the time %d and %v, want 8", made, err)
	}
	if made, err := a.dateAroundLogouts("ann@pve", 9, 10); err == nil {
		t.Errorf("got the time %d, want an error: the older ones were ended by a new password", made)
	}
}
