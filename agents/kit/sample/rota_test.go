package sample

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"etcpve/cfs/layout"
)

func TestOfManyGuestsThoseAtRestTakeTurns(t *testing.T) {
	started := []uint32{1000}
	r := Rota{Tree: t.TempDir(), Node: "n1", Kind: layout.QEMU, Started: func() ([]uint32, error) { return started, nil }}
	list := func(guests, changed int) {
		text := `{"ids": {"100": {"node": "n2", "type": "qemu", "version": 1}`
		for vmid := 1000; vmid < 1000+guests; vmid++ {
			text += fmt.Sprintf(",\n"+`"%d": {"node": "n1", "type": "qemu", "version": %d}`, vmid, map[bool]int{false: 1, true: 2}[vmid == changed])
		}
		if err := os.WriteFile(filepath.Join(r.Tree, ".vmlist"), []byte(text+"}}"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	list(few, 0)
	if _, all := r.Next(); !all {
		t.Error("a few guests take turns")
	}
	list(900, 0)
	if due, _ := r.Next(); len(due) != 900 {
		t.Errorf("%d of 900 new guests are measured", len(due))
	}
	times := map[uint32]int{}
	for range renewEvery {
		due, _ := r.Next()
		for _, vmid := range due {
			times[vmid]++
		}
	}
	if len(times) != 900 || times[1000] != renewEvery || times[1001] != 1 {
		t.Errorf("%d guests were measured, a running one %d times, a stopped one %d times", len(times), times[1000], times[1001])
	}
	started = nil
	list(900, 1500)
	if due, _ := r.Next(); !slices.Contains(due, 1000) || !slices.Contains(due, 1500) || len(due) != 900/renewEvery+2 {
		t.Errorf("after a stop and a change: %v", due)
	}
}

func TestManyStoppedGuestsGetNoFiles(t *testing.T) {
	stopped, others := Guest{VMID: 100, Status: "stopped"}.Line(), Guest{VMID: 101, Name: "stopped", Status: "running"}.Line()+Node{Name: "n1"}.Line()
	for content, want := range map[string]string{stopped + others: stopped + others, strings.Repeat(stopped, few+1) + others: others} {
		if got := string(Lasting([]byte(content))); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
