package host

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestAChangedTimeZoneIsFollowed(t *testing.T) {
	link := filepath.Join(t.TempDir(), "localtime")
	for zone, want := range map[string]string{"Asia/Tokyo": "09:00", "America/Lima": "19:00"} {
		_ = os.Remove(link) // the first time there is none
		if err := os.Symlink("/usr/share/zoneinfo/"+zone, link); err != nil {
			t.Fatal(err)
		}
		if got := time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC).In(locationIn(link)).Format("15:04"); got != want {
			t.Errorf("midnight UTC in %s: got %s, want %s", zone, got, want)
		}
	}
}
