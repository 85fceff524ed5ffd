package contenttype

import (
	"strings"
	"testing"
)

func TestWhatAStorageIsMeantForAndAccepts(t *testing.T) {
	for value, want := range map[string]struct{ has, accepts string }{
		"images":          {"images vm-vol vm-state", "images vm-vol vm-state"},
		"vm-vol":          {"images vm-vol", "images vm-vol"},
		"vm-state":        {"images vm-state", "images vm-state"},
		"vm-vol,vm-state": {"images vm-vol vm-state", "images vm-vol vm-state"},
		"ct-vol,iso":      {"rootdir ct-vol iso", "rootdir ct-vol iso"},
		"rootdir":         {"rootdir ct-vol", "images vm-vol vm-state rootdir ct-vol"},
		"rootdir,vm-vol":  {"images vm-vol rootdir ct-vol", "images vm-vol rootdir ct-vol"},
		"none":            {"", ""},
	} {
		var has, accepts []string
		for _, content := range []string{Images, VMVolume, VMState, Rootdir, CTVolume, ISO} {
			if Parse(value).Has(content) {
				has = append(has, content)
			}
			if Parse(value).Accepts(content) {
				accepts = append(accepts, content)
			}
		}
		if strings.Join(has, " ") != want.has || strings.Join(accepts, " ") != want.accepts {
			t.Errorf("%s: has %v and accepts %v, want %+v", value, has, accepts, want)
		}
	}
}

func TestTheTypeOfAVolume(t *testing.T) {
	for _, c := range [][3]string{
		{Images, "vm-100-disk-0", VMVolume},
		{Images, "vm-100-state-before", VMState},
		{Images, "lvm:vm-100-state-suspend-2026-01-02", VMState},
		{Images, "local:100/vm-100-state-before.raw", VMState},
		{Images, "vm-1-state-x:100/vm-100-disk-0.raw", VMVolume},
		{Images, "100/vm-100-my-state-disk.raw", VMVolume},
		{Rootdir, "100/vm-100-disk-0.raw", CTVolume},
		{ISO, "iso/vm-100-state-a.iso", ISO},
	} {
		if got := OfVolume(c[0], c[1]); got != c[2] {
			t.Errorf("%s %s: got %s, want %s", c[0], c[1], got, c[2])
		}
	}
}
