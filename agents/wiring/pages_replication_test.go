package wiring

import (
	"fmt"
	"strings"
	"testing"

	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/long"
)

// TestReplicationInTheBrowser replicates VMs from n1 to n2 of the same cluster, and to n3, which is a
// cluster of its own. The test writes patterns to their disks, and qemu-io looks for them in the copies.
func TestReplicationInTheBrowser(t *testing.T) {
	long.Test(t, "browser", "PAGES")
	v := newVisitor(t, "qemu-system-x86_64", "qemu-io", "openssl")
	v.visitLab(2)
	v.write("storage.cfg", ownStorage)
	for _, vmid := range []int{7510, 7511, 7512} {
		file := fmt.Sprintf("nodes/n1/qemu-server/%d.conf", vmid)
		v.write(file, "name: copied\nmemory: 32\nacpi: 0\nscsi0: own:0.01,format=raw\n")
		v.saved(file, "-disk-0")
	}
	v.enterAsRoot()
	v.part("older states", (*visitor).keepsOlderStates)
	v.part("synchronous", (*visitor).replicatesSynchronously)
	v.part("other cluster", (*visitor).replicatesToOtherCluster)
}

const ownStorage = "dir: own\n\tpath /run/etcpve/own\n\tcontent images\n"

// usesPattern writes a byte to the start of a stopped VM's disk on a node, or reads and verifies it.
func (v *visitor) usesPattern(verb string, node, vmid, pattern int) {
	v.Helper()
	v.onNode(node, fmt.Sprintf("qemu-io -f raw -c '%s -P %d 0 4k' /run/etcpve/own/images/%d/vm-%[3]d-disk-0.raw", verb, pattern, vmid))
}

func (v *visitor) keepsOlderStates() {
	v.usesPattern("write", 1, 7510, 1)
	v.does("#/guest/7510/replication", "Replication: Add", "target=n2", "schedule=2099-01-01", "keep=2", "Add", ".", "7510-0: Run now", "7510 n2: States")
	v.until(`all("tbody tr").length === 1`)
	v.usesPattern("read", 2, 7510, 1)
	v.usesPattern("write", 1, 7510, 2)
	v.does("Close", "7510-0: Run now", "7510 n2: States")
	v.until(`all("tbody tr").length === 2`)
	v.usesPattern("read", 2, 7510, 2)
	v.does("*: Restore as new guest", "newid=7519", "Restore", "Close")
	v.saved("nodes/n2/qemu-server/7519.conf", "vm-7519-disk-0")
}

func (v *visitor) replicatesSynchronously() {
	v.usesPattern("write", 1, 7511, 3)
	v.does("#/guest/7511/replication", "Start", ".", "Replication: Add", "target=n2", "mode=sync", "Add", ".")
	v.until(`all("tbody .state.good").some((state) => state.innerText === "in sync")`)
	v.prints(1, "exec -a pvesh pveagent create /nodes/n1/qemu/7511/monitor --command 'info block-jobs'", "mirror")
	v.does("Stop", "Stop", ".", "!in sync")
	v.usesPattern("read", 2, 7511, 3)
}

func (v *visitor) replicatesToOtherCluster() {
	v.lab.Do("node", "3")
	other := *v
	other.tree = pvefs.At(v.lab.Path(3, ""))
	other.open(v.lab.Forward(3, 8006))
	other.write("storage.cfg", ownStorage)
	other.addUser("site1@pve", "/", "Administrator")
	other.write("user.cfg", other.read("user.cfg")+"token:site1@pve!copy:0:0::\n")
	other.write("priv/token.cfg", "site1@pve!copy 4-5-6-7\n")
	other.enterAsRoot()
	_, fingerprint, _ := strings.Cut(v.prints(3, "openssl x509 -in /etc/pve/nodes/n3/pve-ssl.pem -noout -fingerprint -sha256", "="), "=")

	v.usesPattern("write", 1, 7512, 4)
	v.does("#/replication/otherClusters", "Other clusters: Add", "name=dr", "host=10.77.0.3", "token-id=site1@pve!copy", "secret=4-5-6-7", "fingerprint="+fingerprint, "Add", ".")
	v.does("Jobs to other clusters: Add", "vmid=7512", "remote=dr", "schedule=2099-01-01", "target-vmid=7612", "Add", ".", "?never", "7512: Run now", ".", "!never")
	v.until(`all('[aria-label="Guests replicated between clusters"] .state.busy').length === 0`)
	v.usesPattern("read", 3, 7612, 4)
	other.does("#/replication/otherClusters", "?7612 copied", "?standby", "7612: Test start", "newid=7712", "Test start", ".", "#/guest/7712", "Stop", "Stop", ".")
	v.usesPattern("read", 3, 7712, 4)
	v.part("tour", func(v *visitor) { v.toursInAllLanguages("^#/replication") })

	v.usesPattern("write", 1, 7512, 5)
	v.does("#/replication/otherClusters", "7512: Fail over", "?No data is lost", "start=0", "Fail over", ".", "!live here")
	other.does("#/replication/otherClusters", "?live here")
	v.usesPattern("read", 3, 7612, 5)
	v.usesPattern("write", 3, 7612, 6)
	v.until(`all('[aria-label="Guests replicated between clusters"] [aria-label="7512: More"]').some((more) => !more.click())`)
	v.does("Fail back", "start=0", "Fail back", ".", "?live here")
	v.usesPattern("read", 1, 7512, 6)
}
