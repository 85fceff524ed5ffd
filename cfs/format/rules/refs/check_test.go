package refs

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"etcpve/cfs/format"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

const protected = "nodes/n1/qemu-server/1000.conf"

func prefixed(prefix string, problems []text.Error) (lines []string) {
	for _, p := range problems {
		lines = append(lines, prefix+p.Error())
	}
	return lines
}

// difference returns the overlay that turns one tree into another.
func difference(from, to map[string]string) map[string][]byte {
	changes := map[string][]byte{}
	for path := range from {
		if _, kept := to[path]; !kept {
			changes[path] = nil
		}
	}
	for path, text := range to {
		if from[path] != text {
			changes[path] = []byte(text)
		}
	}
	return changes
}

func TestCheck(t *testing.T) {
	for name, c := range map[string]struct {
		edits [][3]string
		want  []string
	}{
		"an unrelated change": {[][3]string{{vm100, "vmbr0", "vmbr1"}}, nil},
		"a guest moves":       {[][3]string{{protected, "", "nodes/n2/qemu-server/1000.conf"}}, nil},
		"a guest moves to no node": {[][3]string{{ct101, "", "nodes/n22/lxc/101.conf"}},
			[]string{"warning nodes/n22/lxc/101.conf: node 'n22' is not a member of the cluster"}},
		"a disk on no storage": {[][3]string{{vm100, "ide2: none,media=cdrom", "sata0: nsa:8"}},
			[]string{"refused " + vm100 + ":3: sata0: storage 'nsa' does not exist"}},
		"a disk and its storage at once": {[][3]string{{vm100, "ide2: none,media=cdrom", "sata0: new:8"}, {"storage.cfg", "dir: nas", "dir: new\n\tpath /new\n\ndir: nas"}}, nil},
		"an HA resource of no guest": {[][3]string{{"ha/resources.cfg", "ct: 101\n", "ct: 101\n\nvm: 999\n"}},
			[]string{"refused ha/resources.cfg:6: vm: guest '999' does not exist"}},
		"permissions before their guest": {[][3]string{{"user.cfg", "/vms/1000", "/vms/999"}}, []string{"warning user.cfg:7: acl: guest '999' does not exist"}},
		"a group is renamed": {[][3]string{{"firewall/cluster.fw", "group web", "group www"}},
			[]string{"refused firewall/100.fw:4: action: security group 'web' is still in use"}},
		"a group is renamed with its callers": {[][3]string{{"firewall/cluster.fw", "group web", "group www"}, {"firewall/100.fw", "web", "www"}}, nil},
		"a storage is renamed": {[][3]string{{"storage.cfg", "dir: nas", "dir: san"}}, []string{
			"warning jobs.cfg:8: storage: storage 'nas' is still in use", "warning " + vm100 + ":2: scsi0: storage 'nas' is still in use",
			"warning " + vm100 + ":10: scsi0: storage 'nas' is still in use", "warning user.cfg:4: pool: storage 'nas' is still in use",
		}},
		"a storage gets another path": {[][3]string{{"storage.cfg", "/mnt/nas", "/mnt/x"}},
			[]string{"refused storage.cfg:2: path: this option is fixed: dir storage 'nas' was created with '/mnt/nas', not '/mnt/x'"}},
		"a container becomes privileged": {[][3]string{{ct101, "unprivileged: 1\n", ""}},
			[]string{"refused " + ct101 + ":1: unprivileged: this option is fixed: the container on 'local:101/vm-101-disk-0.raw' was created with '1', not '0'"}},
		"a container gets another root": {[][3]string{{ct101, "0.raw\nunprivileged: 1\n", "1.raw\n"}}, nil},
		"a protected disk is removed": {[][3]string{{protected, "scsi0:", "unused0:"}},
			[]string{"refused " + protected + ":2: scsi0: cannot be removed - protection mode enabled"}},
		"protection is lifted":  {[][3]string{{protected, "protection: 1\nscsi0:", "unused0:"}}, nil},
		"a CD-ROM drive may go": {[][3]string{{protected, "ide2: local:iso/a.iso,media=cdrom\n", ""}}, nil},
		"a protected guest is removed": {[][3]string{{protected}}, []string{
			"refused " + protected + ": cannot be removed - protection mode enabled", "warning jobs.cfg:7: vmid: guest '1000' is still in use",
			"warning replication.cfg:4: local: guest '1000' is still in use", "warning user.cfg:4: pool: guest '1000' is still in use",
			"warning user.cfg:7: acl: guest '1000' is still in use",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			before := view.New(mapFS(sample))
			p, err := Check(before, before.With(difference(sample, edited(t, c.edits...))))
			if err != nil {
				t.Fatal(err)
			}
			sameLines(t, append(prefixed("refused ", p.Refused), prefixed("warning ", p.Warnings)...), c.want...)
		})
	}
}

func TestGuardRefusesOnlyNewProblems(t *testing.T) {
	tree := pvefs.At(t.TempDir())
	if err := os.CopyFS(tree.Dir(), mapFS(edited(t, [3]string{"storage.cfg"}))); err != nil {
		t.Fatal(err)
	}
	prepend := func(line string) string {
		return fmt.Sprint(tree.Edit(Guard(t.Context()), vm100, func(old string) (string, error) { return line + old, nil }))
	}
	sameLines(t, []string{prepend("cores: 2\n"), prepend("scsi5: nas:1\n")}, "<nil>", vm100+":1: scsi5: storage 'nas' does not exist")
	if got, _ := tree.ReadFile(vm100); string(got) != "cores: 2\n"+sample[vm100] {
		t.Errorf("the file is now %q", got)
	}
}

// manyGuests returns the sample with more guests, each with its own address and firewall.
func manyGuests(n int) map[string]string {
	files := maps.Clone(sample)
	for i := range n {
		files[fmt.Sprintf("nodes/n1/qemu-server/%d.conf", 2000+i)] = fmt.Sprintf("scsi0: nas:%d/vm-disk.raw\nnet0: virtio=BC:24:11:01:%02X:%02X\n", 2000+i, i>>8, i&255)
		files[fmt.Sprintf("firewall/%d.fw", 2000+i)] = "[RULES]\nGROUP web\n"
	}
	return files
}

// ordinarySaves add a reference each.
var ordinarySaves = map[string][]byte{
	vm100:              []byte("sata0: nas:1\n" + sample[vm100]),
	"ha/resources.cfg": []byte("vm: 2000\n\n" + sample["ha/resources.cfg"]),
	"firewall/100.fw":  []byte(sample["firewall/100.fw"] + "IN DROP -dest office\n"),
	"storage.cfg":      []byte("dir: new\n\tpath /new\n\tnodes n2\n\n" + sample["storage.cfg"]),
}

func TestCheckReadsNoOtherGuest(t *testing.T) {
	before, reads := view.New(mapFS(manyGuests(50))).Recording()
	if p, err := Check(before, before.With(ordinarySaves)); err != nil || p.Refused != nil || p.Warnings != nil {
		t.Fatal(p, err)
	}
	sameLines(t, reads.Dirs(), "nodes")
	sameLines(t, reads.Files(), ".members", "corosync.conf", "firewall/100.fw", "firewall/cluster.fw", "ha/manager_status", "ha/resources.cfg",
		vm100, "nodes/n1/qemu-server/2000.conf", "storage.cfg")
}

// BenchmarkCheck checks four saves as a tool does, and updates the index and reads the findings as pmxcfs does.
func BenchmarkCheck(b *testing.B) {
	for _, n := range []int{100, 10000} {
		files, tree := manyGuests(n), pvefs.At(b.TempDir())
		for path, text := range files {
			path = tree.Path(path)
			if os.MkdirAll(filepath.Dir(path), 0o755) != nil || os.WriteFile(path, []byte(text), 0o640) != nil {
				b.Fatal("cannot write ", path)
			}
		}
		b.Run(fmt.Sprint("tool/guests=", n), func(b *testing.B) {
			for b.Loop() {
				before := view.Of(tree)
				if _, err := Check(before, before.With(ordinarySaves)); err != nil {
					b.Fatal(err)
				}
			}
		})
		b.Run(fmt.Sprint("status/guests=", n), func(b *testing.B) {
			x := indexOf(files)
			for b.Loop() {
				for path := range ordinarySaves {
					x.Update(path)
					x.Findings(path, format.Scan(path, files[path]))
				}
			}
		})
	}
}

func indexOf(files map[string]string) *Index {
	x := NewIndex("n1", func(path string) (string, bool) { text, ok := files[path]; return text, ok })
	for path := range files {
		x.Update(path)
	}
	return x
}

func allFindings(x *Index, files map[string]string) (lines []string) {
	for _, path := range slices.Sorted(maps.Keys(files)) {
		f := x.Findings(path, format.Scan(path, files[path]))
		lines = slices.Concat(lines, prefixed(path+" missing ", f.Blocking), prefixed(path+" warning ", f.Warnings))
	}
	return lines
}

func TestTheIndexReportsAProblemInBothFilesUntilItIsFixed(t *testing.T) {
	files := maps.Clone(sample)
	x := indexOf(files)
	become := func(next map[string]string) {
		changes := difference(files, next)
		clear(files)
		maps.Copy(files, next)
		for path := range changes {
			x.Update(path)
		}
	}
	for _, c := range []struct {
		edit [3]string
		want []string
	}{
		{[3]string{"firewall/cluster.fw", "IPSET bad", "IPSET worse"}, []string{
			"firewall/100.fw missing firewall/100.fw:5: source: IP set 'bad' does not exist",
			"firewall/cluster.fw warning firewall/100.fw:5: source: IP set 'bad' does not exist",
		}},
		{[3]string{ct101, "", "nodes/n22/lxc/101.conf"}, []string{
			"corosync.conf warning nodes/n22/lxc/101.conf: node 'n22' is not a member of the cluster",
			"nodes/n22/lxc/101.conf missing nodes/n22/lxc/101.conf: node 'n22' is not a member of the cluster",
		}},
		{[3]string{ct101, "mp0:", "net0: name=eth0,hwaddr=bc:24:11:00:00:01\nmp0:"}, []string{
			vm100 + " warning " + vm100 + ":7: net0: MAC address 'BC:24:11:00:00:01' is also used in " + ct101,
			ct101 + " warning " + ct101 + ":3: net0: MAC address 'BC:24:11:00:00:01' is also used in " + vm100,
		}},
		{[3]string{ct101}, []string{
			"ha/resources.cfg missing ha/resources.cfg:4: ct: guest '101' does not exist",
			"jobs.cfg warning jobs.cfg:7: vmid: guest '101' does not exist",
			"vzdump.cron warning vzdump.cron:2: vmid: guest '101' does not exist",
		}},
	} {
		become(edited(t, c.edit))
		sameLines(t, allFindings(x, files), c.want...)
		become(sample)
		sameLines(t, allFindings(x, files))
	}
}

func TestAFixedOptionIsComparedWithItsFirstValue(t *testing.T) {
	at := func(path string) string { return "dir: nas\n\tpath " + path + "\n" }
	for _, c := range []struct {
		versions []string // newest first
		problems int
	}{
		{[]string{at("/b") + "\tshared 1\n", at("/b"), at("/a")}, 1},
		{[]string{at("/a"), at("/b"), at("/a")}, 0},
		{[]string{at("/b"), "# deleted\n", at("/a")}, 0},
	} {
		got := ForbiddenChanges("storage.cfg", format.Scan("storage.cfg", c.versions[0]), slices.Values(c.versions))
		if len(got) != c.problems {
			t.Errorf("%q: got %v, want %d problems", c.versions, got, c.problems)
		}
	}
}

func TestARemovedDiskIsReportedWhileItsGuestStaysProtected(t *testing.T) {
	const on, disk = "protection: 1\n", "scsi0: nas:100/vm-100-disk-0.raw\n"
	changes := func(versions ...string) []string { // newest first
		return prefixed("", ForbiddenChanges(vm100, format.Scan(vm100, versions[0]), slices.Values(versions)))
	}
	sameLines(t, changes(on+"cores: 2\n", on, on+disk), vm100+": scsi0: was removed although protection is enabled")
	sameLines(t, changes(on+disk, on, on+disk))
	sameLines(t, changes(on, disk, on+disk))
	sameLines(t, changes(on, on+disk+"lock: rollback\n", on+disk))
}
