package lastgood

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/series"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/await"
	"etcpve/fixtures/mounted"
	"etcpve/plugins"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start is the time from which the tests count the hours of their backups. Their guests are older.
var start = time.Now().Add(10 * time.Minute).Truncate(time.Second)

func hour(n int) int64 { return start.Add(time.Duration(n) * time.Hour).Unix() }

// A listedPlugin is a storage type whose list of backups a test provides.
type listedPlugin struct {
	storage.Plugin
	list func(context.Context, *storage.Config) ([]storage.Info, error)
}

func (listedPlugin) Activate(context.Context, *storage.Config) error { return nil }

func (p listedPlugin) List(ctx context.Context, c *storage.Config, _ storage.Query) ([]storage.Info, error) {
	return p.list(ctx, c)
}

func newCatalog(t testing.TB, dir, node string) storage.Catalog {
	tree := pvefs.At(dir)
	return storage.Catalog{Tree: tree, Node: node, Run: host.System{}, Plugins: plugins.Storage(host.System{}, tree), Locks: t.TempDir()}
}

func runAgent(t testing.TB, c storage.Catalog) {
	var running sync.WaitGroup
	running.Go(func() { _ = NewAgent(c, slog.New(slog.NewTextHandler(t.Output(), nil))).Run(t.Context()) })
	t.Cleanup(running.Wait)
}

func addGuest(t testing.TB, c storage.Catalog, vmid uint32) (seriesName string) {
	must(t, c.Tree.Save(fmt.Sprintf("nodes/%s/qemu-server/%d.conf", c.Node, vmid), []byte("memory: 64\n")))
	must(t, series.Begin(t.Context(), c.Tree, vmid))
	g, err := series.Present(c.Tree, vmid)
	must(t, err)
	return g.Series
}

func addArchive(t testing.TB, dir string, vmid uint32, created int64, seriesName string) (name string) {
	name = fmt.Sprintf("vzdump-qemu-%d-%s.vma", vmid, time.Unix(created, 0).In(host.Location()).Format("2006_01_02-15_04_05"))
	path := filepath.Join(dir, "dump", name)
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, []byte("data"), 0o600))
	must(t, os.WriteFile(series.LabelPath(path), series.Label(seriesName), 0o600))
	return name
}

// describe writes a fact as HOUR@NODE/STORAGE or as its state, with a + if there may be a newer one.
func describe(f Fact) string {
	if f.State() != Found {
		return string(f.State())
	}
	text := fmt.Sprintf("%.0f@%s/%s", f.Time.Sub(start).Hours(), f.Node, f.Storage)
	if f.IsPartial {
		text += "+"
	}
	return text
}

// awaitFacts waits until the report has one line of some facts for each guest.
func awaitFacts(t testing.TB, tree pvefs.Tree, pick func(Guest) []Fact, want ...string) {
	t.Helper()
	await.Poller{Yield: true}.Until(t, "the report", func() error {
		report, err := Read(tree, time.Now(), nil)
		if err != nil {
			return err
		}
		var lines []string
		for _, g := range report.Guests {
			line := fmt.Sprint(g.VMID)
			for _, f := range pick(g) {
				line += " " + describe(f)
			}
			lines = append(lines, line)
		}
		if !slices.Equal(lines, want) {
			return fmt.Errorf("got %q, want %q; the gaps are %v", lines, want, report.Gaps)
		}
		return nil
	})
}

func onlyBackup(g Guest) []Fact { return []Fact{g.Backup} }

func TestANodeReportsTheBackupsOfTheWholeCluster(t *testing.T) {
	t.Parallel()
	nodes := mounted.Cluster(t, 2)
	n1, n2, disk, share := newCatalog(t, nodes[0].Dir, "n1"), newCatalog(t, nodes[1].Dir, "n2"), t.TempDir(), t.TempDir()
	must(t, n1.Tree.Save(storage.File, fmt.Appendf(nil, "dir: local\n\tpath /nowhere\n\tdisable 1\n\n"+
		"dir: disk\n\tpath %s\n\tcontent backup\n\tnodes n2\n\ndir: share\n\tpath %s\n\tcontent backup\n\tshared 1\n", disk, share)))
	migrated, replaced := addGuest(t, n1, 100), addGuest(t, n1, 101)
	addGuest(t, n1, 102)
	addArchive(t, share, 100, hour(1), migrated)
	addArchive(t, disk, 100, hour(2), migrated)
	addArchive(t, disk, 100, hour(3), migrated)
	newest := addArchive(t, disk, 100, hour(4), migrated)
	addArchive(t, share, 101, hour(1), replaced)
	awaitFacts(t, n1.Tree, onlyBackup, "100 unknown", "101 unknown", "102 unknown")

	await.True(t, "n2 has the storages", func() bool { _, _, err := n2.Find("disk"); return err == nil })
	runAgent(t, n1)
	runAgent(t, n2)
	awaitFacts(t, n1.Tree, onlyBackup, "100 4@n2/disk", "101 1@/share", "102 none")

	must(t, series.Failure{VMID: 100, Created: hour(3), Reason: series.NotBooted}.Record(t.Context(), n2.Tree))
	must(t, n2.Free(t.Context(), "disk:backup/"+newest))
	must(t, n1.Tree.Remove("nodes/n1/qemu-server/101.conf"))
	addGuest(t, n1, 101)
	awaitFacts(t, n1.Tree, onlyBackup, "100 2@n2/disk", "101 none", "102 none")

	addArchive(t, share, 100, hour(5), migrated)
	n2.NoteChangedBackups("share")
	awaitFacts(t, n1.Tree, onlyBackup, "100 5@/share", "101 none", "102 none")

	nodes[1].Stop()
	awaitFacts(t, n1.Tree, onlyBackup, "100 5@/share+", "101 unknown", "102 unknown")
}

const servers = `dir: local
	path /nowhere
	disable 1

pbs: near
	server 127.0.0.1
	datastore near

pbs: far
	server 127.0.0.1
	datastore far
`

func TestWhatCountsAsGood(t *testing.T) {
	t.Parallel()
	c := newCatalog(t, mounted.Node(t, "n1"), "n1")
	must(t, c.Tree.Save(storage.File, []byte(servers)))
	must(t, c.Tree.Save("jobs.cfg", []byte("pull: copy\n\tschedule 05:00\n\tfrom near\n\tstorage far\n\nvzdump: plain\n\tschedule 02:00\n\tvmid 106\n\tdumpdir /mnt/x\n")))
	own := map[uint32]string{}
	for vmid := range uint32(7) {
		own[100+vmid] = addGuest(t, c, 100+vmid)
	}
	vm := func(vmid uint32, created int, verified string, verifiedAt int) storage.Info {
		return storage.Info{VMID: vmid, Subtype: "qemu", Series: own[vmid], Created: hour(created), Verified: verified, VerifiedAt: hour(verifiedAt)}
	}
	listings := map[string][]storage.Info{
		"near": {
			vm(100, 1, datastore.Sound, 5), vm(100, 2, datastore.Sound, 3), vm(100, 4, "", 0), vm(100, 6, datastore.Failed, 7),
			vm(101, 1, datastore.Failed, 2), vm(101, 48, "", 0),
			{VMID: 102, Subtype: "qemu", Created: hour(-5), Verified: datastore.Sound, VerifiedAt: hour(1)}, // older than the guest
			{VMID: 102, Subtype: "qemu", Created: hour(2)},
			{VMID: 103, Subtype: "lxc", Created: hour(2)},
			{VMID: 104, Subtype: "qemu", Series: own[100], Created: hour(2)},
		},
		"far": {vm(100, 2, "", 0), vm(105, 3, datastore.Sound, 4)},
	}
	isAnswering := make(chan struct{})
	c.Plugins["pbs"] = listedPlugin{c.Plugins["dir"], func(ctx context.Context, s *storage.Config) ([]storage.Info, error) {
		if s.ID == "far" {
			select {
			case <-isAnswering:
			case <-ctx.Done():
			}
		}
		return listings[s.ID], ctx.Err()
	}}
	runAgent(t, c)
	all := func(g Guest) []Fact { return []Fact{g.Backup, g.Verification, g.OffSite} }
	const unknown = " unknown unknown unknown"
	awaitFacts(t, c.Tree, all, "100 4@/near+ 5@/near+ unknown", "101"+unknown, "102 2@/near+ unknown unknown", "103"+unknown, "104"+unknown, "105"+unknown, "106"+unknown)
	close(isAnswering)
	const none = " none none none"
	awaitFacts(t, c.Tree, all, "100 4@/near 5@/near 2@/far", "101"+none, "102 2@/near none none", "103"+none, "104"+none, "105 3@/far 4@/far 3@/far", "106 unknown none none")

	late, err := Read(c.Tree, time.Now().Add(2*maxPause), nil)
	if must(t, err); late.Guests[0].Backup.State() != Unknown {
		t.Errorf("listings that were not renewed give %s, want unknown", describe(late.Guests[0].Backup))
	}
}

func TestOnlyAUsableReplicaCounts(t *testing.T) {
	t.Parallel()
	c := newCatalog(t, mounted.Node(t, "n1"), "n1")
	disks := map[string]replica.Disk{"scsi0": {Volume: "local:x"}}
	for i, copies := range []map[string]replica.Copy{
		{"n2": {Time: hour(-2), Disks: disks}, replica.Remote: {Time: hour(-1), Disks: disks}},
		{"n2": {Time: hour(-9), Disks: disks, InSync: true}},
		{"n2": {Time: hour(-1), Disks: disks, Damaged: "changed"}},
		{"n2": {Time: hour(-1), Disks: disks, Diverged: true}},
		{"n2": {Disks: disks}},
		{"n3": {Time: hour(-1), Disks: disks}},
	} {
		addGuest(t, c, 100+uint32(i))
		_, err := replica.Update(t.Context(), c.Tree, 100+uint32(i), func(r *replica.Record) error { r.Node, r.Copies = "n1", copies; return nil })
		must(t, err)
	}
	mounted.ShowMembers(t, c.Tree.Dir(), `{"nodename":"n1","cluster":{"quorate":1},"nodelist":{"n1":{"online":1},"n2":{"online":1},"n3":{"online":0}}}`)
	awaitFacts(t, c.Tree, func(g Guest) []Fact { return []Fact{g.Replica} },
		"100 -1@@remote/", "101 -0@n2/", "102 none", "103 none", "104 none", "105 unknown")
}

// manyGuests returns a node whose guests have 30 backups on each of two servers, once all are in its report.
func manyGuests(t testing.TB, vmids []uint32) storage.Catalog {
	c := newCatalog(t, mounted.Node(t, "n1"), "n1")
	must(t, c.Tree.Save(storage.File, []byte(servers)))
	var listed []storage.Info
	var want []string
	for _, vmid := range vmids {
		name := addGuest(t, c, vmid)
		for n := range 30 {
			listed = append(listed, storage.Info{VMID: vmid, Subtype: string(layout.QEMU), Series: name, Created: hour(-n), Verified: datastore.Sound})
		}
		want = append(want, fmt.Sprint(vmid, " 0@/near"))
	}
	c.Plugins["pbs"] = listedPlugin{c.Plugins["dir"], func(context.Context, *storage.Config) ([]storage.Info, error) { return listed, nil }}
	runAgent(t, c)
	awaitFacts(t, c.Tree, onlyBackup, want...)
	return c
}

func TestAListingMayNeedSeveralDocuments(t *testing.T) {
	t.Parallel()
	var vmids []uint32
	for i := range uint32(2 * maxEntriesPerPart) {
		vmids = append(vmids, 999_000_000+6*i) // two or three parts would have them all in one
	}
	manyGuests(t, vmids)
}

func BenchmarkRead3000Guests(b *testing.B) {
	var vmids []uint32
	for i := range uint32(3000) {
		vmids = append(vmids, 100+i)
	}
	c := manyGuests(b, vmids)
	for b.Loop() {
		_, err := Read(c.Tree, time.Now(), nil)
		must(b, err)
	}
}
