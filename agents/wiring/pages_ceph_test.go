package wiring

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	browser "github.com/chromedp/chromedp"

	"etcpve/fixtures/long"
	"etcpve/fixtures/programs"
)

const cephFile = "ceph/cluster.cfg"

// TestCephInTheBrowser sets up a real Ceph on one node, operates it, and asks Ceph's own tools
// for each result. Its first OSDs are files, and its disks are loop devices.
func TestCephInTheBrowser(t *testing.T) {
	long.Test(t, "ceph-api", "CEPH")
	v := newVisitor(t, "ceph", "ceph-mon", "ceph-mgr", "ceph-mds", "ceph-osd", "rbd")
	programs.Install(v, v.dir, "pverados")
	mapper, err := filepath.Abs("../../fixtures/lab/testdata/loopmapper")
	v.must(err)
	t.Setenv("PATH", mapper+":"+os.Getenv("PATH"))
	v.must(os.WriteFile(v.dir+"/apt-get", []byte("#!/bin/sh\necho the test installs nothing; exit 1\n"), 0o755))
	v.visitLab(1)
	v.enterAsRoot()
	v.part("wizard", (*visitor).setsUpCeph)
	if t.Failed() {
		t.Fatal(v.read(cephFile), v.read(".status/"+cephFile))
	}
	v.part("pool for a guest", (*visitor).usesCephPool)
	v.part("flag", (*visitor).setsCephFlag)
	v.part("installation", (*visitor).findsCephInstalled)
	v.part("old keys", (*visitor).offersNewCephKeys)
	v.part("dead node", (*visitor).removesDeadCephNode)
	v.part("OSD", (*visitor).takesOSDOut)
	v.part("disk", (*visitor).replacesCephDisk)
	v.part("CephFS", (*visitor).addsCephFS)
	v.part("tour", func(v *visitor) { v.toursInAllLanguages("^#/ceph") })
	v.part("removal of a pool", (*visitor).removesCephPool)
	v.part("no monitor", (*visitor).losesCephMonitor)
}

// cephSays waits until Ceph's command line tool prints something that matches a pattern.
func (v *visitor) cephSays(command, pattern string) {
	v.Helper()
	v.prints(1, "timeout 60 ceph 2>/dev/null "+command, pattern)
}

func (v *visitor) setsUpCeph() {
	v.does("#/ceph", "Configure Ceph: Create", "network=\n", "network=10.77.0.0/24", "size=2", "Create", ".")
	v.saved("ceph.conf", "10.77.0.0/24")
	const busyMachine = "[global]\n\tmon_data_avail_warn = 1\n\tmon_data_avail_crit = 1\n\tmon_warn_on_slow_ping_time = 60000\n"
	v.write("ceph.conf", strings.Replace(v.read("ceph.conf"), "[global]\n", busyMachine, 1))
	v.does("Monitors: Add", "Add", ".", "?1 of 1 in quorum", "?OSDs: 0.")
	v.cephSays("mon stat", "quorum 0 n1")

	text := v.read(cephFile)
	for _, name := range []string{"a", "b", "c"} {
		text += fmt.Sprintf("\nosd: n1-%s\n\tnode n1\n\tfile 2G\n", name)
	}
	v.write(cephFile, text)
	v.does("?3 of 3 up, 3 in", "Pool for guests: Add", "name=vm", "pg_num=8", "pg_autoscale_mode=off")
	v.until(`all("[name=size]").some((size) => (size.value || size.placeholder) === "2")`)
	v.does("Add", ".", "!Pool for guests", "?Ceph is healthy")
	v.cephSays("health", "^HEALTH_OK")
	v.cephSays("osd pool ls detail", `'vm' replicated size 2 min_size 2 .* pg_num 8 `)
}

// usesCephPool creates a VM on the pool's storage, and changes the pool.
func (v *visitor) usesCephPool() {
	v.does("Create VM", "vmid=150", "scsi0:storage=vm", "scsi0:size=0.01", "Create", ".")
	v.prints(1, "rbd ls vm", "vm-150-disk-0")
	v.does("#/ceph/pools", "?2 copies, at least 2")
	before := v.read(cephFile)
	v.does("vm: Edit", "Save", ".")
	if got := v.read(cephFile); got != before {
		v.Errorf("after a save without a change:\n%s\nwant:\n%s", got, before)
	}
	v.does("vm: Edit", "size=3", "Save", ".", "?3 copies, at least 2")
	if gone, come := changedLines(before, v.read(cephFile)); !isOneValue(gone, come, "2", "3") {
		v.Errorf("a new size has changed %q to %q", gone, come)
	}
	v.cephSays("osd pool get vm size", "size: 3")
}

// setsCephFlag follows a warning from the datacenter's summary to Ceph's.
func (v *visitor) setsCephFlag() {
	v.does("#/ceph/cephFlags", "noout: Enable", "?Stopped OSDs are not marked out", "Enable", ".")
	v.cephSays("osd dump", "flags .*noout")
	v.does("#/cluster")
	v.until(`all(".to-do li").some((item) => item.innerText.includes("noout") && !item.querySelector("a").click())`)
	v.does("?Ceph has warnings", "noout flag(s) set", "OSDMAP_FLAGS: Mute", "?Ceph is healthy", "?noout flag(s) set (silenced)")
	v.cephSays("health", `^HEALTH_OK \(muted: OSDMAP_FLAGS`)
	v.savesPictures("ceph-mute")
	v.does("OSDMAP_FLAGS: Unmute", "?Ceph has warnings", "Flags", "noout: Disable", "Disable", ".", "#/ceph/summary", "?Ceph is healthy")
	v.cephSays("health", "^HEALTH_OK\n")
}

func (v *visitor) findsCephInstalled() {
	v.does("#/ceph/daemons", "Install Ceph", "node=n1", "Install", ".", "#/node/n1/tasks", "@Install Ceph", "?installed ", "?TASK OK", "Close")
}

// offersNewCephKeys shows the page a health check that only Ceph 19.2.6 and later have. The task then asks the real Ceph.
func (v *visitor) offersNewCephKeys() {
	v.alters("/cluster/ceph/status", `(s) => ({ ...s, health: { status: "HEALTH_ERR", checks: { AUTH_INSECURE_SERVICE_KEY_TYPE: { severity: "HEALTH_ERR", summary: { message: "old keys" } } } } })`)
	v.does("#/ceph/summary", "old keys", "*: Rotate Ceph keys", "clients=1")
	v.savesPictures("ceph-keys")
	v.press("Start")
	v.prints(1, "pveagent pvenode task list --typefilter cephrotatekeys --output-format json", `"status":"(OK|the monitors know only keys of the type aes)`)
	v.do(browser.Reload())
}

// removesDeadCephNode removes a node that has left the cluster.
func (v *visitor) removesDeadCephNode() {
	before := v.read(cephFile)
	defer v.write(cephFile, before)
	v.write(cephFile, before+"\nnode: n9\n\tservices mgr\n")
	v.does("#/ceph/daemons", "Remove a dead node", "name=\n", "name=n9", "proof=n9")
	v.savesPictures("ceph-dead-node")
	v.does("Remove", ".")
	v.saved(cephFile, "node: n9\n\tservices none\n")
}

// takesOSDOut stops an OSD, is refused a second one, and brings the first one back.
func (v *visitor) takesOSDOut() {
	shows := func(osd, state string) {
		v.Helper()
		v.until(`all("tbody tr").some(({ cells }) => cells[0]?.innerText === %q && cells[1].innerText === %q)`, osd, state)
	}
	v.does("#/ceph/osds")
	v.until(`all("tbody .branch").map((name) => name.innerText).join() === "default,n1,osd.0,osd.1,osd.2"`)
	v.does("osd.2: More", "Stop", "?Ceph confirms that this is safe", "Stop", ".")
	shows("osd.2", "down, in")
	v.cephSays("osd dump", `osd\.2 down in`)
	v.does("#/ceph/summary", "?2 of 3 up, 3 in", "?1 osds down", "?are missing", "#/ceph/osds")
	v.does("osd.1: More", "Stop", "?Ceph does not confirm that this is safe", "Cancel")
	v.does("osd.2: More", "Mark out", "Mark out", ".")
	shows("osd.2", "down, out")
	v.cephSays("osd dump", `osd\.2 down out`)
	v.does("osd.2: More", "Mark in", ".", "osd.2: More", "Start", ".")
	shows("osd.2", "running, in")
	v.cephSays("osd dump", `osd\.2 up +in`)
	v.does("osd.2: Details", "?Disk (block)", "Close")
}

// replacesCephDisk adds an OSD on a disk, moves it to another one, and removes it.
func (v *visitor) replacesCephDisk() {
	v.Cleanup(func() {
		v.onNode(1, "for disk in "+v.dir+"/*.disk; do losetup -nO NAME -j $disk | xargs -r losetup -d; done")
	})
	v.onNode(1, "add-disks "+v.dir+" old new")
	first, second := v.prints(1, "readlink /dev/disk/by-id/wwn-old", "loop"), v.prints(1, "readlink /dev/disk/by-id/wwn-new", "loop")
	isOn := func(disk string) {
		v.Helper()
		v.cephSays("osd dump", `osd\.3 up +in`)
		v.prints(1, "ceph-volume lvm list 3 2>/dev/null", `devices +`+disk+`\n`)
	}
	isBlank := func(disk string) { v.prints(1, "wipefs "+disk+" | wc -l", "^0") }

	v.onNode(1, "ceph osd pool set $(ceph osd pool ls | head -n 1) min_size 1") // the manager's pool has two replicas, and must do without one
	v.does("#/ceph/osds", "OSDs: Add", "dev="+first, "crush-device-class=ssd", "Add", ".")
	isOn(first)
	v.cephSays("osd crush get-device-class 3", "ssd")
	v.does("osd.3: More", "Replace the disk", "dev="+second, "proof=osd.3", "Replace", ".")
	isOn(second)
	isBlank(first)
	v.does("osd.3: More", "Mark out", "Mark out", ".")
	v.cephSays("osd safe-to-destroy 3 2>&1", "are safe")
	v.does("osd.3: More", "Stop", "Stop", ".")
	v.until(`all("tbody tr").some(({ cells }) => cells[0]?.innerText === "osd.3" && cells[1].innerText === "down, out")`)
	v.does("osd.3: More", "Remove", "proof=osd.3", "Remove", ".", "!osd.3")
	v.cephSays("osd ls", `^0\n1\n2\n$`)
	isBlank(second)
}

func (v *visitor) addsCephFS() {
	v.does("#/ceph/cephFS", "Metadata servers: Add", "Add", ".", "?standby", "CephFS: Add", "pg_num=8", "add-storage=0", "Add", ".", "?cephfs_data", "?active (cephfs)")
	v.cephSays("mds stat", "n1=up:active")
}

// removesCephPool is refused while a guest has a disk there, unless it is forced.
func (v *visitor) removesCephPool() {
	v.does("#/ceph/pools", "vm: Remove", "?These storages keep their data there: vm", "proof=vm", "Remove")
	v.returnsToFailedForm()
	v.prints(1, "rbd ls vm", "vm-150-disk-0")
	v.does("proof=vm", "force=1", "Remove", ".")
	v.prints(1, "grep -c rbd: /etc/pve/storage.cfg; true", "^0")
	v.cephSays("osd pool ls | grep -cx vm; true", "^0")
}

// losesCephMonitor stops the only monitor, after which no health may be shown, and starts it again.
func (v *visitor) losesCephMonitor() {
	v.does("#/ceph/daemons", "mon.n1: More", "Stop", "?Ceph does not confirm", "force=1", "Stop", ".")
	v.does("#/ceph/summary", "?its health is unknown", "!in quorum", "#/ceph/daemons", "mon.n1: Start", ".", "#/ceph/summary", "?1 of 1 in quorum")
}
