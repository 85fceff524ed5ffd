package view

import (
	"maps"
	"testing"
)

func TestPressureAsText(t *testing.T) {
	got := Figures{"cpu": 0.5, "pressurecpusome": 1.5, "pressureiofull": Whole(0.0)}.WithPressureAsText()
	if want := (Figures{"cpu": 0.5, "pressurecpusome": "1.50", "pressureiofull": "0.00"}); !maps.Equal(got, want) {
		t.Errorf("got %#v, want %#v", got, want)
	}
}
