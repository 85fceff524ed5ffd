package verbs

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcpve/agents/guest/tracker"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/view"
)

func TestDestroySparesADiskThatWasTakenOutOfTheFile(t *testing.T) {
	const data = "100/vm-100-disk-1.raw"
	for _, isListedAsUnused := range []bool{false, true} {
		n := newNode(t)
		n.do(Create, 100, blank("scsi0", "local:1", "scsi1", "local:1")...)
		before, rest, _ := strings.Cut(n.conf(100), "scsi1: local:"+data)
		_, after, _ := strings.Cut(rest, "\n")
		n.must(n.Node.Write(t.Context(), n.Path(100), before+after))
		if isListedAsUnused {
			n.must(tracker.Tracker{Files: n.Files, Catalog: n.Catalog}.Update(t.Context(), 100))
			n.has(100, "unused0: local:"+data)
		}
		n.do(Destroy, 100)
		n.volumes("local", 100, data)
		entries, err := trash.Dir(t.Context(), n.Tree).Holding("local:"+data, "n1")
		if n.must(err); len(entries) != 1 {
			t.Fatalf("got the trash entries %v, want one", entries)
		}
		if _, expires := entries[0].Expires(7); expires {
			t.Error("the trash entry expires")
		}

		path, err := n.Catalog.Path("local:" + data)
		storages, _ := view.Of(n.Tree).Text("storage.cfg")
		twin := "\ndir: twin\n\tpath " + strings.TrimSuffix(path, "/images/"+data) + "\n\tcontent images\n" // lists the same files
		n.must(errors.Join(err, n.Node.Write(t.Context(), "storage.cfg", storages+twin)))
		n.do(Create, 100, blank("scsi0", "local:1", "scsi1", "local:1")...)
		n.do(Rescan, 100)
		n.has(100, "!"+data)
		n.do(Destroy, 100, "destroy-unreferenced-disks", "1")
		n.volumes("local", 100, data)
	}
}

func TestRenumberPassesOverAnUnusedVolumeThatIsGone(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("scsi0", "local:0.01")...)
	n.must(n.Node.Write(t.Context(), n.Path(100), n.conf(100)+"unused0: local:100/vm-100-disk-7.raw\n"))
	n.do("qmrenumber", 100, "newid", "101")
	n.volumes("local", 101, "101/vm-101-disk-0.raw")
}

// TestRenumberWaitsForTheStatusOfAStop has a status that lags behind, as it does when "qm stop" returns.
func TestRenumberWaitsForTheStatusOfAStop(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("scsi0", "local:0.01")...)
	status := n.Tree.Path(".status", n.Path(100))
	n.must(os.MkdirAll(filepath.Dir(status), 0o755))
	n.must(os.WriteFile(status, []byte("state: applied\nguest: running\ncurrent: scsi0: local:100/vm-100-disk-0.raw\n"), 0o644))
	defer time.AfterFunc(500*time.Millisecond, func() { _ = os.Remove(status) }).Stop() // else the task fails
	n.do("qmrenumber", 100, "newid", "101")
	n.volumes("local", 101, "101/vm-101-disk-0.raw")
}

func TestADiskThatWasTakenOutIsSparedAfterAMove(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("scsi0", "local:0.01")...)
	before, rest, _ := strings.Cut(n.conf(100), "scsi0: local:")
	_, after, _ := strings.Cut(rest, "\n")
	n.must(n.Node.Write(t.Context(), n.Path(100), before+after))
	n.must(tracker.Tracker{Files: n.Files, Catalog: n.Catalog}.Update(t.Context(), 100))
	n.do(Move, 100, "disk", "unused0", "storage", "other", "delete", "1")
	n.do(Destroy, 100)
	n.volumes("other", 100, "100/vm-100-disk-0.raw")
}

func TestTheTrashKeepsAGuestOnRequestUnlessTrashDaysDecides(t *testing.T) {
	for _, c := range []struct {
		options, request string
		wantDays         int
	}{{"", "0", 0}, {"", "1", 7}, {"trash-days: 0\n", "1", 0}, {"trash-days: 2\n", "0", 2}, {"trash-days: 2\n", "1", 2}} {
		n := newNode(t)
		n.must(n.Write(t.Context(), "datacenter.cfg", c.options))
		n.do(Create, 100, blank("scsi0", "local:0.01")...)
		n.do(Destroy, 100, "trash", c.request)
		bin := trash.Of(view.Of(n.Tree))
		entries, e1 := bin.Entries(100)
		days, e2 := bin.Days()
		n.must(errors.Join(e1, e2))
		_, err := n.Catalog.LookUp(t.Context(), "local:100/vm-100-disk-0.raw")
		if isKept := c.wantDays > 0; (err == nil) != isKept || (len(entries) == 1) != isKept {
			t.Fatalf("%+v: got the entries %v, and looking up the disk gives %v", c, entries, err)
		}
		for _, e := range entries {
			if at, expires := e.Expires(days); !expires || at.Sub(e.Time) != time.Duration(c.wantDays)*24*time.Hour {
				t.Errorf("%+v: the entry expires after %s (%v)", c, at.Sub(e.Time), expires)
			}
		}
	}
}
