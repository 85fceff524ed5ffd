package host

import (
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Location returns the machine's time zone as it is set now. Go reads time.Local only once, and
// agents run for months. As there, the variable TZ takes precedence.
func Location() *time.Location {
	if _, set := os.LookupEnv("TZ"); set {
		return time.Local
	}
	return locationIn("/etc/localtime")
}

func locationIn(file string) *time.Location {
	data, err := os.ReadFile(file)
	if err != nil {
		return time.Local
	}
	zone, err := time.LoadLocationFromTZData("Local", data)
	if err != nil {
		return time.Local
	}
	return zone
}

// Now is time.Now in the time zone of Location.
func Now() time.Time { return time.Now().In(Location()) }

// Timezone returns the name of the machine's time zone.
func Timezone() string {
	if text, err := os.ReadFile("/etc/timezone"); err == nil {
		return strings.TrimSpace(string(text))
	}
	if to, err := filepath.EvalSymlinks("/etc/localtime"); err == nil {
		if _, name, ok := strings.Cut(to, "/zoneinfo/"); ok {
			return name
		}
	}
	return "UTC"
}
