package wiring

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	browser "github.com/chromedp/chromedp"

	"etcpve/fixtures/long"
	"etcpve/fixtures/programs"
	"etcpve/fixtures/vmids"
)

// TestSettingsSurviveTheBrowser checks that daily actions keep what they are not about, and say what they cannot keep.
func TestSettingsSurviveTheBrowser(t *testing.T) {
	long.Test(t, "browser-daily")
	v := newVisitor(t, "qemu-system-x86_64", "qemu-img", "lxc-start")
	programs.Install(v, v.dir, "pvecontainer")
	v.run("chmod", "755", v.dir, filepath.Dir(v.dir)) // a container's root looks up its own files
	v.visitLab(2)
	v.write("storage.cfg", v.read("storage.cfg")+"\ndir: big\n\tpath "+v.dir+"/big\n\tcontent images,rootdir\n\tshared 1\n")
	v.onNode(1, "pveagent pvesm init big")
	v.do(browser.EmulateViewport(1280, 720))
	v.enter(visitorName)
	v.part("disk options", (*visitor).bringsBackDiskOptions)
	v.part("disk in use", (*visitor).keepsDiskInUse)
	v.part("format", (*visitor).copiesAsQcow2)
	v.part("hibernated", (*visitor).editsNoHibernatedVM)
	v.part("live migration", (*visitor).migratesConnections)
	v.part("bridge", (*visitor).namesMissingBridge)
	v.part("wording", (*visitor).wordsAnswersOfNodes)
	v.part("container", (*visitor).restoresVolumesInPlace)
	v.part("high availability", (*visitor).leavesRequestsToHA)
}

func (v *visitor) bringsBackDiskOptions() {
	const file = "nodes/n1/qemu-server/100.conf"
	v.onNode(1, `pveagent qm create 100 --name tuned --memory 32 --scsihw virtio-scsi-single --scsi0 local:0.001 \
		--scsi3 local:0.001,backup=0,discard=on,iothread=1,serial=data,ssd=1`)
	before := v.lineOf(file, "scsi3: ")
	v.does("#/guest/100/hardware", "scsi3: More", "Detach", "?these are removed: backup=0, discard=on, iothread=1, serial=data, ssd=1.", "Detach", ".")
	v.saved(file, "unused0: ")
	v.onNode(1, "pveagent qm set 100 --cores 2")
	v.does("unused0: Attach", "?options that it had as scsi3", "Attach", ".")
	v.saved(file, before)

	v.onNode(1, "pveagent pvesm alloc local 100 vm-100-disk-9.raw 1M && pveagent qm rescan --vmid 100")
	v.does("unused0: Attach", "?does not show which options", "Cancel")
	v.does("scsi0: More", "Resize", "?Enlarge the partitions", "Cancel")

	// A running VM loses its disk in a later change than the one that asks for it.
	const running = "nodes/n1/qemu-server/101.conf"
	v.onNode(1, "pveagent qm create 101 --memory 32 --scsihw virtio-scsi-pci --scsi0 local:0.001 --scsi1 local:0.001,discard=on,ssd=1 --start 1")
	before = v.lineOf(running, "scsi1: ")
	v.does("#/guest/101/hardware", "scsi1: More", "Detach", "Detach", ".", "unused0: Attach", "?options that it had as scsi1", "Attach", ".", "!unused0")
	v.saved(running, before)
	v.onNode(1, "pveagent qm stop 101")
}

// lineOf returns the first line of a file that has a prefix, with its newline.
func (v *visitor) lineOf(file, prefix string) string {
	v.Helper()
	for line := range strings.Lines(v.read(file)) {
		if strings.HasPrefix(line, prefix) {
			return line
		}
	}
	v.Fatalf("%s has no line %q:\n%s", file, prefix, v.read(file))
	return ""
}

func (v *visitor) keepsDiskInUse() {
	v.onNode(1, "pveagent qm create 110 --name user --memory 32 --scsi0 local:0.001 --scsi1 local:0.001 && pveagent qm set 110 --delete scsi1")
	v.does("#/storage/n1/local", "local:110/vm-110-disk-0.raw: Remove")
	v.says("These guests use it: 110")
	v.isBlocked("guest 110 uses it as scsi0")
	v.does("local:110/vm-110-disk-1.raw: Remove", "Remove", ".", "!vm-110-disk-1.raw")
	if left := v.glob(v.dir + "/shared/images/110/*"); !slices.Equal(left, []string{v.dir + "/shared/images/110/vm-110-disk-0.raw"}) {
		v.Errorf("these volumes are left: %v; want only the attached one", left)
	}
}

// copiesAsQcow2 expects the format that has snapshots, as a new disk on a directory gets it.
func (v *visitor) copiesAsQcow2() {
	v.onNode(1, "pveagent qm create 120 --name raw --memory 32 --scsi0 local:0.001")
	v.does("#/guest/120/hardware", "?120 raw", "More", "Clone", "newid=121", "storage=big", "Clone", ".")
	v.saved("nodes/n1/qemu-server/121.conf", "scsi0: big:121/vm-121-disk-0.qcow2")
	v.does("#/guest/120/hardware", "scsi0: More", "Move", "storage=big")
	v.until(`/^big – .* of .* used$/.test(all("[name=storage]")[0].selectedOptions[0].text)`)
	v.does("Move", ".")
	v.saved("nodes/n1/qemu-server/120.conf", "scsi0: big:120/vm-120-disk-0.qcow2")
	v.does("unused0: Attach", "?options that it had as scsi0", "Cancel")
	v.does("#/guest/120/file", "?Cannot be undone: move the disk back instead")
}

func (v *visitor) editsNoHibernatedVM() {
	v.onNode(1, "pveagent qm create 130 --name sleeper --memory 32 --scsi0 local:0.001 --start 1 && pveagent qm suspend 130 --todisk 1")
	v.does("#/guest/130/hardware", "?130 sleeper")
	v.until(`all(".heading .state").some((state) => state.textContent === "hibernated")`)
	v.press("memory: Edit")
	v.isBlocked("130 sleeper is hibernated")
	v.press("Start")
	v.until(`all(".heading .state").some((state) => state.textContent === "running")`)
	v.does(".", "memory: Edit", "memory=48", "Save", ".")
	v.saved("nodes/n1/qemu-server/130.conf", "memory: 48\n")
}

// migratesConnections asks for what Proxmox VE's page does: without it, the firewall forgets the VM's connections.
func (v *visitor) migratesConnections() {
	v.onNode(1, "pveagent qm create 140 --name mover --memory 32 --start 1")
	v.does("#/guest/140", "?140 mover")
	v.until(`all(".heading .state").some((state) => state.textContent === "running")`)
	v.press("Migrate")
	v.until(`/--with-conntrack-state 1/.test(all(".command")[0].textContent)`)
	v.does("Migrate", ".")
	v.prints(2, "pveagent qm status 140", "running")
}

func (v *visitor) namesMissingBridge() {
	v.onNode(1, `mkdir -p /etc/network && printf 'auto vmbr7\niface vmbr7 inet manual\n\tbridge-ports none\n' >>/etc/network/interfaces`)
	v.does("Create VM", "net0.bridge=vmbr7", "!does not list", "node=n2")
	v.isHinted("net0.bridge", "does not list vmbr7")
	v.set("net0.bridge", "")
	v.isHinted("net0.bridge", "Without a bridge")
	v.press("Cancel")
}

// alters has the page see other data in the answers from a path, until it is loaded again. It is for states that last only a moment.
func (v *visitor) alters(path, change string) {
	v.script(fmt.Sprintf(`{
		const real = window.fetch;
		window.fetch = async (url, how) => {
			const answer = await real(url, how);
			return url.split("?")[0] === "/api2/json" + %q ? new Response(JSON.stringify({ data: (%s)((await answer.json()).data) })) : answer;
		};
	}`, path, change))
}

func (v *visitor) wordsAnswersOfNodes() {
	v.onNode(1, "pveagent qm create 150 --name worded --memory 32 --description '<div align=center><h2>Shop</h2></div> at <host>'")
	v.does("#/guest/150/summary", "?at <host>", "?Shop", "!<h2>", "#/guest/150/backups", "Backups: Back up now", "remove=1", "?keeps all backups", "Cancel")
	v.does("#/guest/150/hardware", "cores: Edit", "cores=1.5")
	v.isHinted("cores", "Write a whole number")
	v.does("Cancel")
	v.write("nodes/n1/qemu-server/151.conf", "name: typo\nnet0: virtio,bridge=vmbr9\n")
	v.write("power/151", "running\n")
	v.does("#/guest/151/summary", "?Line 2: net0")

	v.alters("/etcpve/quorum", `({ quorate }) => ({ quorate })`)
	v.does("#/node/n2", "Reboot", "?not known whether the other nodes keep their quorum", "Cancel")
	v.alters("/etcpve/nodes/n1/network", `() => ({ state: "testing", remaining: 60 })`)
	v.does("#/node/n1/network", "?the node confirms it by itself")
	v.do(browser.Reload())
}

func (v *visitor) restoresVolumesInPlace() {
	vmid := fmt.Sprint(vmids.Reserve(v.TB.(*testing.T)))
	file := "nodes/n1/lxc/" + vmid + ".conf"
	v.run("mkdir", "-p", v.dir+"/shared/template/cache")
	v.run("../../contrib/guest/make-template", v.dir+"/shared/template/cache/busybox.tar.gz")
	v.onNode(1, "pveagent pct create "+vmid+` local:vztmpl/busybox.tar.gz --hostname box --memory 64 --rootfs local:0.05 \
		--mp0 big:0.01,mp=/srv,backup=1 --mp1 big:0.01,mp=/cache,backup=0 && pveagent vzdump `+vmid+" --storage local")
	v.does("#/guest/"+vmid+"/hardware", "mp0: More", "Detach", "?these are removed: mp=/srv, backup=1.", "Detach", ".")
	v.does("unused0: Attach", "?options that it had as mp0", "Attach", ".")
	v.saved(file, ",mp=/srv,backup=1")

	v.does("#/guest/"+vmid+"/backups", "*: Restore", "?come back empty: mp1 (/cache)", "storage=big", "?All volumes of the container are created on big")
	v.set("storage", "")
	v.does("?storage of the one that it replaces", "Restore", ".")
	v.saved(file, "unused0: big:")
	for _, want := range []string{"rootfs: local:", "mp0: big:", "mp1: big:"} {
		v.lineOf(file, want)
	}

	v.does("Start", ".")
	v.until(`all(".heading .state").some((state) => state.textContent === "running")`)
	v.does("Backups: Back up now", "?suspended for a part of the backup", "Cancel", "More", "Clone")
	v.isBlocked("cloned from a snapshot")
	v.does("#/guest/"+vmid+"/snapshots", "?snapshots", "!qcow2", "Stop", "Stop", ".")
}

func (v *visitor) leavesRequestsToHA() {
	v.onNode(1, "pveagent qm create 160 --name managed --memory 32 && pveagent ha-manager add vm:160 --state stopped")
	v.prints(1, "pveagent ha-manager status", `vm:160 \(n1, stopped`)
	v.does("#/guest/160", "?160 managed")
	v.until(`all("dd").some((value) => value.textContent === "stopped")`)
	v.does("More", "Convert to template", "?stays an HA resource", "Cancel", "Start", "?Start – requested from high availability")
	v.does("#/cluster", "?add a witness or another node", "!Healthy") // long before its notification

	v.alters("/cluster/ha/status/current", `(parts) => parts.map((part) => (part.type === "service" ? { ...part, state: "recovery" } : part))`)
	v.does("#/highAvailability", "?being recovered")
	v.do(browser.Reload())
	v.alters("/cluster/resources", `(all) => all.map((r) => (r.vmid === 150 ? { ...r, hastate: "started" } : r))`)
	v.onNode(1, "pveagent qm set 150 --cores 2")
	v.does("#/guest/150/summary", "?High availability", "Migrate", "?High availability moves the guest", "Cancel")

	v.onNode(2, "pveagent qm create 161 --name lost --memory 32")
	v.does("#/guest/161", "?161 lost")
	v.lab.Do("kill", "2")
	v.does("Recover", "?Nothing can be recovered without quorum")
}
