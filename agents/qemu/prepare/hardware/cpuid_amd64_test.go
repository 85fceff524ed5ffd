package hardware

import (
	"encoding/binary"
	"strings"
	"testing"
)

func TestCPUIDAgreesWithTheKernel(t *testing.T) {
	got := string(binary.LittleEndian.AppendUint32(nil, cpuidEBX(0)))
	if vendor := CPUVendor(); !strings.HasPrefix(vendor, got) {
		t.Errorf("leaf 0 gives %q, want the start of %q", got, vendor)
	}
}
