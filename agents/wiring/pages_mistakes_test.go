package wiring

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	browser "github.com/chromedp/chromedp"

	"etcpve/fixtures/long"
)

// TestMistakesInTheBrowser checks that dialogs name what they destroy and change nothing else, and that
// fields catch what is mistyped.
func TestMistakesInTheBrowser(t *testing.T) {
	long.Test(t, "browser-daily")
	v := newVisitor(t, "qemu-system-x86_64", "qemu-img")
	v.visitLab(2)
	v.write("storage.cfg", v.read("storage.cfg")+"\tprune-backups keep-last=2\n")
	v.onNode(1, "ip link add vmbr0 up type bridge")
	v.run("sh", "-ec", `mkdir -p "$0/shared/template/iso"; echo old >"$0/shared/template/iso/setup.iso"; echo new >"$0/setup.iso"`, v.dir)
	v.onNode(1, `pveagent qm create 100 --name first --memory 32 --scsi0 local:0.001,format=qcow2 --net0 virtio,bridge=vmbr0 &&
		pveagent qm create 101 --name second --memory 32 --ide2 local:iso/setup.iso,media=cdrom && pveagent qm create 102 --name third --memory 32`)
	v.part("default realm", (*visitor).startsWithDefaultRealm)
	v.part("backup", (*visitor).prunesOnlyOnRequest)
	v.part("files in use", (*visitor).namesUsersOfFiles)
	v.part("fields", (*visitor).catchesTypingMistakes)
	v.part("second disk", (*visitor).keepsSystemDisk)
	v.part("obstacles", (*visitor).showsObstacles)
	v.part("first steps", (*visitor).namesNodeWithoutBridge)
	v.part("requested state", (*visitor).namesPowerChangeOfHA)
	v.part("rollback", (*visitor).startsAfterRollback)
	v.part("remove several", (*visitor).removesSeveral)
}

func (v *visitor) startsWithDefaultRealm() {
	v.write("domains.cfg", "ldap: corp\n\tuser_attr uid\n\tserver1 127.0.0.1\n\tbase_dn dc=example\n\tdefault 1\n")
	v.do(browser.Reload())
	v.until(`all("[name=realm]")[0]?.value === "corp"`)
	v.does("username="+visitorName, "password="+visitorPassword, "Log in", "?100 first")
}

func (v *visitor) prunesOnlyOnRequest() {
	backUp := func(want int, steps ...string) {
		v.does("#/guest/102/backups", "Backups: Back up now")
		v.does(append(steps, "Back up now", ".")...)
		v.await("the end of the backup", func() bool { return len(v.glob(v.dir+"/shared/dump/*-102-*.vma.zst")) == want })
	}
	for want := 1; want <= 3; want++ {
		backUp(want)
	}
	old := v.glob(v.dir + "/shared/dump/*-102-*.vma.zst")
	backUp(2, "remove=1", "?Older backups of 102 third on this storage are deleted", "?keep-last=2", "?"+filepath.Base(old[0]), "?"+filepath.Base(old[1]))
	if left := v.glob(v.dir + "/shared/dump/*-102-*.vma.zst"); left[0] != old[2] {
		v.Errorf("of %v, these backups are left: %v; want the one that the dialog did not list, and the new one", old, left)
	}
}

func (v *visitor) namesUsersOfFiles() {
	content := func() string {
		text, _ := os.ReadFile(v.dir + "/shared/template/iso/setup.iso") // it is missing while it is replaced
		return string(text)
	}
	upload := func() {
		v.do(browser.SetUploadFiles(browser.CSS("input[type=file]"), []string{v.dir + "/setup.iso"}))
		v.says("local:iso/setup.iso exists already, and is replaced. These guests use it: 101 second.")
	}
	v.does("#/storage/n1/local", "local:iso/setup.iso: Remove", "?These guests use it: 101 second.", "Cancel")
	upload()
	if v.does("Cancel", "."); content() != "old\n" {
		v.Errorf("the file has %q after a cancelled upload", content())
	}
	upload()
	v.does("Upload", ".")
	v.await("the new file", func() bool { return content() == "new\n" })
	v.does("#/storages", "local: Remove", "?These guests use it: 100 first, 101 second.", "Cancel")
}

// isHinted waits for a text below a field, and for no other complaint in the form.
func (v *visitor) isHinted(field, text string) {
	v.Helper()
	v.until(`all('[name=%q]')[0].closest(".field").querySelector("small")?.textContent.includes(%q) && !document.body.innerText.includes("invalid format")`, field, text)
}

func (v *visitor) catchesTypingMistakes() {
	v.does("#/guest/100/snapshots", "Snapshots: Take snapshot", "snapname=before update")
	v.isHinted("snapname", "begin with a letter")
	v.does("snapname=before", "!begin with a letter", "Take snapshot", ".")

	v.does("#/guest/100/cloudInit", "ipconfig0: Edit", "ipconfig0.ip:mode=static", "ipconfig0.ip=10.0.0.5")
	v.isHinted("ipconfig0.ip", "with its prefix")
	v.does("Save", "?Refused")
	v.isHinted("ipconfig0.ip", "with its prefix")
	v.does("Cancel", "#/backupJobs", "Backup jobs: Add", "schedule=0 2 * * *")
	v.isHinted("schedule", "not a cron line")
	v.does("Cancel", "Create VM", "memory=4096")
	v.isHinted("memory", "4 TiB is more than")
	v.does("Cancel", "#/guest/100/firewall", "Rules: Add", "dport=80, 443", "Add", ".")
	v.saved("firewall/100.fw", "-dport 80,443")
}

func (v *visitor) keepsSystemDisk() {
	v.does("Create VM", "vmid=103", "scsi0:size=0.002", "scsi0:bus=virtio", "Add a disk", "scsi0:size=0.001")
	v.until(`all('[name$=":bus"]').map((bus) => bus.value).join() === "virtio,scsi"`)
	v.does("Create", ".")
	v.saved("nodes/n1/qemu-server/103.conf", "boot: order=virtio0;ide2")
}

// showsObstacles finds the bridge that n2 lacks in all dialogs that would move a guest there.
func (v *visitor) showsObstacles() {
	v.does("#/guest/100", "Start", ".", "Migrate")
	v.isBlocked("n2 has no bridge vmbr0")
	v.does("More", "High availability", "?n2 has no bridge vmbr0", "Cancel")
	v.does("#/node/n1/maintenance", "?has no bridge vmbr0")
	v.until(`all("button").some((b) => b.textContent.startsWith("Drain") && !b.click())`)
	v.does("?block the drain: 100 first", "Cancel")
}

func (v *visitor) namesNodeWithoutBridge() {
	v.onNode(1, `mkdir -p /etc/network && printf 'auto vmbr0\niface vmbr0 inet manual\n\tbridge-ports none\n' >>/etc/network/interfaces`)
	v.script(`localStorage.setup = "shown"`)
	v.does("#/guests", "?First steps")
	v.until(`all(".setup li").some((step) => step.querySelector(".state:not(.good)")?.textContent === "Network" && step.innerText.includes("n2"))`)
	v.script(`localStorage.setup = "hidden"`)
}

func (v *visitor) namesPowerChangeOfHA() {
	v.does("#/guest/100", "More", "High availability", "state=stopped", "?This shuts 100 first down", "Cancel")
	v.does("#/highAvailability", "Guests: Add", "sid=vm:102")
	v.until(`all("[name=state]")[0].value === "stopped"`)
	v.does("state=started", "?This starts 102 third", "Cancel")
}

func (v *visitor) startsAfterRollback() {
	v.onNode(1, "pveagent qm set 100 --name changed")
	v.does("#/guest/100/snapshots", "?100 changed", "before: Roll back", "?stays off unless", "start=1", "Roll back", ".")
	v.saved(example, "name: first\n")
	v.prints(1, "pveagent qm status 100", "running")
	v.does("#/guest/100/file", "?Cannot be undone")
}

func (v *visitor) removesSeveral() {
	v.does("#/guests", "Select qemu/100", "Select qemu/101", "Select qemu/103")
	v.until(`all("tbody tr").some((row) => /first\s+running/.test(row.innerText))`)
	v.does("More", "Remove", "?are not stopped, and stay: 100 first", "proof=2", "Remove", "?2 of 2", "Close")
	if left := strings.Join(v.glob(v.tree.Path("nodes/n1/qemu-server/*.conf")), " "); left != v.tree.Dir()+"/"+example+" "+v.tree.Dir()+"/nodes/n1/qemu-server/102.conf" {
		v.Errorf("these guests are left: %s; want 100 and 102", left)
	}
}
