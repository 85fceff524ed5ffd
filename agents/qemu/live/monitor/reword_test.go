package monitor

import "testing"

func TestQEMUsWordsAreReplaced(t *testing.T) {
	if got, want := Reword("qemu-system-x86_64: -device e1000,bus=none: Bus 'none' not found"), "QEMU cannot add the device e1000: Bus 'none' not found"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	refusal := &Error{Command: "object-add", Desc: "cannot set up guest memory 'mem-dimm0': Cannot allocate memory"}
	if want := "object-add: the node cannot provide that much memory; lower 'memory', or stop other guests"; refusal.Error() != want {
		t.Errorf("got %q, want %q", refusal, want)
	}
}
