package jobs

import "testing"

func TestCheckRefusesContradictoryRetention(t *testing.T) {
	for keep, want := range map[string]string{
		"":                       "",
		"keep-all=0,keep-last=2": "",
		"keep-all=1,keep-last=2": "keep-all cannot be set together with other options",
	} {
		if got := Check(map[string]string{"vmid": "100", "prune-backups": keep})["prune-backups"]; got != want {
			t.Errorf("%q: got %q, want %q", keep, got, want)
		}
	}
}
