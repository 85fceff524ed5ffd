package wiring

import (
	"os"
	"slices"
	"testing"

	"etcpve/fixtures/long"
)

// upgradingApt has one update until it has installed it. It fails while the node has a certain file.
const upgradingApt = `#!/bin/sh
case "$*" in
*--simulate*) [ -e /run/etcpve/upgraded ] || echo 'Inst bash [1.0] (99.0 Debian:12/stable [amd64])' ;;
*dist-upgrade*) [ ! -e /run/etcpve/broken ] || exit 100; date +%s%N >/run/etcpve/upgraded ;;
esac
`

// TestMaintenanceAndFailuresInTheBrowser updates and drains three nodes, and then loses one after the other.
func TestMaintenanceAndFailuresInTheBrowser(t *testing.T) {
	long.Test(t, "browser")
	v := newVisitor(t, "qemu-system-x86_64", "qemu-img")
	v.must(os.WriteFile(v.dir+"/apt-get", []byte(upgradingApt), 0o755))
	v.visitLab(3)
	v.enter(visitorName)
	v.part("rolling update", (*visitor).updatesAllNodes)
	v.onNode(1, "pveagent qm create 100 --name shop --memory 32 --scsi0 local:0.001")
	v.onNode(3, "pveagent qm create 103 --name mail --memory 32 --scsi0 local:0.001 && pveagent qm create 104 --name wiki --memory 32")
	v.part("drain", (*visitor).showsADrain)
	v.part("jobs", (*visitor).showsEachNodesRun)
	v.part("replication", (*visitor).asksAboutReplication)
	v.part("unprotected", (*visitor).marksAnUnprotectedGuest)
	v.part("failover", (*visitor).remembersAFailover)
	v.part("quorum", (*visitor).goesOnAlone)
}

func (v *visitor) updatesAllNodes() {
	v.does("#/updates", "?99.0", "?n1, n2, n3") // so no node uses the machine's apt-get
	v.onNode(2, "touch /run/etcpve/broken")
	v.does("Rolling update: Start", "reboot=never", "Start", "?exit status 100")
	v.savesPictures("failed-update")
	if _, err := v.lab.Exec(3, "test -e /run/etcpve/upgraded"); err == nil {
		v.Error("n3 was upgraded after n2 had failed")
	}
	v.onNode(2, "rm /run/etcpve/broken")
	v.does("Rolling update: Resume", "!exit status 100")
	var times []string
	for node := 1; node <= 3; node++ {
		times = append(times, v.prints(node, "cat /run/etcpve/upgraded", `^\d+`))
	}
	if !slices.IsSorted(times) {
		v.Errorf("the nodes were upgraded at %v, want one after the other", times)
	}
	v.until(`all("[aria-label='Rolling update: Start']").length`)
}

func (v *visitor) showsADrain() {
	v.does("#/node/n2/maintenance", "*: Drain", "Drain", ".", "?n2 (drained)", "#/nodes")
	v.until(`all("td .state.warn").some((state) => state.textContent === "drained")`)
	v.savesPictures("drained-node")
	v.does("#/guest/100", "Migrate")
	v.until(`all("[name=target]")[0].value === "n3"`)
	v.does("target=n2", "?n2 is drained for maintenance")
	v.savesPictures("migrate-to-drained")
	v.press("Cancel")
	v.onNode(1, "pveagent pvenode undrain n2")
	v.does("!(drained)")
}

func (v *visitor) showsEachNodesRun() {
	v.onNode(1, "pveagent pvesh create /cluster/backup --id nightly --comment Nightly --schedule 2099-01-01 --vmid 100,103 --storage local")
	v.does("#/backupJobs", "nightly: Run now", "Run now", ".")
	v.until(`all("td button .state.good").map((run) => run.textContent.slice(0, 3)).join() === "n1:,n3:"`)
	v.savesPictures("job-runs")
	v.does("nightly: More", "Edit", "?2 selected", "selection=all", "selection=these", "?2 selected", "Cancel")
	v.does("#/guest/100/backups", "*: More", "Restore as new guest", "node=n2", "vmid=120", "Restore", ".")
	v.saved("nodes/n2/qemu-server/120.conf", "name: shop")
}

func (v *visitor) asksAboutReplication() {
	v.does("#/replication", "Replication: Add", "guest=100")
	v.isBlocked("no volume on a local storage")
	v.write("storage.cfg", v.read("storage.cfg")+"\n"+ownStorage+"\tnodes n1\n\ndir: spare\n\tpath /run/etcpve/spare\n\tcontent images\n")
	v.onNode(1, "pveagent qm create 105 --name files --memory 32 --scsi0 own:0.001")
	v.does("Replication: Add", "guest=105", "target=n2", "?storage 'own' is not available on node 'n2'")
	v.until(`[...all("[name=target-storage]")[0].options].map((o) => o.value).join() === ",spare"`)
	v.savesPictures("replication-obstacle")
	v.does("target-storage=spare", "schedule=2099-01-01", "Add", ".", "105-0: Run now")
	v.until(`all('[aria-label="Copies"] .state').some((state) => state.textContent === "complete")`)
	v.onNode(2, "ls /run/etcpve/spare/images/105/*disk-0*")
	v.onNode(1, "pveagent pvesr disable 105-0")
}

// marksAnUnprotectedGuest gives an HA guest a disk that only its node has.
func (v *visitor) marksAnUnprotectedGuest() {
	v.onNode(1, `pveagent pvesm add dir near --path /run/etcpve/near --content images &&
		pveagent qm create 107 --name bound --memory 32 --scsi0 local:0.001 && pveagent ha-manager add vm:107 --state started`)
	v.prints(1, "pveagent qm status 107", "running")
	v.does("#/highAvailability", "?Armed: the guests")
	v.onNode(1, "pveagent qm set 107 --scsi1 near:0.001")
	v.does("?some guests would not be restarted", "?local disks and no replication job: vm:107", "?not protected", "!Armed: the guests")
	v.savesPictures("unprotected")
	v.does("#/guest/107", "?vm:107 would not survive the loss of node n1")
	v.savesPictures("unprotected-guest")
	v.onNode(1, "pveagent ha-manager remove vm:107 && pveagent qm stop 107")
}

// remembersAFailover loses n3, which has a running HA guest, and one that HA leaves there.
func (v *visitor) remembersAFailover() {
	v.onNode(3, `pveagent ha-manager add vm:104 --state started && pveagent ha-manager rules add node-affinity prefer-n3 --resources vm:104 --nodes n3 &&
		pveagent qm create 106 --name idle --memory 32 && pveagent ha-manager add vm:106 --state disabled`)
	v.does("#/highAvailability", "vm:104: Remove", "?These are removed with it: HA rule prefer-n3.", "Cancel")
	v.prints(3, "pveagent qm status 104", "running")
	v.prints(1, "pveagent ha-manager status", `vm:106 \(n3, disabled`)
	v.does("State: If a node fails", "node=n3", "?recover on n")
	v.savesPictures("failure-plan")
	v.does("Close", "#/guest/104", "Migrate", "target=n1")
	v.isWarned("n1 will not keep the guest: HA moves it to n3")
	v.savesPictures("migrate-against-rule")
	v.press("Cancel")

	v.lab.Do("kill", "3")
	v.does("?Offline: n3", "#/guest/104", "Recover", "?recovers this guest by itself", "Close", "#/guest/106", "?106 idle", "Recover", "?does not recover this guest: it is disabled.")
	v.until(`all("button").some((b) => b.disabled && b.textContent.includes("shared"))`)
	v.savesPictures("not-recovered")
	v.press("Close")
	v.does("#/backupJobs", "nightly: Run now", "?their node is offline: 103 mail.", "Run now", "?skipped guest 103")
	v.savesPictures("skipped-guests")
	v.does("#/highAvailability", "?n3 failed, and was cut off", "?104 wiki was recovered from n3 to n", "!old timestamp")
	v.savesPictures("failover")
	v.onNode(1, "pveagent ha-manager remove vm:104 && pveagent ha-manager remove vm:106")
}

func (v *visitor) goesOnAlone() {
	v.logOut(visitorName)
	v.enterAsRoot()
	v.onNode(1, "pveagent ha-manager crm-command disarm-ha freeze") // or the watchdog of n1 would reset it
	v.prints(1, "pveagent ha-manager status", "disarmed")
	v.lab.Do("kill", "2")
	v.does("?Offline: n2, n3", "Go on without them", "proof=n2, n3")
	v.savesPictures("no-quorum")
	v.does("Go on without them", ".", "!This node has no quorum", "?Offline: n2, n3", "#/pools", "Pools: Add", "poolid=alone", "Add", ".")
	v.saved("user.cfg", "pool:alone:")
}
