package wiring

import (
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"etcpve/agents/rest/resttest"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/programs"
)

// newClusterCommand matches a command of the guide that runs on the new cluster, with its continued lines.
var newClusterCommand = regexp.MustCompile(`(?m)^new# ((?:.*\\e\n)*.*)$`)

// TestAClusterMovesInNodeByNode runs the commands that etcpve-switch(7) gives for the new cluster. Files
// stand in for Proxmox VE: what its commands copy over, and the disks of its VMs 100 and 101.
func TestAClusterMovesInNodeByNode(t *testing.T) {
	if testing.Short() || os.Getuid() != 0 {
		t.Skip("starts a VM, which needs root")
	}
	run, err := os.MkdirTemp("", "pa")
	if err != nil {
		t.Fatal(err)
	}
	n := &node{T: t, dir: t.TempDir(), run: run}
	n.tree = pvefs.At(filepath.Join(n.dir, "pve"))
	n.mounted()
	t.Cleanup(n.end)
	programs.Install(t, n.dir, "pveagent")
	people := resttest.In(t, n.tree.Dir())
	n.begin()

	hash, err := exec.Command("openssl", "passwd", "-5", "ann's password").Output()
	n.must(err)
	const rules = "[OPTIONS]\nenable: 1\n\n[RULES]\nIN ACCEPT -source +dc/admins\n"
	disk, old := strings.Repeat("data", 1<<18), fstest.MapFS{}
	for path, text := range map[string]string{
		"old-pve/datacenter.cfg":               "keyboard: en-us\n",
		"old-pve/storage.cfg":                  "dir: nas\n\tpath " + n.dir + "/home/nas\n\tcontent images\n\tshared 1\n",
		"old-pve/user.cfg":                     "user:ann@pve:1:0::::::\n\npool:web::100,101::\n\nacl:1:/pool/web:ann@pve:PVEPoolUser:\nacl:1:/vms/100:ann@pve:PVEVMUser:\n",
		"old-pve/priv/shadow.cfg":              "ann:" + strings.TrimSpace(string(hash)) + ":\n",
		"old-pve/firewall/100.fw":              rules,
		"old-pve/firewall/cluster.fw":          "[IPSET admins]\n192.0.2.5\n",
		"old-pve/ha/resources.cfg":             "vm: 101\n",
		"old-pve/nodes/a/qemu-server/101.conf": "scsi0: nas:101/vm-101-disk-0.raw,size=1M\n",
		"100.conf":                             "memory: 32\nname: web\nscsi0: nas:100/vm-100-disk-0.raw,size=1M\n",
		"nas/images/100/vm-100-disk-0.raw":     disk,
		"nas/images/101/vm-101-disk-0.raw":     disk,
	} {
		old[path] = &fstest.MapFile{Data: []byte(text)}
	}
	home := filepath.Join(n.dir, "home")
	n.must(os.CopyFS(home, old))

	page, err := os.ReadFile("../../man/etcpve-switch.7")
	n.must(err)
	tools := ""
	for _, name := range []string{"qm", "pvesh", "pveum", "pvenode"} {
		tools += fmt.Sprintf("%s() { %s/pveagent --pve %s --node n1 --run %s %[1]s \"$@\"; }\n", name, n.dir, n.tree.Dir(), n.run)
	}
	for _, match := range newClusterCommand.FindAllStringSubmatch(string(page), -1) {
		shell := exec.Command("sh", "-ec", tools+strings.NewReplacer(`\e`, `\`, "/etc/pve", n.tree.Dir()).Replace(match[1]))
		shell.Dir = home
		if out, err := shell.CombinedOutput(); err != nil || strings.Contains(string(out), "cp: ") {
			t.Fatalf("%s: %v\n%s", match[1], err, out)
		}
	}

	n.awaitStatus("guest: running")
	d := &desk{n, people.Serve(n.env().newREST(slog.New(slog.DiscardHandler)).Methods), people}
	d.succeed("", "POST /access/ticket", "username", "ann@pve", "password", "ann's password")
	if got := d.succeed(d.session("ann@pve"), "GET /cluster/resources", "type", "vm"); !strings.Contains(got, `"pool":"web"`) || strings.Count(got, `"vmid"`) != 1 {
		t.Errorf("ann sees %s, want VM 100 in the pool web", got)
	}
	if got := d.succeed(d.administrator(), "GET /cluster/nextid"); !strings.Contains(got, `"5000"`) {
		t.Errorf("the next VMID is %s, want 5000", got)
	}
	for path, want := range map[string]string{
		n.tree.Path("firewall/100.fw"): rules, home + "/nas/images/100/vm-100-disk-0.raw": disk, home + "/nas/images/101/vm-101-disk-0.raw": disk,
	} {
		if got, err := os.ReadFile(path); string(got) != want {
			t.Errorf("%s has changed: %.100q, %v", path, got, err)
		}
	}
}
