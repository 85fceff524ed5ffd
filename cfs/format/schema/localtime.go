package schema

import (
	"fmt"
	"time"
)

// ParseLocalTime reads a value of the format local-time: a date, with or without hour and minute.
func ParseLocalTime(value string, zone *time.Location) (time.Time, error) {
	for _, layout := range []string{time.DateOnly, "2006-01-02 15:04", "2006-01-02T15:04"} {
		if t, err := time.ParseInLocation(layout, value, zone); err == nil {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("'%s' is not a valid time: expected YYYY-MM-DD or YYYY-MM-DD HH:MM", value)
}

func localTime(value string) error {
	_, err := ParseLocalTime(value, time.UTC)
	return err
}
