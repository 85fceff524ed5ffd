package journal_test

import (
	"strings"
	"testing"
	"time"

	"etcpve/cfs/format/journal"
)

func FuzzParseMoment(f *testing.F) {
	for _, seed := range []string{"4711", "yesterday", "@1798000000", "-1d12h", "-4294967295w", "2026-12-18T14:05+01:00", "0001-01-01"} {
		f.Add(seed)
	}
	now := time.Date(2026, 12, 18, 12, 0, 0, 0, time.UTC)
	f.Fuzz(func(t *testing.T, name string) {
		moment, err := journal.ParseMoment(name, now)
		if err == nil && strings.HasPrefix(name, "-") && moment.Time.After(now) {
			t.Errorf("got %v for %q, want a time in the past", moment.Time, name)
		}
	})
}
