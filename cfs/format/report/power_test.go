package report

import "testing"

func TestAPowerFileIsAppliedOnlyWhileTheGuestIsInItsState(t *testing.T) {
	for guest, want := range map[string]string{
		"state: pending\nguest: running\npending: cores: needs restart\n": "state: applied\ndigest: d\nguest: running\n",
		"state: applied\nguest: stopped\n":                                "state: pending\ndigest: d\nguest: stopped\npending: power: the guest is not running yet\n",
		"state: pending\nguest: stopped\npending: power: locked\n":        "state: pending\ndigest: d\nguest: stopped\npending: power: locked\n",
		"state: failed\nguest: stopped\nerror: no disk\n":                 "state: failed\ndigest: d\nguest: stopped\nerror: no disk\n",
		"state: unknown\nguest: running\n":                                "state: unknown\ndigest: d\nguest: running\n",
	} {
		if got := string(OfPower([]byte(guest), "running", "d")); got != want {
			t.Errorf("%q: got %q, want %q", guest, got, want)
		}
	}
}
