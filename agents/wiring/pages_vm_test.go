package wiring

import (
	"os"
	"strings"
	"testing"

	browser "github.com/chromedp/chromedp"

	"etcpve/fixtures/long"
)

// painter is a boot image that fills the screen with blue, and then with the colour whose
// number is typed.
var painter = []byte{
	0xb8, 0x13, 0x00, 0xcd, 0x10, // mov ax, 0x13; int 0x10
	0x68, 0x00, 0xa0, 0x07, // push 0xa000; pop es
	0xb0, 0x01, // mov al, 1
	0x31, 0xff, // fill: xor di, di
	0xb9, 0x00, 0xfa, // mov cx, 64000
	0xf3, 0xaa, // rep stosb
	0x30, 0xe4, 0xcd, 0x16, // xor ah, ah; int 0x16
	0x24, 0x0f, // and al, 15
	0xeb, 0xf1, // jmp fill
}

// parrot is a boot image that answers each character on the serial port with the next of the alphabet.
var parrot = []byte{
	0xfb, 0xf4, // wait: sti; hlt
	0xba, 0xfd, 0x03, 0xec, // mov dx, 0x3fd; in al, dx
	0xa8, 0x01, 0x74, 0xf6, // test al, 1; jz wait
	0xb2, 0xf8, 0xec, // mov dl, 0xf8; in al, dx
	0x40, 0xee, // inc ax; out dx, al
	0xeb, 0xef, // jmp wait
}

// Colours of the screen, by which of red, green and blue are on.
const red, green, blue = "100", "010", "001"

// TestLifeOfAVMInTheBrowser follows a real VM from its ISO image through a cluster to its
// removal, and then lets the cluster fail.
func TestLifeOfAVMInTheBrowser(t *testing.T) {
	long.Test(t, "browser-daily")
	v := newVisitor(t, "qemu-system-x86_64", "genisoimage")
	v.visitLab(3)
	v.enter(visitorName)
	v.part("from an ISO", (*visitor).installs)
	if t.Failed() {
		return
	}
	v.part("file and undo", (*visitor).edits)
	v.part("console", (*visitor).keepsTheConsole)
	v.part("maintenance", (*visitor).maintains)
	v.part("snapshot and clone", (*visitor).multiplies)
	v.part("serial port, SPICE and pause", (*visitor).usesOtherConsoles)
	v.part("replication", (*visitor).replicates)
	v.part("failures", (*visitor).outlastsFailures)
}

// uploadsImage puts NAME.iso on the storage, which boots some code.
func (v *visitor) uploadsImage(name string, code []byte) {
	file := v.dir + "/" + name
	v.must(os.WriteFile(file, append(code, make([]byte, 2048-len(code))...), 0o644))
	v.run("genisoimage", "-o", file+".iso", "-b", name, "-no-emul-boot", file)
	v.uploads(file + ".iso")
}

func (v *visitor) installs() {
	v.uploadsImage("painter", painter)
	v.does("Create VM", "name=no name", "memory:unit=1", "memory=32", "cores=1", "scsi0:size=1", "ide2.file=local:iso/painter.iso", "Create")
	v.until(`all("[name=name][aria-invalid=true]").length`)
	v.does("name=first", "As a command", "?pvesh create /nodes/n1/qemu --", "Create", ".")
	chore{"start with a console", 3, "100 first|Console|Start"}.costs(v)
	v.sees(blue)
}

// sees waits for a connected console of a colour.
func (v *visitor) sees(colour string) {
	v.Helper()
	v.until(`all(".screen:not(.lost) canvas")[0]?.getContext("2d").getImageData(100, 100, 1, 1).data.slice(0, 3).map((n) => n > 99).join("") === %q`, colour)
}

// edits changes the guest's file in an editor on another node, as a form and as a text, and takes that back.
func (v *visitor) edits() {
	v.does("#/guests")
	v.must(os.WriteFile(v.lab.Path(2, example), []byte(strings.Replace(v.read(example), "name: first", "name: second", 1)), 0o640))
	v.does("@second", "File", "name=no name", "Save")
	v.until(`all("[name=name][aria-invalid=true]").length && all("textarea")[0].value.includes("name: no name\n")`)
	v.does("text="+strings.Replace(v.read(example), "name: second", "name: third", 1), "Tasks", "?Only failed", "File", "?+name: third", "Save")
	v.saved(example, "name: third\n")
	v.until(`/%s[^]*\+name: third/.test(all(".history li")[0].innerText)`, visitorName)
	v.does("Undo this change", "?What would happen?", "Undo this change", ".")
	v.saved(example, "name: second\n")
	v.does("cores=2", "What would happen?", "?cores: needs restart", "Cancel")
	v.does("Hardware", "cores: Edit", "cores=2", "?+cores: 2", "Save", ".", "?pending 1 → 2", "cores: Revert", "!pending")
}

// keepsTheConsole watches the screen beside a second viewer, through a migration and a restart.
func (v *visitor) keepsTheConsole() {
	v.does("#/guest/100/console")
	v.sees(blue)
	other := *v
	other.open(v.lab.Forward(3, 8006))
	v.addUser("viewer@pve", "/vms/100", "PVEVMUser")
	other.enter("viewer@pve")
	v.script(`window.first = document.querySelector(".screen canvas"); 0`)
	other.does("@second", "Console")
	other.sees(blue)
	other.until(`document.activeElement.matches(".screen canvas")`)
	other.types("2")
	v.sees(green)
	v.until(`first.isConnected`)

	chore{"migrate", 3, "100 second|Migrate|?Target node|Migrate|."}.costs(v)
	v.until(`all(".heading a")[0].textContent === "n2" && !first.isConnected`)
	v.sees(green)              // so it has not booted again
	v.does("Send keys", "Tab") // whose code is that of light blue
	v.sees(blue)
	v.does("Clipboard", "clipboard=4", "Type it")
	other.sees(red)
	other.do(browser.Navigate("about:blank"))
	v.does("Stop", "Stop", ".", "?not running", "Start")
	v.sees(blue)
}

// multiplies takes the guest back to a snapshot, clones it, and removes it.
func (v *visitor) multiplies() {
	const file = "nodes/n2/qemu-server/100.conf"
	v.does("#/guest/100/file", "?+name: third") // from before the migration
	v.does("Snapshots", "Snapshots: Take snapshot", "snapname=before", "vmstate=0", "Take snapshot", ".", "?you are here")
	v.does("Options", "name: Edit", "name=mistake", "Save", ".", "?100 mistake")
	v.does("Snapshots", "before: Roll back", "Roll back", ".", "?100 second")
	v.does("More", "Clone", "name=other", "target=n3", "Clone", ".")
	v.saved("nodes/n3/qemu-server/101.conf", "name: other\n")
	v.does("#/guests", "?101 other", "Select all", "More", "Take snapshot", "snapname=before", "Take snapshot", "?1 of 2 · failed: 1", "Close")
	v.does("Recent tasks", "@Snapshot 101 other", "?n3 · "+visitorName+" · OK", "Close", "Recent tasks")
	v.removes("100", file)
}

// usesOtherConsoles talks to a serial port and takes the file for SPICE, of a VM that is run by its context menus.
func (v *visitor) usesOtherConsoles() {
	v.uploadsImage("parrot", parrot)
	v.write("nodes/n2/qemu-server/102.conf", "name: parrot\nmemory: 32\nvga: qxl\nserial0: socket\nide2: local:iso/parrot.iso,media=cdrom\n")
	v.chooses("[role=treeitem]", "102 parrot", "Start")
	v.does(".", "#/guest/102/console")
	if file := v.downloads("SPICE", "console.vv"); !strings.HasPrefix(file, "[virt-viewer]\n") || !strings.Contains(file, "\nproxy=http://127.0.0.1:3128\n") {
		v.Errorf("console.vv:\n%s", file)
	}
	v.set("output", "serial0")
	v.await("an answer of the guest", func() bool {
		v.until(`all(".screen:not(.lost) .xterm textarea").some((keys) => !keys.focus())`)
		v.types("HAL")
		return strings.Contains(v.text(), "IBM")
	})
	v.does("#/guests")
	v.chooses("tr.opens", "parrot", "Pause")
	v.says("paused")       // a reload would cancel a request that is not sent yet
	v.do(browser.Reload()) // so that only the samples tell
	v.says("paused")
	v.chooses("tr.opens", "parrot", "Stop")
	v.does("Stop", ".")
}

// replicates copies a VM's local disk to another node, and sees the age of the copy.
func (v *visitor) replicates() {
	v.write("storage.cfg", v.read("storage.cfg")+"\ndir: own\n\tpath /run/etcpve/own\n\tcontent images\n")
	v.write("nodes/n1/qemu-server/103.conf", "name: copied\nmemory: 32\nscsi0: own:0.001\n")
	v.saved("nodes/n1/qemu-server/103.conf", "vm-103-disk-0")
	v.does("#/guest/103/replication", "Replication: Add", "target=n2", "schedule=2099-01-01", "Add", ".", "103-0: Run now")
	v.until(`all('[aria-label="Copies"] tbody tr').some((row) => /copied on n2\s+\d+ (s|min).*complete/s.test(row.innerText))`)
	v.onNode(2, "ls /run/etcpve/own/images/103/*disk-0*")
}

// maintains drains a node, and brings its running VM back.
func (v *visitor) maintains() {
	v.does("#/node/n2/maintenance", "?Running here: 100 second", "?migrates", "Move the guests away: Drain", "Drain", ".", "?No guest is running", "?Drain: drained")
	v.await("the VM is on another node", func() bool {
		return strings.Contains(v.read(example)+v.read("nodes/n3/qemu-server/100.conf"), "name: second\n")
	})
	v.does("Bring the guests back: End the drain", "End the drain", ".", "?Running here: 100 second", "?Drain: not drained")
	v.saved("nodes/n2/qemu-server/100.conf", "name: second\n")
}

func (v *visitor) removes(vmid, file string) {
	v.Helper()
	v.does("#/guest/"+vmid, "More", "Remove", "?go to the trash", "erase=1", "?removed for good", "?-disk-0", "proof=1", "Remove")
	v.until(`all("[name=proof]:invalid").length`)
	v.does("proof="+vmid, "Remove", ".")
	v.await("the end of "+file, func() bool { return v.read(file) == "" })
}

// outlastsFailures loses the session, a node, the quorum and the connection, as the user of one guest.
func (v *visitor) outlastsFailures() {
	v.addUser("owner@pve", "/vms/101", "PVEVMAdmin")
	v.logOut(visitorName)
	v.enter("owner@pve")
	v.does("#/guest/101", "Notes: Edit", "description=typed before")
	v.endSession()
	v.does("password="+visitorPassword, "Log in", "Save", ".")
	v.saved("nodes/n3/qemu-server/101.conf", "#typed before\n")

	v.lab.Do("kill", "3")
	v.does("?Offline: n3.", "?Node n3 is offline", "!no quorum", "File", "?+#typed before")
	v.lab.Do("kill", "2")
	v.says("This node has no quorum.")
	v.lab.Do("kill", "1")
	v.does("?No connection to 127.0.0.1.", "?101")
	v.lab.StartAll(1, 2, 3)
	v.until(`all(".alerts")[0].innerText === ""`)
}
