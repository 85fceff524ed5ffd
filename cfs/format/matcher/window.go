package matcher

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"etcpve/cfs/format/lazyregexp"
)

// A window is a time of day on some days of the week.
type window struct {
	days       map[time.Weekday]bool // nil for every day
	start, end int                   // in minutes after midnight; end is not part of the window
}

func (w window) contains(t time.Time) bool {
	if w.days != nil && !w.days[t.Weekday()] {
		return false
	}
	minute := t.Hour()*60 + t.Minute()
	return w.start <= minute && minute < w.end
}

var windowForm = lazyregexp.New(`^([a-z.,]*)\s*(\d+)(?::(\d+))?\s*-\s*(\d+)(?::(\d+))?$`)

// parseWindow reads "[DAYS] HH[:MM]-HH[:MM]". DAYS is a list of names, and of ranges such as mon..fri.
func parseWindow(schedule string) (window, error) {
	invalid := fmt.Errorf("expected days and a time of day, such as mon..fri 8:00-17:00, not '%s'", schedule)
	m := windowForm.FindStringSubmatch(strings.ToLower(strings.TrimSpace(schedule)))
	if m == nil {
		return window{}, invalid
	}
	days, areDaysValid := parseDays(m[1])
	start, isStartValid := parseMinutes(m[2], m[3])
	end, isEndValid := parseMinutes(m[4], m[5])
	if !areDaysValid || !isStartValid || !isEndValid {
		return window{}, invalid
	}
	return window{days, start, end}, nil
}

func parseDays(list string) (days map[time.Weekday]bool, ok bool) {
	if list == "" {
		return nil, true
	}
	days = map[time.Weekday]bool{}
	for part := range strings.SplitSeq(list, ",") {
		from, to, isRange := strings.Cut(part, "..")
		if !isRange {
			to = from
		}
		first, isFirstValid := parseDay(from)
		last, isLastValid := parseDay(to)
		if !isFirstValid || !isLastValid {
			return nil, false
		}
		for day := first; day != last; day = (day + 1) % 7 {
			days[day] = true
		}
		days[last] = true
	}
	return days, true
}

func parseDay(name string) (time.Weekday, bool) {
	for day := range time.Weekday(7) {
		if full := strings.ToLower(day.String()); name == full || name == full[:3] {
			return day, true
		}
	}
	return 0, false
}

// parseMinutes takes digits. Too many of them give the largest number, which is out of range.
func parseMinutes(hour, minute string) (minutes int, ok bool) {
	h, _ := strconv.Atoi(hour)
	m, _ := strconv.Atoi(minute)
	return h*60 + m, h <= 24 && m < 60
}
