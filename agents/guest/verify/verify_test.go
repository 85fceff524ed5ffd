package verify

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"etcpve/agents/guest/kinds"
	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/guestlist"
	"etcpve/plugins"
)

type processes struct {
	kinds.Runner
	vmids []uint32
}

func (p processes) Started() ([]uint32, error) { return p.vmids, nil }
func (p processes) Alive(uint32) bool          { return true }

// healthy makes VM 100 with a snapshot, in a plain directory.
const healthy = `set -e
mkdir -p nodes/n1/qemu-server nodes/n1/tasks nodes/n2/qemu-server .holders .trash/101 priv/inventory priv/replication disks/images/100 disks/images/101
printf 'dir: local\n\tpath %s/disks\n\tcontent images\n\n' "$PWD" > storage.cfg
conf=nodes/n1/qemu-server/100.conf disk=disks/images/100/vm-100-disk-0.qcow2 other=disks/images/101/vm-101-disk-0.raw
qemu-img create -q -f qcow2 $disk 1M; qemu-img snapshot -c first $disk
printf 'scsi0: local:100/vm-100-disk-0.qcow2\n\n[first]\nscsi0: local:100/vm-100-disk-0.qcow2\n' > $conf
hold() { printf 'node: %s\nkind: qemu\nstate: running\n' $2 > .holders/$1; }
task() { printf 'type: %s\nid: %s\n%s\n' "$@" > nodes/n1/tasks/UPID:n1:00000001:00000001:00000001:$1:$2:root@pam:; }
`

func TestFindings(t *testing.T) {
	if _, err := exec.LookPath("qemu-img"); err != nil {
		t.Skip(err)
	}
	for _, tc := range []struct {
		name, damage string
		running      []uint32
		want         string
	}{
		{"stopped", "", nil, ""},
		{"running", "hold 100 n1", []uint32{100}, ""},
		{"deleted volume", "rm $disk", nil, "missing-volume 100"},
		{"undefined storage", "sed -i '1i scsi1: gone:vm-100-disk-0' $conf", nil, "not-checked 100"},
		{"unmounted storage", `sed -i '2i \\tis_mountpoint 1' storage.cfg; rm $disk`, nil, "not-checked 0"},
		{"orphan", "touch $other", nil, "orphan-volume 101"},
		{"left by a migration", "touch $other; echo 'scsi0: local:101/vm-101-disk-0.raw' > nodes/n2/qemu-server/101.conf", nil, "orphan-volume 101"},
		{"named by its path", `touch $other; sed -i "1i scsi1: $PWD/$other" $conf`, nil, ""},
		{"second name of a storage", `printf 'dir: alias\n\tpath %s/disks\n\tcontent images\n' "$PWD" >> storage.cfg`, nil, ""},
		{"in the trash", `touch $other; printf 'reason: volume\ntime: 2026-01-01T00:00:00Z\nnode: n1\nvolume: local:101/vm-101-disk-0.raw\n' > .trash/101/a.info`, nil, ""},
		{"replicated copy", `touch $other nodes/n2/qemu-server/101.conf
			echo '{"node":"n2","copies":{"n1":{"time":1,"disks":{"scsi0":{"volume":"local:101/vm-101-disk-0.raw"}}}}}' > priv/replication/101`, nil, ""},
		{"unreadable owner", "touch $other nodes/n2/qemu-server/101.conf; echo '{' > priv/replication/101", nil, "not-checked 101"},
		{"deleted snapshot", "qemu-img snapshot -d first $disk", nil, "missing-snapshot 100"},
		{"unknown snapshot", "qemu-img snapshot -c second $disk", nil, "orphan-snapshot 100"},
		{"half a snapshot", "echo 'snapstate: prepare' >> $conf", nil, "incomplete-snapshot 100"},
		{"lock of an ended task", "sed -i '1i lock: migrate' $conf; task qmigrate 100 'status: OK'", nil, "stale-lock 100"},
		{"lock of a running task", "sed -i '1i lock: migrate' $conf; task qmigrate 100", nil, "not-checked 100"},
		{"lock of a backup job", "sed -i '1i lock: backup' $conf; task vzdump '' 'guest: qemu 100'", nil, "not-checked 100"},
		{"lock beside the backup of another guest", "sed -i '1i lock: backup' $conf; task vzdump '' 'guest: qemu 101'", nil, "not-checked 101, stale-lock 100"},
		{"hibernated", "sed -i '1i lock: suspended' $conf", nil, ""},
		{"standby", `sed -i '1i lock: migrate' $conf; mkdir -p priv/replication; echo '{"version":1,"node":"@remote"}' > priv/replication/100`, nil, ""},
		{"saved memory without a lock", `cp $disk $(dirname $disk)/vm-100-state-a.raw; sed -i '1i vmstate: local:100/vm-100-state-a.raw' $conf`, nil, "stale-memory 100"},
		{"held but stopped", "hold 100 n1", nil, "stale-record 100"},
		{"running but not held", "", []uint32{100}, "stale-record 100"},
		{"record without a guest", `echo '{"volumes":{"local:101/vm-101-disk-0.raw":{}}}' > priv/inventory/101`, nil, "stale-record 101"},
		{"moved file", "hold 100 n1; mv $conf nodes/n2/qemu-server", []uint32{100}, "runs-elsewhere 100"},
		{"deleted file", "hold 101 n1", []uint32{101}, "runs-without-config 101"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			tree := pvefs.At(t.TempDir())
			shell := func(script string) string {
				out, err := exec.Command("sh", "-c", "cd "+tree.Dir()+"\n"+script).CombinedOutput()
				if err != nil {
					t.Fatalf("%v: %s", err, out)
				}
				return string(out)
			}
			const listFiles = "\nfind . -type f -printf '%p %T@\n'"
			shell(healthy + tc.damage)
			guestlist.WriteSingleNode(t, tree)
			before := shell(listFiles)
			n := Node{Runners: map[layout.Kind]kinds.Runner{layout.QEMU: processes{vmids: tc.running}},
				Catalog: storage.Catalog{Tree: tree, Node: "n1", Locks: t.TempDir(), Run: host.System{}, Plugins: plugins.Storage(host.System{}, tree)}}
			report, err := n.Check(t.Context())
			if got := summarize(report.Findings); got != tc.want || err != nil {
				t.Errorf("got %+v, %v; want %q", report.Findings, err, tc.want)
			}
			if after := shell(listFiles); after != before {
				t.Errorf("the check has changed files: got\n%swant\n%s", after, before)
			}
		})
	}
}

func summarize(findings []Finding) string {
	var all []string
	for _, f := range findings {
		all = append(all, fmt.Sprint(f.Kind, " ", f.VMID))
	}
	return strings.Join(all, ", ")
}

func TestReportsOfNodesAreMerged(t *testing.T) {
	got := summarize(Collect(t.Context(), []string{"n1", "n2", "n3"}, func(_ context.Context, node string) (Report, error) {
		if node == "n3" {
			return Report{}, errors.New("it is offline")
		}
		return Report{Running: []uint32{100}, Findings: []Finding{{Kind: OrphanVolume, VMID: 101}}}, nil
	}))
	if want := "not-checked 0, runs-twice 100, orphan-volume 101"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOnlyLastingDifferencesAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		looks := [][]Finding{{{Kind: StaleLock, VMID: 100}, {Kind: StaleLock, VMID: 101}}, {{Kind: StaleLock, VMID: 101}, {Kind: StaleLock, VMID: 102}, {Kind: NotChecked, VMID: 103}}}
		found, err := collectLasting(t.Context(), []string{"n1"}, func(context.Context, string) (r Report, _ error) {
			r.Findings = looks[0]
			looks = slices.Delete(looks, 0, 1)
			return r, nil
		})
		if got, want := summarize(found), "stale-lock 101, not-checked 103"; got != want || err != nil {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	})
}
