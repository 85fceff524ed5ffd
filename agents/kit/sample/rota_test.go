package sample

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

func TestOfManyGuestsThoseAtRestTakeTurns(t *testing.T) {
	started := []uint32{1000}
	r := Rota{Tree: pvefs.At(t.TempDir()), Node: "n1", Kind: layout.QEMU, Started: func() ([]uint32, error) { return started, nil }}
	list := func(guests, changed int) {
		text := `{"ids": {"100": {"node": "n2", "type": "qemu", "version": 1}`
		for vmid := 1000; vmid < 1000+guests; vmid++ {
			text += fmt.Sprintf(",\n"+`"%d": {"node": "n1", "type": "qemu", "version": %d}`, vmid, map[bool]int{false: 1, true: 2}[vmid == changed])
		}
		if err := os.WriteFile(r.Tree.Path(".vmlist"), []byte(text+"}}"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	list(few, 0)
	if _, all := r.Next(); !all {
		t.Error("a few guests take turns")
	}
	published := map[string]int{}
	round := func() []uint32 {
		due, _ := r.Next()
		var measured []Guest
		for _, vmid := range due {
			measured = append(measured, Guest{VMID: vmid, Status: map[bool]string{false: "stopped", true: "running"}[slices.Contains(started, vmid)]})
		}
		for _, line := range r.Lines(measured, time.Now()) {
			key, _, _ := strings.Cut(line, ":")
			published[filepath.Base(key)]++
		}
		return due
	}
	list(901, 0)
	if due := round(); len(due) != 901 {
		t.Errorf("%d of 901 new guests are measured", len(due))
	}
	list(900, 0)
	clear(published)
	for range renewEvery {
		if due := round(); !slices.Equal(due, started) {
			t.Errorf("measured at rest: %v", due)
		}
	}
	if len(published) != 900 || published["1000"] != renewEvery || published["1001"] != 1 {
		t.Errorf("samples of %d guests, %d of a running one, %d of a stopped one", len(published), published["1000"], published["1001"])
	}
	started = []uint32{1200}
	list(900, 1500)
	if due := round(); !slices.Equal(due, []uint32{1000, 1200, 1500}) {
		t.Errorf("after a stop, a start and a change: %v", due)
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
