package power

import (
	"slices"
	"testing"
	"testing/synctest"

	"etcpve/cfs/format/resources"
	"etcpve/cfs/layout"
)

// TestGuestsLeaveInReverseOrder has a guest go off when it is told to, as its agent
// does, and notes when that was.
func TestGuestsLeaveInReverseOrder(t *testing.T) {
	b := newBoot(t, map[string]string{
		"100": "startup: order=1\n", "101": "startup: order=2\n", "102": "lock: backup\n", "103": "startup: order=2\n", "104": "", "105": "",
	})
	must(t, writeTree(b, resources.File, "vm: 105\n\tstate started\n"))
	must(t, Write(b.Tree, 100, Running))
	on := map[uint32]bool{100: true, 101: true, 102: true, 103: true, 105: true}
	var off []uint32
	synctest.Test(t, func(t *testing.T) {
		err := b.Leave(t.Context(), func(_ layout.Kind, vmid uint32) bool {
			if on[vmid] && b.Leaves(vmid) { // it was told, and goes at the second look
				on[vmid] = false
				off = append(off, vmid)
				return true
			}
			return on[vmid]
		})
		must(t, err)
	})
	if want := []uint32{102, 101, 103, 100}; !slices.Equal(off, want) {
		t.Errorf("off went %v; want %v", off, want)
	}
	if s, err := b.Asks(100); s != Stopped || err != nil {
		t.Errorf("guest 100 shall be %q, %v", s, err)
	}
	if !b.IsShuttingDown() {
		t.Error("the node does not count as shutting down")
	}
	must(t, b.Stay())
	if s, err := b.Asks(100); s != Running || err != nil {
		t.Errorf("when the node stays, guest 100 shall be %q, %v", s, err)
	}
}

// TestAGuestThatStaysIsNamed gives up on a guest that does not go.
func TestAGuestThatStaysIsNamed(t *testing.T) {
	b := newBoot(t, map[string]string{"100": "startup: down=5\n", "101": "startup: order=1\n"})
	synctest.Test(t, func(t *testing.T) {
		asked := 0
		err := b.Leave(t.Context(), func(_ layout.Kind, vmid uint32) bool {
			if vmid == 101 {
				asked++
			}
			return vmid == 100
		})
		if err == nil || asked == 0 {
			t.Errorf("%v; the next guest was looked at %d times", err, asked)
		}
	})
}
