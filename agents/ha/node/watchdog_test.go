package node

import (
	"log/slog"
	"os"
	"slices"
	"testing"

	"etcpve/agents/guest/kinds"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/statefile"
)

// twoGuests runs the guests 100 and 101.
type twoGuests struct{ killed *[]uint32 }

func (twoGuests) Alive(uint32) bool          { return true }
func (twoGuests) Started() ([]uint32, error) { return []uint32{100, 101}, nil }
func (twoGuests) Travels() bool              { return true }
func (g twoGuests) Kill(vmid uint32) error   { *g.killed = append(*g.killed, vmid); return nil }

func TestFencingWithADamagedListKillsAllGuests(t *testing.T) {
	var killed []uint32
	o := Options{Node: "n1", RunDir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Guests: map[layout.Kind]kinds.Runner{layout.QEMU: twoGuests{&killed}}}
	if err := os.WriteFile(o.guardedFile(), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if (&Watchdog{Options: o}).killGuarded(); !slices.Equal(killed, []uint32{100, 101}) {
		t.Errorf("killed %v, want all guests", killed)
	}
	(&Agent{Options: o}).listGuarded([]string{"vm:100"})
	var list guarded
	if err := statefile.Load(o.guardedFile(), guardedFormat, &list); err != nil || !slices.Equal(list.Services, []string{"vm:100"}) {
		t.Errorf("after the next round the list is %v, %v, want vm:100", list, err)
	}
}
