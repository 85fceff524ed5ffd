package journal

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// A Moment is a log index, or a time if Time is not zero.
type Moment struct {
	Index uint64
	Time  time.Time
}

var timeLayouts = []string{
	"2006-01-02", "2006-01-02T15:04", "2006-01-02T15:04:05", "2006-01-02 15:04", "2006-01-02 15:04:05",
	"2006-01-02T15:04Z07:00", time.RFC3339,
}

var units = map[byte]time.Duration{'s': time.Second, 'm': time.Minute, 'h': time.Hour, 'd': 24 * time.Hour, 'w': 7 * 24 * time.Hour}

// ParseMoment reads a log index or a time. A time without a zone is in that of now. As for
// date(1), "yesterday" is the same time of day a day ago.
func ParseMoment(name string, now time.Time) (Moment, error) {
	if index, err := strconv.ParseUint(name, 10, 63); err == nil {
		return Moment{Index: index}, nil
	}
	if name == "yesterday" {
		return Moment{Time: now.AddDate(0, 0, -1)}, nil
	}
	if digits, ok := strings.CutPrefix(name, "@"); ok {
		if seconds, err := strconv.ParseUint(digits, 10, 40); err == nil {
			return Moment{Time: time.Unix(int64(seconds), 0)}, nil
		}
	}
	if ago, ok := parseAgo(name); ok {
		return Moment{Time: now.Add(-ago)}, nil
	}
	for _, layout := range timeLayouts {
		if t, err := time.ParseInLocation(layout, name, now.Location()); err == nil {
			return Moment{Time: time.Unix(max(t.Unix(), 0), 0)}, nil // the year 1 would be the zero Time
		}
	}
	return Moment{}, fmt.Errorf("%q is neither a log index nor a time such as 2026-12-18T14:05, -1h or yesterday", name)
}

// parseAgo reads a minus sign followed by numbers with units: -90s, -1d12h.
func parseAgo(name string) (ago time.Duration, ok bool) {
	rest, ok := strings.CutPrefix(name, "-")
	if !ok || rest == "" {
		return 0, false
	}
	for rest != "" {
		i := strings.IndexAny(rest, "smhdw")
		n, err := strconv.ParseUint(rest[:max(i, 0)], 10, 32)
		if err != nil || time.Duration(n) > (math.MaxInt64-ago)/units[rest[i]] {
			return 0, false
		}
		ago, rest = ago+time.Duration(n)*units[rest[i]], rest[i+1:]
	}
	return ago, true
}
