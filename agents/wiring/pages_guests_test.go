package wiring

import (
	"os"
	"strings"
	"testing"

	browser "github.com/chromedp/chromedp"

	"etcpve/fixtures/long"
)

// TestRoundTripsInTheBrowser checks that forms save what they show, that Revert and the trash bring back what was
// there, and that dialogs know what the node would refuse. With TOUR=DIR, it saves pictures.
func TestRoundTripsInTheBrowser(t *testing.T) {
	long.Test(t, "browser")
	v := newVisitor(t, "qemu-system-x86_64", "qemu-img", "openssl")
	v.visitLab(1)
	v.write("storage.cfg", v.read("storage.cfg")+"\ndir: other\n\tpath "+v.dir+"/other\n\tcontent images,iso,import\n")
	v.do(browser.EmulateViewport(1280, 720))
	v.enter(visitorName)
	v.part("running VM", (*visitor).revertsWhatWaits)
	v.part("fields", (*visitor).savesAndClearsFields)
	v.part("wizard", (*visitor).usesWhatTheWizardShows)
	v.part("failed hotplug", (*visitor).revertsWhatHasFailed)
	v.part("templates", (*visitor).knowsWhatTemplatesCannot)
	v.part("trash", (*visitor).marksAndEmptiesTheTrash)
	v.part("taken VMID", (*visitor).restoresAfterFreeingTheVMID)
	v.part("disks", (*visitor).saysWhatBecomesOfDisks)
	v.part("proposals", (*visitor).keepsAGuestRecoverable)
	v.part("own trash", (*visitor).restoresAsAPoolsUser)
	v.part("own pool", (*visitor).copiesWithinAQuota)
}

func (v *visitor) revertsWhatWaits() {
	v.onNode(1, `pveagent qm create 100 --name first --kvm 0 --memory 64 --sata0 local:0.001 --ide2 none,media=cdrom --ide0 local:cloudinit \
		--boot 'order=sata0;ide2' --cipassword former --start 1`)
	before := v.read(example)
	v.does("#/guest/100/cloudInit", "cipassword: Edit")
	v.until(`all("[name=cipassword]")[0].value === "" && all("[name=cipassword]")[0].placeholder === "unchanged"`)
	v.savesPictures("stored-password")
	v.does("cipassword=hunter22", "password-again=hunter22", "Save", ".", "?pending")
	v.onNode(1, `hash=$(sed -n 's/^cipassword: //p' /etc/pve/`+example+`); test "$(openssl passwd -5 -salt "$(echo "$hash" | cut -d'$' -f3)" hunter22)" = "$hash"`)
	v.does("cipassword: Revert", "!pending", "Hardware", "sata0: More", "Detach", "Detach", ".", "?pending", "unused0: More", "Remove")
	v.isBlocked("still runs with this disk as sata0")
	v.acts("sata0", "Revert")
	v.does("!pending")
	if after := v.read(example); after != before {
		v.Errorf("after two reverts the file is\n%s\nwant\n%s", after, before)
	}
	v.does("memory: Edit", "memory=96", "Save", ".", "Summary", "?needs restart")
	v.until(`/Memory\s+[^\n]*64 MiB/.test(all(".card")[0].innerText)`)
	v.does("Reboot", "?are interrupted", "Reboot", "?Reboot – running", "Stop", "Stop", "?Reboot – done with warnings", ".")
	v.prints(1, "pveagent qm status 100", "stopped")
	v.does("Cloud-Init", "Regenerate image", ".", "Tasks", "?Regenerate the Cloud-Init drive", "!qmcloudinit")
	v.does("Cloud-Init", "cipassword: Edit", "Remove", "Save", ".")
	v.await("the end of the password", func() bool { return !strings.Contains(v.read(example), "cipassword") })
}

func (v *visitor) savesAndClearsFields() {
	v.does("#/settings", "Options: Edit", "migration.network=10.77.0.0/24", "Save", ".")
	v.saved("datacenter.cfg", "network=10.77.0.0/24")
	v.does("?10.77.0.0/24", "Options: Edit", "migration.network=", "Save", ".", "!10.77.0.0/24")
	if text := v.read("datacenter.cfg"); strings.Contains(text, "migration") {
		v.Errorf("the emptied option is still there:\n%s", text)
	}
	v.onNode(1, "pveagent pvesh create /cluster/firewall/aliases --name office --cidr 10.1.0.0/24 --comment upstairs")
	v.does("#/firewall", "office: Edit", "comment=", "Save", ".", "!upstairs")
	v.write("jobs.cfg", "vzdump: nightly\n\tschedule 2099-01-01\n\tall 1\n\tstorage local\n")
	v.does("#/storages", "local: Edit", "content:backup=0", "?These stop working: Job nightly", "Cancel")
	v.does("#/alerts", "Silences: Add")
	v.until(`all("[name=until]")[0].required`)
	v.does("Cancel", "#/sdn/zones", "Zones: Add", "zone=lab-1")
	v.isHinted("zone", "“-” is not allowed")
	v.does("Cancel", "#/guest/100/hardware", "memory: Edit", "memory=2", "Save")
	v.isHinted("memory", "The minimum is 16.")
	v.does("Cancel", "Cloud-Init", "ipconfig0: Edit", "ipconfig0.ip:mode=static", "ipconfig0.ip=10.0.0.5/24", "ipconfig0.gw=10.0.0.1", "Save", ".")
	v.does("ipconfig0: Edit", "ipconfig0.ip:mode=dhcp", "Save", ".")
	v.saved(example, "ipconfig0: ip=dhcp\n")
}

func (v *visitor) usesWhatTheWizardShows() {
	v.onNode(1, `mkdir -p /etc/network; printf 'auto vmbr7\niface vmbr7 inet manual\n\tbridge-ports none\n' >>/etc/network/interfaces; ip link add vmbr7 type bridge || true`)
	for _, name := range []string{"My_Installer.iso", "notes.txt"} {
		v.must(os.WriteFile(v.dir+"/"+name, make([]byte, 2048), 0o644))
	}
	v.does("#/node/n1", "More", "Create VM", "vmid=110", "scsi0:size=0.001", "net0.tag=5", "?would not start", "net0.tag=", "iso:storage=other")
	v.do(browser.SetUploadFiles(browser.CSS("dialog input[type=file]"), []string{v.dir + "/notes.txt"}))
	v.until(`all(".failure").some((p) => p.textContent.includes("does not end as"))`)
	v.savesPictures("upload-in-the-wizard")
	v.do(browser.SetUploadFiles(browser.CSS("dialog input[type=file]"), []string{v.dir + "/My_Installer.iso"}))
	v.until(`all("[name='ide2.file']")[0].value !== "none"`)
	v.does("Create", ".")
	v.saved("nodes/n1/qemu-server/110.conf", "ide2: other:iso/My_Installer.iso")

	v.run("sh", "-ec", `mkdir -p "$0"; qemu-img create -q -f qcow2 "$0/cloud.qcow2" 1M`, v.dir+"/other/import")
	v.does("#/node/n1", "More", "Create VM", "vmid=111", "source=image", "image=other:import/cloud.qcow2", "scsi0:size=0.002", "scsi0:storage=other", "Create", ".")
	v.saved("nodes/n1/qemu-server/111.conf", "ide2: other:111/vm-111-cloudinit")
	v.does("#/storage/n1/other", "?vm-111-disk-0")
	v.script(`{ const s = document.querySelector(".view [type=search]"); s.value = "installer"; s.dispatchEvent(new Event("input", { bubbles: true })); }`)
	v.does("!vm-111-disk-0", "?My_Installer.iso")
}

// revertsWhatHasFailed gives a running VM a tag that its bridge cannot carry.
func (v *visitor) revertsWhatHasFailed() {
	v.onNode(1, "pveagent qm set 100 --net0 virtio,bridge=vmbr7 && pveagent qm start 100")
	before := v.read(example)
	v.does("#/guest/100/hardware", "?running", "net0: Edit", "net0.tag=5", "Save", "?The change is saved, but")
	v.savesPictures("failed-hotplug")
	v.does("Revert", "!The change is saved", "!VLAN 5")
	if after := v.read(example); after != before {
		v.Errorf("after the revert the file is\n%s\nwant\n%s", after, before)
	}
	v.does("net0: Edit", "net0.tag=5", "Save", "?The change is saved, but", "Cancel", "Reboot", "?what has failed (net0)", "Cancel")
	v.onNode(1, "pveagent qm stop 100")
	v.do(browser.Reload()) // a task that took long has left its failure in a note
}

func (v *visitor) knowsWhatTemplatesCannot() {
	v.onNode(1, `pveagent qm create 120 --name base --memory 32 --scsi0 local:0.001,format=qcow2 && pveagent qm snapshot 120 old`)
	v.does("#/guest/120", "?120 base", "More", "Convert to template")
	v.isBlocked("has snapshots")
	v.onNode(1, `pveagent qm delsnapshot 120 old && pveagent qm template 120`)
	v.does("Snapshots", "?A template has no snapshots", "Console", "?A template does not run", "More", "Change the VMID")
	v.isBlocked("base image of a template")
	v.does("Hardware", "scsi0: More", "Resize")
	v.isBlocked("template")
	v.does("Create VM", "vmid=121", "name=linked", "source=template", "!Operating system", "original=qemu/120", "?Full clone", "Clone", ".")
	v.until(`location.hash === "#/guest/121"`)
	v.does("?121 linked", "?stopped", "More", "Remove", "proof=121", "Remove", ".", "#/guest/120", "More", "Remove")
	v.isBlocked("121 (in the trash)")
	v.does("#/guests", "?100 first")
	v.script(`{ const s = document.querySelector("[type=search]"); s.focus(); s.value = "template"; s.dispatchEvent(new Event("input", { bubbles: true })); }`)
	v.until(`all("tbody tr").length === 1 && all("tbody tr")[0].innerText.includes("base")`)
	v.do(browser.Reload())
}

func (v *visitor) marksAndEmptiesTheTrash() {
	const file = "nodes/n1/qemu-server/101.conf"
	v.onNode(1, "pveagent qm create 101 --name old --memory 32 --scsi0 local:0.001 --scsi1 local:0.001")
	v.does("#/guest/101", "?101 old", "?stopped", "More", "Remove", "?Days until they are erased: 7", "?vm-101-disk-1")
	v.savesPictures("remove")
	v.does("proof=101", "Remove", ".", "Create VM")
	v.until(`all("[name=vmid]")[0].value === "102"`)
	v.does("Cancel", "#/storage/n1/local", "?in the trash", "?The trash takes")
	v.savesPictures("trash-on-a-storage")
	v.does("local:101/vm-101-disk-1.raw: Remove", "?as a disk of 101 old", "proof=101", "Remove", ".", "#/trash", "?101 old")
	v.savesPictures("trash")
	v.does("101 old: Restore", "?comes back without them: local:101/vm-101-disk-1.raw", "Restore", ".")
	v.until(`location.hash === "#/guest/101"`)
	v.saved(file, "vm-101-disk-0")
	v.onNode(1, "pveagent qm destroy 101 --trash")
	v.does("#/storage/n1/local", "?Volumes: 2", "Empty the trash", "?101 old", "proof=2", "Erase", "?2 of 2", "Close", "!in the trash")
	if left := v.glob(v.dir + "/shared/images/1[02]1/*"); len(left) > 0 {
		v.Errorf("these volumes are left: %v", left)
	}
	v.does("#/guest/120", "More", "Remove", "erase=1", "?removed for good", "proof=120", "Remove", ".", "#/trash", "?The trash is empty")
}

// restoresAfterFreeingTheVMID follows the dialog's advice. Each guest has to keep its own disk.
func (v *visitor) restoresAfterFreeingTheVMID() {
	v.onNode(1, `pveagent qm create 140 --name former --memory 32 --scsi0 local:0.001 && pveagent qm destroy 140 --trash &&
		pveagent qm create 140 --name newer --memory 32 --scsi0 local:0.002`)
	v.does("#/guests", "?140 newer", "#/storage/n1/local", "?140 former", "?140 newer", "#/trash", "140 former: Restore", "?now belongs to")
	v.savesPictures("taken-vmid")
	v.isBlocked("now belongs to 140 newer")
	v.does("#/guest/140", "More", "Change the VMID", "newid=141", "Change the VMID", ".", "#/trash", "140 former: Restore", "Restore", ".")
	v.saved("nodes/n1/qemu-server/140.conf", "scsi0: local:140/vm-140-disk-0.raw")
	v.saved("nodes/n1/qemu-server/141.conf", "scsi0: local:141/vm-141-disk-1.raw")
	v.prints(1, "cd "+v.dir+"/shared/images; stat -c %s 140/* 141/*", `^1\d{6}\n2\d{6}\n$`)
}

func (v *visitor) saysWhatBecomesOfDisks() {
	const file = "nodes/n1/qemu-server/150.conf"
	v.write("datacenter.cfg", "trash-days: 3\n")
	v.onNode(1, `pveagent qm create 150 --name disks --kvm 0 --memory 32 --scsi0 local:0.001,format=qcow2 --scsi1 local:0.001 &&
		pveagent qm set 150 --delete scsi1 && pveagent qm create 151 --name heir --memory 32`)
	v.does("#/guest/150/hardware", "?150 disks", "unused0: More", "Remove", "?goes to the trash", "!permanently", "Remove", ".", "!unused0")
	v.do(browser.EmulateViewport(360, 740))
	v.does("#/trash", "?150", "@150", "?local:150/vm-150-disk-1.raw", "Close")
	v.do(browser.EmulateViewport(1280, 720))
	v.does("150 disks: Restore", "?comes back as an unused disk of 150 disks", "Restore", ".")
	v.saved(file, "unused0: local:150/vm-150-disk-1.raw")

	v.onNode(1, "pveagent qm start 150 && pveagent qm snapshot 150 live --vmstate 1 && pveagent qm stop 150")
	v.does("#/storage/n1/local", "*vm-150-state-live.raw: Remove")
	v.isBlocked("guest 150 needs it for the snapshot 'live'")

	v.onNode(1, "pveagent qm delsnapshot 150 live && pveagent qm disk move 150 scsi0 --target-vmid 151 --target-disk scsi0")
	v.does("#/guest/150/hardware", "!scsi0", "Add", "Hard disk", "scsi0:size=0.001", "Add to transaction", ".", "Files with unsaved edits: 1", "Review and save")
	v.does("?so the line was left out", "!in this state already")
	v.savesPictures("review-of-a-new-disk")
	v.does("Cancel", "*: Discard")
	v.write("datacenter.cfg", "")
}

// keepsAGuestRecoverable has a guest on the storage that is not the first, and the only shared one.
func (v *visitor) keepsAGuestRecoverable() {
	v.write("storage.cfg", "dir: first\n\tpath "+v.dir+"/first\n\tcontent images\n\n"+v.read("storage.cfg"))
	v.onNode(1, `pveagent qm create 170 --name guarded --kvm 0 --memory 32 --scsi0 local:0.001 --protection 1 && pveagent vzdump 170 --storage local &&
		pveagent ha-manager add vm:170 --state ignored && pveagent qm create 171 --name frozen --kvm 0 --memory 32 --freeze 1 --start 1`)
	v.does("#/storages", "?"+v.dir+"/first", "#/guest/170", "?High availability", "Hardware", "Add", "Hard disk")
	v.until(`all("[name='scsi1:storage']")[0].value === "local"`)
	v.does("!is not shared", "scsi1:storage=first", "?first is not shared")
	v.savesPictures("unshared-disk")
	v.does("Cancel", "Backups", "*: Restore")
	v.isBlocked("170 guarded is protected")
	v.does("#/guest/171", "?171 frozen", "Resume", ".")
	v.prints(1, "pveagent qm status 171", "running")
	v.onNode(1, "pveagent qm stop 171 && pveagent ha-manager remove vm:170")
}

func (v *visitor) restoresAsAPoolsUser() {
	v.onNode(1, `pveagent pveum pool add team && pveagent qm create 130 --name own --pool team --memory 32 --scsi0 local:0.001 &&
		pveagent qm create 131 --name foreign --pool team --memory 32 && pveagent qm destroy 131 --trash`)
	v.addUser("joe@pve", "/pool/team", "PVEVMAdmin")
	v.logOut(visitorName)
	v.signIn("joe@pve")
	v.does("#/guest/130", "?130 own", "?stopped", "More", "Remove", "?go to the trash", "proof=130", "Remove", ".", "Trash", "130 own: Restore", "!foreign", "Restore", ".")
	v.saved("user.cfg", "pool:team::130:")
	v.does("?130 own", "?stopped", "More", "Remove", "proof=130", "Remove", ".", "Trash", "130 own: Erase", "proof=130", "Erase", ".", "?The trash is empty")
	if left := v.glob(v.dir + "/shared/images/130/*"); len(left) > 0 {
		v.Errorf("these volumes are left: %v", left)
	}
}

// copiesWithinAQuota goes on as the pool's user, whose new guests have to be in that pool.
func (v *visitor) copiesWithinAQuota() {
	v.onNode(1, `pveagent qm create 160 --name small --pool team --memory 32 --scsi0 local:0.001 && pveagent vzdump 160 --storage local &&
		pveagent pveum acl modify /storage/local --users joe@pve --roles PVEDatastoreUser && pveagent pveum acl modify /pool/team --users joe@pve --roles PVEPoolUser &&
		pveagent pvesh set /etcpve/quotas --poolid team --memory 256 --disk 1G`)
	v.does("#/guests")
	v.do(browser.Reload())
	v.until(`performance.getEntriesByType("resource").some((r) => r.name.endsWith("/access/permissions")) && all("tr.opens").length`)
	v.does("#/guest/160", "?160 small", "More", "?Clone", "!Change the VMID", "Clone", "newid=161")
	v.until(`[...all("[name=pool]")[0].options].filter((o) => !o.disabled).map((o) => o.value).join() === "team"`)
	v.does("Clone", ".", "#/guest/160/backups", "*: More", "Restore as new guest", "vmid=162", "Restore", ".")
	v.saved("user.cfg", "pool:team::160,161,162:")
	v.does("Hardware", "memory: Edit", "memory=512")
	v.isHinted("memory", "quota of pool team, which has 160 MiB left")
	v.does("Save", "?but this needs", "!160.conf", "Cancel", "Create VM")
	v.isHinted("memory", "quota of pool team")
	v.isHinted("scsi0:size", "quota of pool team")
	v.savesPictures("over-the-quota")
	v.press("Cancel")

	v.onNode(1, "pveagent qm create 165 --name golden --pool team --memory 32 --scsi0 other:0.001,format=qcow2 && pveagent qm template 165")
	v.does("#/guest/165", "?165 golden", "Clone", "newid=166", "Clone", ".") // the user has no right to the storage other
	v.saved("nodes/n1/qemu-server/166.conf", "scsi0: local:166/")
	v.onNode(1, "pveagent qm destroy 165") // its disk is immutable
}
