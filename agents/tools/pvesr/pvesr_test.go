package pvesr

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication"
	"etcpve/agents/replication/remote"
	"etcpve/cfs/cli/clitest"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/guestlist"
)

func TestGeneratedTextsAreCurrent(t *testing.T) { clitest.Generated(t, New(remote.Node{})) }

func TestCommandsAreThoseOfProxmoxVE(t *testing.T) {
	const older, limit, storage = "a copy can keep older states", "HA checks the age of a copy", "the storages of both nodes may differ"
	const compared = "copies are compared with their volumes"
	differences := map[string]string{
		"states: is no command of Proxmox VE": older, "restore: is no command of Proxmox VE": older,
		"create-local-job: --keep is no option of Proxmox VE": older, "update: --keep is no option of Proxmox VE": older,
		"activate: is no command of Proxmox VE": "it has no record of the copies to check", "run: --verify is no option of Proxmox VE": compared,
		"create-local-job: --verify-days is no option of Proxmox VE": compared, "update: --verify-days is no option of Proxmox VE": compared,
		"copies: is no command of Proxmox VE": "the copies are recorded in the cluster", "log: is no command of Proxmox VE": "it is only a method of the API there",
		"create-local-job: --max-age is no option of Proxmox VE": limit, "update: --max-age is no option of Proxmox VE": limit,
		"create-local-job: --mode is no option of Proxmox VE": "it has no synchronous replication", "update: --mode is no option of Proxmox VE": "it has no synchronous replication",
		"create-local-job: --target-storage is no option of Proxmox VE": storage, "update: --target-storage is no option of Proxmox VE": storage,
	}
	for _, m := range (remote.Node{}).Methods() {
		if command, ok := strings.CutPrefix(m.Tool, "pvesr "); ok {
			command, _, _ = strings.Cut(command, " <")
			differences[command+": is no command of Proxmox VE"] = "it replicates only within a cluster"
		}
	}
	clitest.Check(t, New(remote.Node{}), differences)
}

func TestCommandsEditTheFile(t *testing.T) {
	n := replication.Node{Tree: pvefs.At(t.TempDir()), Name: "n1", Dir: t.TempDir(), Logs: t.TempDir(), Turns: replica.Turns(t.TempDir())}
	for _, name := range []string{"nodes/n1/qemu-server/100.conf", "nodes/n2/qemu-server/101.conf"} {
		if err := os.MkdirAll(n.Tree.Path(filepath.Dir(name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(n.Tree.Path(name), []byte("memory: 64\n"), 0o640); err != nil {
			t.Fatal(err)
		}
	}
	guestlist.WriteSingleNode(t, n.Tree)
	expect := func(line, want string) {
		t.Helper()
		var out strings.Builder
		New(remote.Node{Node: n}).Run(t.Context(), strings.Fields(line), nil, &out, &out)
		file, _ := os.ReadFile(n.Tree.Path(replica.File))
		if got := strings.Join(strings.Fields(out.String()+" | "+string(file)+" |"), " "); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want it to contain %q", line, got, want)
		}
	}
	expect("create-local-job 999-0 n2", "guest '999' does not exist")
	expect("create-local-job 100-0 n9", "target 'n9' does not exist")
	expect("create-local-job 100-0 n1", "the guest is already on")
	expect("create-local-job 100-0 n2 --rate 5", "| local: 100-0 rate 5 source n1 target n2 |")
	expect("create-local-job 100-1 n2", "to target 'local/n2' already exists")
	expect("list", "JobID Target Schedule Rate Enabled 100-0 local/n2 */15 5 Yes |")
	expect("status", "100-0 Yes local/n2 - pending - 0 no copy yet |")
	expect("copies", "100 n1 live - - - - 100 n2 incomplete 100-0 - - no |")
	expect("update 100-0 --mode sync --keep 2", "older states cannot be kept with mode sync")
	expect(`set-state 100 {"local/n3":{}}`, "has no job with the target 'local/n3'")
	expect(`set-state 100 {"local/n2":{"last_try":5,"fail_count":2,"error":"lost"}}`, "| local")
	expect("status", " 2 lost |")
	expect(`set-state 100 {"local/n2":{}}`, "| local")
	expect("prepare-local-job 101-0", "no volumes specified")
	expect("prepare-local-job 101-0 --force", "{} |")
	expect("finalize-local-job 100-0 --last_sync 5", "guest '100' is on the local node")
	expect("disable 100-0", "disable 1")
	expect("schedule-now 100-0", "is disabled")
	expect("enable 100-0", "| local: 100-0 rate 5 source n1 target n2 |")
	expect("delete 100-0", "| |")

	expect("create-local-job 100-0 n2 --max-age 10", "max-age 10")
	if _, err := replica.Update(t.Context(), n.Tree, 100, func(r *replica.Record) error {
		r.Node, r.Copies["n2"] = "n1", replica.Copy{Job: "100-0", Time: 86400, Disks: map[string]replica.Disk{"scsi0": {Volume: "a:b"}}}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	expect("status", "1 the copy of 1970-01-02T00:00:00Z is older than max-age")
	expect("copies", "s no |")
	if err := os.WriteFile(n.Tree.Path("nodes/n1/qemu-server/100.conf"), []byte("scsi1: local:100/vm-100-disk-1.raw\n"), 0o640); err != nil {
		t.Fatal(err)
	}
	expect("copies", "a takeover on n2 would remove from the configuration: scsi1 (local:100/vm-100-disk-1.raw) |")
	members := n.Tree.Path(".members")
	if err := os.WriteFile(members, []byte(`{"nodename":"n1","cluster":{"quorate":1},"nodelist":{"n1":{"online":1}}}`), 0o640); err != nil {
		t.Fatal(err)
	}
	expect("copies", "100 n1 live - - - - |") // n2 has left the cluster
	if err := os.Remove(members); err != nil {
		t.Fatal(err)
	}
	expect("states 100", "Node State Time Disks n2 19700102-000000 1970-01-0")
	expect("restore 100 19700102-000000 200", "node 'n1' has no complete copy of guest 100")
	if _, err := replica.Update(t.Context(), n.Tree, 100, func(r *replica.Record) error { r.Node = "n3"; return nil }); err != nil {
		t.Fatal(err)
	}
	expect("status", "100-0 Yes local/n2 - - - 1 the guest's volumes are on node n3")
	expect("delete 100-0 --keep", "remove_job local")
	expect("delete 100-0", "remove_job full")
	expect("delete 100-0 --force", "| |")

	if err := os.WriteFile(n.Tree.Path(replica.File), []byte("local: 100-0\n\ttarget n2\n\nlocal: 100-1\n\ttarget n2\n"), 0o640); err != nil {
		t.Fatal(err)
	}
	expect("status", "100-1 Yes local/n2 - - - 1 job 100-1 is not run")
}
