package power

import (
	"errors"
	"testing"
)

func TestAFailedStartIsNamedOnce(t *testing.T) {
	for reported, want := range map[string]string{
		"ct 100: start: no root":                   "start failed: ct 100: no root",
		"/etc/pve/100.conf:3: net0: start: no tap": "start failed: /etc/pve/100.conf:3: net0: no tap",
		"vm 100: the TPM does not start: no state": "start failed: vm 100: the TPM does not start: no state",
	} {
		if got := (StartError{Cause: errors.New(reported)}).Error(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
