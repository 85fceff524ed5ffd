package replica

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/format/rules/attachment"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

func treeWithRecord(t *testing.T) string {
	tree := pvefs.At(t.TempDir())
	err := errors.Join(os.Mkdir(tree.Path("nodes"), 0o755), inventory.Update(t.Context(), tree, 100, func(*inventory.Record) {}))
	_, failure := Update(t.Context(), tree, 100, func(r *Record) error {
		r.Node, r.Departure, r.Takeover = "n1", &Departure{To: "n1"}, &Takeover{From: "n1", To: "n1"}
		r.Copies["n1"] = Copy{Diverged: true, Disks: map[string]Disk{"scsi0": {Volume: "a"}}}
		r.Copies["n2"] = Copy{Disks: map[string]Disk{"scsi0": {Volume: "b"}}, Unfinished: map[string]string{"scsi1": "c"}, Obsolete: []string{"d"},
			Older: []OlderState{{Disks: map[string]Disk{"scsi0": {Volume: "b"}, "scsi2": {Volume: "e"}}}}}
		r.Keep("n1", "f")
		r.Former = &Former{VMID: 99, Kept: map[string][]string{"n1": {"in the trash"}}}
		r.Pinned = []PinnedState{{Node: "n1", OlderState: OlderState{Disks: map[string]Disk{"scsi0": {Volume: "live"}}}}}
		return nil
	})
	if err := errors.Join(err, failure); err != nil {
		t.Fatal(err)
	}
	return tree.Dir()
}

func TestTheTrashAndARenameUnderstandTheRecord(t *testing.T) {
	tree := pvefs.At(treeWithRecord(t))
	if _, err := attachment.RenameNode(t.Context(), tree, "n1", "web"); err != nil {
		t.Fatal(err)
	}
	text, _ := os.ReadFile(tree.Path(Path(100)))
	if r, err := Read(view.Of(tree), 100); err != nil || r.Node != "web" || strings.Contains(string(text), `"n1"`) {
		t.Errorf("after the rename of n1: %v, %s", err, text)
	}
	if got, want := fmt.Sprint(attachment.Copies(text)), "[{n2 b false} {n2 c false} {n2 d false} {n2 e false} {web a true} {web f true}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTheRecordOfAnEarlierGuestIsRefused(t *testing.T) {
	tree := pvefs.At(treeWithRecord(t))
	if err := errors.Join(inventory.Forget(t.Context(), tree, 100), inventory.Update(t.Context(), tree, 100, func(*inventory.Record) {})); err != nil {
		t.Fatal(err)
	}
	r, e1 := Read(view.Of(tree), 100)
	_, e2 := Update(t.Context(), tree, 100, func(*Record) error { return nil })
	for _, err := range []error{e1, e2} {
		if err == nil || !strings.Contains(err.Error(), "earlier guest") || len(r.Copies) > 0 {
			t.Errorf("got %v and the copies %v, want a refusal", err, r.Copies)
		}
	}
}

func TestAReversedJobNeverDuplicatesAnother(t *testing.T) {
	jobs := parseJobs("local: 100-0\n\ttarget n2\n\nlocal: 100-1\n\ttarget n3\n")
	r := Record{Node: "n3", Copies: map[string]Copy{"n1": {Job: "100-0"}, "n2": {Job: "100-1"}}}
	if own := jobs.Of(100, "n3", r); own[0].Target != "n2" || own[1].Target != "n1" {
		t.Errorf("got %+v, want jobs to n2 and n1", own)
	}
}

func TestOnlyTheCopyOfAVMHasToBeInSync(t *testing.T) {
	r, jobs := Record{Node: "n1", Copies: map[string]Copy{"n2": {Time: 5}}}, []Job{{ID: "100-0", Target: "n2", Sync: true}}
	tree := view.Of(pvefs.At(t.TempDir()))
	if vm, container := WhyUnusable(tree, r, layout.QEMU, jobs, "n2", 9), WhyUnusable(tree, r, layout.LXC, jobs, "n2", 9); vm == "" || container != "" {
		t.Errorf("got %q for a VM and %q for a container, want only the VM's stale copy refused", vm, container)
	}
}

func TestAFileThatHasShrunkIsRecognized(t *testing.T) {
	s := Store(t.TempDir())
	if err := s.SaveMarks("a:b", Marks{Stamp: "7 500 1 1", Clean: []string{"state"}}); err != nil {
		t.Fatal(err)
	}
	for now, want := range map[Stamp]bool{"7 100 2 2": true, "7 500 2 2": false, "8 100 2 2": false, "": false} {
		if got := s.HasShrunk("a:b", now); got != want {
			t.Errorf("with the stamp %q: got %t, want %t", now, got, want)
		}
	}
}
