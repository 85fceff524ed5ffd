package blockdev

import "testing"

// TestReadOnlyIsMeantHoweverItIsWritten has the booleans that files may hold.
func TestReadOnlyIsMeantHoweverItIsWritten(t *testing.T) {
	for value, want := range map[string]bool{"1": true, "on": true, "On": true, "TRUE": true, "Yes": true, "": false, "0": false, "Off": false} {
		nodes := Stack(Drive{Key: "scsi0", Options: map[string]string{"ro": value}}, Volume{Path: "/x", Format: "raw"})
		if nodes["read-only"] != want {
			t.Errorf("ro=%s: read-only: %v", value, nodes["read-only"])
		}
	}
}
