package journal

import (
	"testing"
	"time"
)

func TestParseMoment(t *testing.T) {
	now := time.Date(2026, 12, 20, 10, 0, 0, 0, time.FixedZone("", 3600))
	for name, want := range map[string]string{
		"2026-12-18T14:05": "2026-12-18T13:05:00Z", "2026-12-18T14:05:07Z": "2026-12-18T14:05:07Z", "2026-12-18": "2026-12-17T23:00:00Z",
		"-1h": "2026-12-20T08:00:00Z", "-1d30m": "2026-12-19T08:30:00Z", "yesterday": "2026-12-19T09:00:00Z", "@60": "1970-01-01T00:01:00Z",
	} {
		if m, err := ParseMoment(name, now); err != nil || m.Time.UTC().Format(time.RFC3339) != want {
			t.Errorf("%s is %v (%v), want %s", name, m.Time.UTC(), err, want)
		}
	}
	if m, err := ParseMoment("4711", now); err != nil || m != (Moment{Index: 4711}) {
		t.Errorf("4711 is %v (%v)", m, err)
	}
	for _, name := range []string{"", "-", "-1", "-h", "1h", "-1h3", "-999999999w", "2026-13-01", ".git", "../1"} {
		if m, err := ParseMoment(name, now); err == nil {
			t.Errorf("%q is %v, want an error", name, m)
		}
	}
}
