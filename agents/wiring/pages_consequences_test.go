package wiring

import (
	"strings"
	"testing"

	browser "github.com/chromedp/chromedp"

	"etcpve/fixtures/long"
)

// TestConsequencesInTheBrowser checks that dialogs know what the node will do or refuse, on two nodes with a local storage.
func TestConsequencesInTheBrowser(t *testing.T) {
	long.Test(t, "browser-daily")
	v := newVisitor(t, "qemu-system-x86_64", "qemu-img")
	v.visitLab(2)
	v.write("storage.cfg", v.read("storage.cfg")+"\ndir: own\n\tpath "+v.dir+"/own\n\tcontent images,iso\n")
	v.run("sh", "-ec", `mkdir -p "$0"; truncate -s 1M "$0/setup.iso"`, v.dir+"/own/template/iso")
	v.onNode(1, `pveagent qm create 100 --name first --memory 32 --scsi0 own:0.001,format=qcow2 --ide2 own:iso/setup.iso,media=cdrom &&
		pveagent qm snapshot 100 old && pveagent qm set 100 --ide2 none,media=cdrom &&
		pveagent qm create 101 --name windows --memory 32 --ostype win11 --sata0 local:0.001 --ide2 none,media=cdrom --boot 'order=sata0;ide2'`)
	v.do(browser.EmulateViewport(1280, 720))
	v.enter(visitorName)
	v.part("former guest", (*visitor).marksFormerBackups)
	v.part("quorum", (*visitor).namesLossOfQuorum)
	v.part("attach", (*visitor).attachesToAnotherBus)
	v.part("local disks", (*visitor).knowsLocalDisks)
	v.part("removal", (*visitor).knowsClonesAndProtection)
	v.part("reused VMID", (*visitor).sparesLaterGuest)
	v.part("restore and renumber", (*visitor).namesWhatStaysBehind)
	v.part("Secure Boot", (*visitor).leavesOutSecureBootKeys)
	v.part("devices", (*visitor).completesDevices)
	v.part("fields", (*visitor).comparesFieldsWithCluster)
	v.part("search", (*visitor).findsByStorageAndType)
	v.part("bridge", (*visitor).namesGuestsOfBridge)
	v.part("lost quorum", (*visitor).promisesNothingWithoutQuorum)
}

// isBlocked waits for the reason why a form cannot be sent, and closes it.
func (v *visitor) isBlocked(reason string) {
	v.Helper()
	v.until(`all(".failure").some((p) => p.textContent.includes(%q)) && all("[type=submit]")[0].disabled`, reason)
	v.press("Cancel")
}

func (v *visitor) marksFormerBackups() {
	v.onNode(1, `pveagent qm create 120 --name web1 --memory 32 --scsi0 local:0.001,backup=0 && pveagent vzdump 120 --storage local`)
	v.does("#/guest/120/backups", "?120 web1", "Backups: Back up now", "?not backed up: scsi0", "Cancel", "!former guest")
	v.does("More", "Remove", "?Last backup: ", "Cancel")
	v.onNode(1, `pveagent qm destroy 120 && pveagent qm create 120 --name db --memory 32`)
	v.does("#/guests", "?120 db", "#/guest/120/backups", "?of a former guest", "*: Restore", "?not of 120 db", "Cancel")
	v.does("More", "Remove", "?No backup of this guest was found", "Cancel")
}

func (v *visitor) namesLossOfQuorum() {
	v.does("#/guest/101", "More", "High availability", "?Without n1 the other nodes have no quorum", "state=stopped", "Add", ".")
	v.does("#/highAvailability", "?Without n1 the other nodes have no quorum", "!are restarted on another one")
	v.does("#/node/n2", "Reboot", "?Without n2 the cluster has no quorum", "Cancel")
	v.onNode(1, "pveagent ha-manager remove vm:101")
}

func (v *visitor) attachesToAnotherBus() {
	const file = "nodes/n1/qemu-server/101.conf"
	v.does("#/guest/101/hardware", "sata0: More", "Detach", "?boots from this disk", "Detach", ".")
	v.saved(file, "unused0: ")
	v.does("unused0: Attach", "sata0:bus=virtio", "Attach", ".")
	v.saved(file, "virtio0: local:101/")
	v.saved(file, "boot: order=virtio0;ide2\n")
	v.does("virtio0: More", "Give to another guest", "target-vmid=100")
	v.until(`[...all("[name=target-disk]")[0].options].map((o) => o.value).join() === "virtio0,scsi1,sata0,ide0,unused0"`)
	v.press("Cancel")
}

func (v *visitor) knowsLocalDisks() {
	v.does("#/guest/100", "More", "Clone", "target=n2", "?All disks are copied to n2", "Cancel", "Migrate")
	v.isBlocked("own:iso/setup.iso of the snapshot 'old'")
	v.does("#/guests", "Select qemu/100", "Select qemu/101", "More", "Migrate", "target=n2", "?100 first stays", "?own:iso/setup.iso", "!101 windows stays", "Cancel")
	v.does("#/guest/100", "Start", ".", "?running", "Migrate")
	v.isBlocked("cannot migrate while it runs")
	v.onNode(1, "pveagent qm set 100 --memory 64")
	v.does("Reboot", "?pending changes take effect: memory", "Cancel")
	v.does("#/storages", "own: Edit", "content:images=0", "?These guests use it: 100 first", "Cancel")
}

func (v *visitor) knowsClonesAndProtection() {
	v.onNode(1, `pveagent qm create 130 --name base --memory 32 --scsi0 local:0.001,format=qcow2 && pveagent qm template 130 &&
		pveagent qm clone 130 131 --name linked && pveagent qm create 132 --name kept --memory 32 --protection 1`)
	v.does("#/guest/130", "?131 linked", "Clone", "?Full clone", "Cancel", "More", "Remove")
	v.isBlocked("linked clones need the template: 131 linked")
	v.does("#/guest/132", "?132 kept", "More", "Remove")
	v.isBlocked("132 kept is protected")
	v.does("#/guests", "Select qemu/130", "Select qemu/131", "Select qemu/132")
	v.until(`all("tbody tr").filter((row) => /(linked|kept)\s+stopped/.test(row.innerText)).length === 2`)
	v.does("More", "Remove", "?132 kept is protected", "?130 base stays", "erase=1", "!130 base stays", "?No backup of this guest", "proof=2", "Remove", "?2 of 2", "Close")
	if left := v.glob(v.tree.Path("nodes/n1/qemu-server/13?.conf")); len(left) != 1 {
		v.Errorf("these guests are left: %v; want only 132", left)
	}
}

// sparesLaterGuest confirms dialogs whose guest has been replaced by one of the same name.
func (v *visitor) sparesLaterGuest() {
	const create = `pveagent qm create 140 --name scratch --memory 32`
	v.onNode(1, create)
	for _, c := range []struct{ open, confirm string }{
		{"#/guest/140|?140 scratch|More|Remove", "proof=140|Remove|?removed or replaced|Cancel"},
		{"#/guest/140|More|Convert to template", "Convert to template|?removed or replaced|Cancel"},
		{"#/guests|Select qemu/140|More|Remove", "proof=1|Remove|?removed or replaced|Close"},
		{"#/cluster|#/guests|Select qemu/140|More|Add a tag", "tags=template|Add a tag|?removed or replaced|Close"},
		{"#/cluster|#/guests|Select qemu/140|More|Migrate", "target=n2|Migrate|?removed or replaced|Cancel"},
	} {
		v.until(`fetch("/api2/json/cluster/resources").then(async (r) => { window.state = (await r.json()).data.find((g) => g.vmid === 140)?.status; }) && window.state === "stopped"`)
		v.script(`performance.clearResourceTimings()`)
		v.does(strings.Split(c.open, "|")...)
		v.until(`performance.getEntriesByType("resource").some((r) => r.name.includes("guest-id"))`)
		v.onNode(1, "pveagent qm destroy 140 && "+create)
		v.does(strings.Split(c.confirm, "|")...)
		if text := v.read("nodes/n1/qemu-server/140.conf"); text == "" || strings.Contains(text, "template") {
			v.Fatalf("after %s the later guest has the file %q", c.confirm, text)
		}
	}
}

func (v *visitor) namesWhatStaysBehind() {
	v.onNode(1, `pveagent qm create 150 --name data --memory 32 --scsi0 local:0.001 --scsi1 local:0.001,backup=0 &&
		pveagent vzdump 150 --storage local && pveagent qm set 150 --scsi2 local:0.001`)
	v.does("#/guest/150/backups", "?150 data", "*: Restore", "?lacks these disks: scsi1, scsi2.", "Restore", ".")
	v.saved("nodes/n1/qemu-server/150.conf", "unused1: local:150/")
	v.does("More", "Change the VMID", "?Backups and statistics keep the VMID 150", "newid=151", "Change the VMID", ".")
	v.until(`location.hash === "#/guest/151"`)
}

func (v *visitor) leavesOutSecureBootKeys() {
	v.does("Create VM", "vmid=160", "scsi0:size=0.001", "bios=ovmf", "efidisk0.pre-enrolled-keys=0", "Create", ".")
	v.saved("nodes/n1/qemu-server/160.conf", "efidisk0: ")
	if text := v.read("nodes/n1/qemu-server/160.conf"); strings.Contains(text, "pre-enrolled-keys=1") {
		v.Errorf("the VM has got the keys:\n%s", text)
	}
}

func (v *visitor) completesDevices() {
	v.onNode(1, `pveagent qm create 180 --name bare --memory 32 --ide2 none,media=cdrom --boot order=ide2 --ipconfig0 ip=10.5.0.9/24`)
	v.does("#/guest/180/hardware", "?180 bare", "More", "Clone", "?same static addresses: 10.5.0.9.", "Cancel")
	v.does("vga: Edit", "vga.type=serial0", "?has no serial0", "Cancel")
	v.does("Add", "Hard disk", "scsi0:size=0.001", "boots=1", "scsi0:bus=sata", "Add", ".")
	v.saved("nodes/n1/qemu-server/180.conf", "boot: order=sata0;ide2")
}

// promisesNothingWithoutQuorum has a stopped HA guest arm the watchdog of n2, and then loses that node.
func (v *visitor) promisesNothingWithoutQuorum() {
	v.onNode(2, "pveagent qm create 190 --memory 32 && pveagent ha-manager add vm:190 --state stopped")
	v.prints(1, "pveagent ha-manager status", `lrm n2 \(active`)
	v.does("#/node/n1", "Reboot", "?with all their guests: n2", "Cancel", "#/highAvailability", "?Without n2")
	v.lab.Do("kill", "2")
	v.does("?Unless other nodes have one, no guest is recovered")
	v.until(`all("tbody .state").every((state) => state.textContent === "unknown")`)
}

func (v *visitor) namesGuestsOfBridge() {
	v.onNode(1, `mkdir -p /etc/network && printf 'auto vmbr7\niface vmbr7 inet manual\n\tbridge-ports none\n' >>/etc/network/interfaces &&
		pveagent qm create 170 --name wired --memory 32 --net0 virtio,bridge=vmbr7`)
	const warning = "?until the bridge is back: 170 wired."
	v.does("#/node/n1/network", "?170 wired", "vmbr7: Remove", warning, "Remove", ".", "Apply", warning, "Cancel")
}

func (v *visitor) comparesFieldsWithCluster() {
	v.does("Create VM", "vmid=100")
	v.isHinted("vmid", "belongs to 100 first")
	v.does("cpu.cputype=x86-64-v3", "ide2.file=own:iso/setup.iso", "node=n2")
	v.until(`all("[name='ide2.file']")[0].value === "own:iso/setup.iso"`)
	v.script(`{ const memory = document.querySelector("[name=memory]"); memory.focus(); memory.scrollIntoView({ block: "end" }); }`)
	v.does("memory=4096")
	v.until(`all(".doubtful small").at(-1)?.getBoundingClientRect().bottom <= all("footer")[0].getBoundingClientRect().top`)
	v.does("Cancel", "#/guest/101/hardware", "memory: Edit", "balloon=64")
	v.isHinted("balloon", "64 MiB is more than")
	v.does("Cancel", "cpu: Edit", "cpu.cputype=\n", "cpu.cputype=hots", "?does not list hots", "Cancel")
	v.does("#/guest/101/cloudInit", "ipconfig0: Edit", "ipconfig0.ip:mode=static", "ipconfig0.ip=10.0.0.5/24 ", "ipconfig0.gw=10.0.1.1", "?outside the network")
	v.does("ipconfig0.gw=10.0.0.1 ", "!outside the network", "Save", ".")
	v.saved("nodes/n1/qemu-server/101.conf", "ipconfig0: ip=10.0.0.5/24,gw=10.0.0.1\n")
}

func (v *visitor) findsByStorageAndType() {
	v.do(browser.Reload()) // the page keeps what it has learnt of guests for a minute
	v.does("#/guests", "?101 windows")
	v.script(`{ const s = document.querySelector("[type=search]"); s.focus(); s.value = "storage:own type:vm"; s.dispatchEvent(new Event("input", { bubbles: true })); }`)
	v.until(`all("tbody tr").length === 1 && all("tbody tr")[0].innerText.includes("first")`)
}
