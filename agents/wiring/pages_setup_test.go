package wiring

import (
	"os"
	"path/filepath"
	"testing"

	browser "github.com/chromedp/chromedp"

	"etcpve/fixtures/long"
)

// TestFirstStepsInTheBrowser follows the list of first steps on an empty cluster, and then loses the guest's node.
// With TOUR=DIR, it saves pictures of the new views.
func TestFirstStepsInTheBrowser(t *testing.T) {
	long.Test(t, "browser")
	v := newVisitor(t, "qemu-img", "dnsmasq", "xz")
	v.visitLab(3)
	v.write("storage.cfg", "dir: local\n\tpath /run/etcpve/local\n\tcontent images,iso,import,backup\n")
	v.enterAsRoot()
	v.part("first steps", (*visitor).takesFirstSteps)
	v.part("dead node", (*visitor).restoresFromALivingNode)
}

// savesPictures saves the page at 1280 pixels, and in the dark theme on a phone, if TOUR names a directory.
func (v *visitor) savesPictures(name string) {
	if dir := os.Getenv("TOUR"); dir != "" {
		v.do(browser.EmulateViewport(1280, 720))
		v.saveScreenshot(filepath.Join(dir, "desktop", name+".png"), false)
		v.script(`document.documentElement.style.colorScheme = "dark"`)
		v.do(browser.EmulateViewport(360, 740))
		v.saveScreenshot(filepath.Join(dir, "phone", name+".png"), false)
		v.script(`document.documentElement.style.colorScheme = "light dark"`)
		v.do(browser.EmulateViewport(1440, 900))
	}
}

func (v *visitor) takesFirstSteps() {
	v.does("?Guests need a bridge", "?Back up all guests every night")
	v.savesPictures("first-steps")
	v.does("First steps: NAT network", "Create", ".", "!Guests need a bridge")
	v.prints(1, "ip -brief address show nat0", `10\.99\.0\.1/24`)

	image := v.dir + "/cloud.img"
	v.run("qemu-img", "create", "-f", "qcow2", image, "1M")
	v.run("xz", image)
	v.does("First steps: Upload", "?Upload with")
	v.do(browser.SetUploadFiles(browser.CSS("input[type=file]"), []string{image + ".xz"}))
	v.does("?import/cloud.qcow2", "#/guests", "?Create a VM or a container", "!Get an ISO image")

	v.does("First steps: Create VM", "source=image", "image=local:import/cloud.qcow2", "scsi0:size=0.25", "?Bridge", "Create", ".")
	v.saved("nodes/n1/qemu-server/100.conf", "size=256M")
	v.saved("nodes/n1/qemu-server/100.conf", "bridge=nat0")

	v.does("#/guests", "First steps: Add a backup job", "Add", ".", "!Back up all guests every night")
	v.saved("jobs.cfg", "prune-backups keep-daily=7,keep-weekly=4\n")
	v.says("Choose how you are told")
	v.write("notifications.cfg", "gotify: phone\n\tserver http://127.0.0.1:8080\n\nmatcher: errors\n\tmatch-severity error\n\ttarget phone\n")
	v.does("!First steps")
	v.write("jobs.cfg", "vzdump: nightly\n\tvmid 999\n\tschedule 2099-01-01\n")
	v.says("Back up all guests every night")
	v.write("jobs.cfg", "vzdump: nightly\n\tall 1\n\tschedule 2099-01-01\n")
	v.does("!First steps")
	v.write("jobs.cfg", "vzdump: nightly\n\tall 1\n\tenabled 0\n\tschedule 2099-01-01\n")
	v.says("Back up all guests every night")
	v.write("notifications.cfg", "")
	v.says("Choose how you are told")
}

// restoresFromALivingNode leaves a backup on n1, moves its guest to n3, and loses n3.
func (v *visitor) restoresFromALivingNode() {
	v.onNode(1, "pveagent vzdump 100 --storage local && pveagent qm migrate 100 n3")
	v.does("#/guest/100/backups", "?local (n1)")
	v.onNode(3, `pveagent pvesm add dir nas --path `+v.dir+`/nas --shared 1 && pveagent qm create 200 --scsi0 nas:0.01 &&
		pveagent qm create 201 --scsi0 local:0.01 && pveagent pvesr create-local-job 201-0 n2 --schedule 2099-01-01 && pveagent pvesr run --id 201-0 &&
		pveagent qm set 201 --scsi1 local:0.01 && pveagent qm create 202 --scsi0 nas:0.01 --ide2 local:cloudinit && pveagent qm create 203 --scsi0 local:0.01`)
	v.lab.Do("kill", "3")
	v.does("?may have further backups: local (n3)", "?local (n1)")
	v.savesPictures("backups-of-a-dead-node")
	v.does("*: Restore as new guest", "vmid=101", "Restore", ".")
	v.saved("nodes/n1/qemu-server/101.conf", "size=256M")

	v.recoversGuests()

	v.does("#/node/n3", "Remove from the cluster", "?until you recover or remove them", "?log in again", "proof=n3", "Remove from the cluster", "?Your session has ended")
	v.deleteTicket()
	v.enterAsRoot()
	v.prints(1, "grep -c ring0_addr /etc/pve/corosync.conf", `^2\b`)
	v.clearsUpAfterARemovedNode()
}

// clearsUpAfterARemovedNode recovers a VM whose cloud-init drive was on n3, and frees the VMID of another.
func (v *visitor) clearsUpAfterARemovedNode() {
	v.does("#/guest/202", "?Node n3 has been removed", "Recover", "From shared storage", "target=n1", "fenced=1", "Recover", ".")
	v.saved("nodes/n1/qemu-server/202.conf", "local:202/vm-202-cloudinit.qcow2")
	v.onNode(1, "pveagent qm start 202 && pveagent qm stop 202")

	v.does("#/guest/203", "?Node n3 has been removed", "More", "Remove", "proof=203", "Remove", ".")
	v.prints(1, "pveagent pvesm trash list", `203`)
	v.does("#/trash", "203: Erase", "proof=203", "Erase", ".", "!local:203/")
	v.onNode(1, "pveagent qm create 203")
}

// recoversGuests takes one guest from the dead n3 by its shared disk, and one by its copy.
func (v *visitor) recoversGuests() {
	v.does("#/guest/200", "Recover", "From shared storage", "target=n1", "Recover", "?Confirm that the node is switched off")
	v.does("fenced=1", "Recover", ".")
	v.saved("nodes/n1/qemu-server/200.conf", "nas:200/")
	v.does("?Migrate", "More", "Change the VMID", "newid=300", "Change the VMID", ".")
	v.saved("nodes/n1/qemu-server/300.conf", "nas:300/")
	v.onNode(1, "pveagent qm start 300 && pveagent qm stop 300")

	v.does("#/guest/201", "Recover", "?The copy is", "!From shared storage")
	v.savesPictures("recovery")
	v.does("From the copy on n2", "?configuration: scsi1 (local:201/", "fenced=1")
	v.savesPictures("recovery-from-a-copy")
	v.does("Recover", ".")
	v.saved("nodes/n2/qemu-server/201.conf", "local:201/")
	v.prints(2, "pveagent qm start 201 && pveagent qm stop 201 && echo started", "started")
}
