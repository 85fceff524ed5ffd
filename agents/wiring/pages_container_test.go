package wiring

import (
	"fmt"
	"path/filepath"
	"testing"

	browser "github.com/chromedp/chromedp"

	"etcpve/fixtures/memory"
	"etcpve/fixtures/programs"
	"etcpve/fixtures/system"
	"etcpve/fixtures/vmids"
)

// TestLifeOfAContainerInTheBrowser follows a real container from the upload of its template
// to its removal, on a phone.
func TestLifeOfAContainerInTheBrowser(t *testing.T) {
	system.Test(t)
	v := newVisitor(t, "lxc-start", "mkfs.btrfs")
	programs.Install(v, v.dir, "pvecontainer")
	v.run("chmod", "755", v.dir, filepath.Dir(v.dir)) // a container's root looks up its own files
	// Snapshots of raw images need reflinks.
	v.run("sh", "-ec", `cd "$0"; truncate -s 1G disk; mkfs.btrfs disk; mkdir shared; mount -o loop disk shared`, v.dir)
	t.Cleanup(func() { v.run("umount", "--lazy", v.dir+"/shared") })
	v.run("../../contrib/guest/make-template", v.dir+"/busybox-1_amd64.tar.gz")
	depot := memory.Dir(t)
	v.visitLab(2)
	v.write("storage.cfg", v.read("storage.cfg")+"\ndatastore: depot\n\tpath "+depot+"\n\tcontent backup\n")
	v.do(browser.EmulateViewport(360, 740))
	v.enter(visitorName)
	v.uploads(v.dir + "/busybox-1_amd64.tar.gz")

	// Control groups are the machine's, whatever else runs on it.
	vmid := fmt.Sprint(vmids.Reserve(t))
	v.does("#/guests", "Create", "Create container", "vmid="+vmid, "hostname=box", "memory=64", "rootfs:size=0.05", "ostemplate=local:vztmpl/busybox-1_amd64.tar.gz", "Create", ".")
	v.does("Resource tree", vmid+" box", "Options", "@Console mode", "cmode=shell", "Save", ".", "Console", "Start")
	v.shell(`printf '\033[38;2;1;2;3mis %d\n' $((6*7)); hostname | tee /mark`, `is\s42\s+box`)
	v.until(`all(".xterm-rows span").some((s) => s.style.color === "rgb(1, 2, 3)")`)
	v.does("More", "Migrate", "target=n2", "Migrate", ".")
	v.until(`all(".heading a")[0].textContent === "n2"`)
	v.shell("echo was $(cat /mark)", `was\sbox`)

	file := "nodes/n2/lxc/" + vmid + ".conf"
	v.does("Hardware", "@Memory", "memory=96", "Save", ".", "File", "?+memory: 96", "Undo this change", "?What would happen?", "Undo this change", ".")
	v.saved(file, "memory: 64\n")
	v.does("Stop", "Stop", ".", "More", "Take snapshot", "snapname=before", "Take snapshot", ".")
	v.does("Network", "Add", "Network device", "?Bridge")
	v.until(`all('input[name="net0.bridge"]').length`) // the node has no bridge to choose
	v.does("net0.bridge=vmbr0", "Add", ".", "?vmbr0, DHCP")
	v.does("Snapshots", "before: More", "Roll back", "Roll back", ".", "Network", "?Host name", "!vmbr0")
	v.does("More", "Clone", "newid=100", "hostname=other", "Clone", ".")
	v.saved("nodes/n2/lxc/100.conf", "hostname: other\n")

	v.does("#/guest/"+vmid, "Backups", "Backups: Back up now", "storage=depot", "Back up now", ".", "*: More", "Files", "@root.pxar.didx", "@etc")
	v.until(`all("tbody tr").some((row) => row.innerText.startsWith("hostname") && fetch(row.querySelector("a").href).then(async (answer) => { window.taken = await answer.text(); }))`)
	v.until(`window.taken === "box\n"`)
	v.press("Close")
	v.removes(vmid, file)
}

// shell types a line into the terminal, and waits for output that matches a pattern.
func (v *visitor) shell(line, pattern string) {
	v.Helper()
	v.until(`all(".screen:not(.lost) .xterm-rows")[0]?.innerText.includes("#") && !all(".xterm textarea")[0].focus()`)
	v.types(line + "\r")
	v.until(`/%s/.test(all(".xterm-rows")[0].innerText)`, pattern)
}
