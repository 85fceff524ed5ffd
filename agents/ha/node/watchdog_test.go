package node

import (
	"log/slog"
	"os"
	"slices"
	"testing"

	"etcpve/agents/guest/kinds"
	"etcpve/agents/ha/files"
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

func TestFencingCoversGuestsThatMayHaveMigratedHere(t *testing.T) {
	tree := plant(t, map[string]string{".members": `{"nodename":"n1"}`, files.Status: `{"service_status": {
		"vm:100": {"node": "n1", "state": "started"}, "vm:101": {"node": "n2", "state": "migrate", "target": "n1"},
		"vm:102": {"node": "n3", "state": "fence"}, "vm:103": {"node": "n2", "state": "started"},
		"vm:104": {"node": "n3", "state": "recovery"}}}`})
	var got []string
	s := lrmStore{cluster: storeOf(t, tree).cluster, announce: func(services []string) { got = services }}
	s.node = "n1"
	_, err := s.Status()
	if want := []string{"vm:100", "vm:101", "vm:102", "vm:104"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
}
