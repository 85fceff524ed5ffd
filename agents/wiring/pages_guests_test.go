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
	v.part("templates", (*visitor).knowsWhatTemplatesCannot)
	v.part("trash", (*visitor).marksAndEmptiesTheTrash)
	v.part("own trash", (*visitor).restoresAsAPoolsUser)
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
	v.does("#/alerts", "Silences: Add")
	v.until(`all("[name=until]")[0].required`)
	v.does("Cancel", "#/sdn/zones", "Zones: Add", "zone=lab-1")
	v.isHinted("zone", "“-” is not allowed")
	v.does("Cancel", "#/guest/100/hardware", "memory: Edit", "memory=2", "Save")
	v.isHinted("memory", "The minimum is 16.")
	v.press("Cancel")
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

func (v *visitor) knowsWhatTemplatesCannot() {
	v.onNode(1, `pveagent qm create 120 --name base --memory 32 --scsi0 local:0.001,format=qcow2 && pveagent qm snapshot 120 old`)
	v.does("#/guest/120", "?120 base", "More", "Convert to template")
	v.isBlocked("has snapshots")
	v.onNode(1, `pveagent qm delsnapshot 120 old && pveagent qm template 120`)
	v.does("Snapshots", "?A template has no snapshots", "Console", "?A template does not run", "More", "Change the VMID")
	v.isBlocked("base image of a template")
	v.does("Clone", "newid=121", "name=linked", "Clone", ".")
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
