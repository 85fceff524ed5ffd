package methods

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/agents/guest/view"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A listedDriver calls observe for each guest that is listed.
type listedDriver struct {
	Driver
	observe func(vmid uint32)
}

func (d listedDriver) Figures(_ context.Context, _ string, g view.Guest, _ view.Figures, _ bool) view.Figures {
	d.observe(g.VMID)
	return view.Figures{"vmid": g.VMID}
}

// listGuests lists a node that has so many VMs, from 100 on.
func listGuests(t *testing.T, guests int, observe func(vmid uint32)) ([]method.Record, error) {
	t.Helper()
	d := Domain{Tree: pvefs.At(t.TempDir()), Node: "n1", Kind: layout.QEMU, Driver: listedDriver{observe: observe}, Log: slog.New(slog.DiscardHandler)}
	dir := d.Tree.Path("nodes/n1/qemu-server")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for i := range guests {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(100+i, ".conf")), []byte("memory: 32\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	answer, err := d.list(t.Context(), &method.Call{Caller: method.Administrator, Rights: method.All{}, Values: schema.Values{"node": "n1"}})
	records, _ := answer.([]method.Record)
	return records, err
}

func TestHungGuestsDelayAListTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const guests, timeout = 32, 2 * time.Second
		began := time.Now()
		records, err := listGuests(t, guests, func(vmid uint32) { time.Sleep(timeout - time.Duration(vmid)) }) // later ones end first
		if err != nil || len(records) != guests {
			t.Fatalf("got %d guests and error %v, want %d", len(records), err, guests)
		}
		if got := time.Since(began); got > 2*timeout {
			t.Errorf("the list took %s of simulated time, want at most %s", got, 2*timeout)
		}
		for i, r := range records {
			if want := uint32(100 + i); r["vmid"] != want {
				t.Errorf("row %d is guest %v, want %d", i, r["vmid"], want)
			}
		}
	})
}

func TestAPanicInAListFailsOnlyThatCall(t *testing.T) {
	_, err := listGuests(t, 3, func(vmid uint32) {
		if vmid == 101 {
			panic("a defect")
		}
	})
	if err == nil || !strings.Contains(err.Error(), "a defect") {
		t.Errorf("got error %v, want one that names the panic", err)
	}
}

func TestANodeWithoutGuestsHasAnEmptyListAndNotNull(t *testing.T) {
	if records, err := listGuests(t, 0, nil); records == nil || len(records) > 0 || err != nil {
		t.Errorf("got %#v and error %v, want an empty list", records, err)
	}
}
