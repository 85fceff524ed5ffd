package wiring

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/target"
	browser "github.com/chromedp/chromedp"

	"etcpve/cfs/format/definitions"
	"etcpve/fixtures/long"
	"etcpve/fixtures/programs"
	"etcpve/fixtures/vmids"
)

// TestEffectsOfFormsInTheBrowser does an administrator's daily jobs, and looks at what they do to
// files, guests and packets.
func TestEffectsOfFormsInTheBrowser(t *testing.T) {
	long.Test(t, "browser-daily")
	v := newVisitor(t, "lxc-start", "qemu-system-x86_64", "busybox")
	v.visitHost()
	v.writeEditedFiles()
	for _, e := range formEdits {
		v.part(e.open, e.changesOneValue)
	}
	v.part("another edit", (*visitor).keepsAnotherEdit)
	v.part("entries", (*visitor).keepsEntries)
	v.part("Windows", (*visitor).showsWhatItSends)
	v.part("storage types", (*visitor).offersContent)
	v.part("daily jobs", (*visitor).doesDailyJobs)
	v.part("backup job", (*visitor).backsUpWhatIsListed)
	v.part("transaction", (*visitor).collectsEdits)
	v.part("transaction of other files", (*visitor).collectsOtherFiles)
	v.part("mapped device", (*visitor).passesMappingThrough)
	v.part("trash", (*visitor).restoresFromTrash)
	v.part("search", (*visitor).findsAddresses)
	v.part("upload", (*visitor).keepsAnUpload)
	v.part("shell", (*visitor).keepsTheShell)
	v.part("SDN", (*visitor).appliesSDN)
	v.part("network", (*visitor).rollsNetworkBack)
	v.part("container", (*visitor).filtersAndBoots)
}

// visitHost opens the pages of one node as root. It has a bridge, an ISO image and a template.
func (v *visitor) visitHost() {
	programs.Install(v, v.dir, "pvecontainer")
	v.run("chmod", "755", v.dir, filepath.Dir(v.dir)) // a container's root looks up its own files
	v.run("sh", "-ec", `mkdir -p "$0/template/cache" "$0/template/iso"; truncate -s 2048 "$0/template/iso/empty.iso"`, v.dir+"/shared")
	v.run("../../contrib/guest/make-template", v.dir+"/shared/template/cache/busybox-1_amd64.tar.gz")
	v.visitLab(1)
	v.onNode(1, `ip link add vmbr0 up type bridge && ip address add 10.99.0.1/24 dev vmbr0 && mkdir -p /etc/network &&
		printf 'auto vmbr0\niface vmbr0 inet static\n\taddress 10.99.0.1/24\n\tbridge-ports none\n' >>/etc/network/interfaces`)
	v.enterAsRoot()
}

// offersContent compares the content that the form offers for each type with what the file allows.
func (v *visitor) offersContent() {
	v.does("#/storages", "Definitions: Add", "?Add storage")
	types, err := browser.Run(v.at, browser.Evaluate[[]string](`[...document.querySelector("[name=type]").options].map((o) => o.value)`))
	v.must(err)
	for _, name := range types {
		want := slices.DeleteFunc(slices.Clone(definitions.Storage.Types[name].Words["content"]), func(word string) bool { return word == "none" })
		slices.Sort(want)
		v.set("type", name)
		v.until(`all('[name^="content:"]').map((tick) => tick.name.slice(8)).sort().join() === %q`, strings.Join(want, ","))
	}
	v.does("type=pbs", "?Fingerprint", "?Password", "Cancel")
}

func (v *visitor) doesDailyJobs() {
	v.write("firewall/120.fw", "[RULES]\n"+strings.Repeat("IN ACCEPT -p icmp\n", 7))
	v.write("user.cfg", v.read("user.cfg")+"pool:web::110::\n")
	ticks := ""
	for vmid := 200; vmid < 210; vmid++ {
		v.write(fmt.Sprintf("nodes/n1/qemu-server/%d.conf", vmid), "memory: 16\n")
		ticks += fmt.Sprintf("|Select %d", vmid)
	}
	v.does("#/guests")
	for _, j := range []chore{
		{"VM", 12, "Create VM|vmid=130|name=plain|?Bridge|ide2.file=local:iso/empty.iso|scsi0:size=0.01|Create|."},
		{"VM with options", 16, "Create VM|vmid=131|name=tuned|?Bridge|ide2.file=local:iso/empty.iso|scsi0:size=0.01|onboot=1|agent.enabled=1|scsi0.discard=1|net0.firewall=1|Create|."},
		{"memory", 4, "130 plain|Hardware|@Memory|memory=1|Save|.|?1 GiB"},
		{"grow a disk", 6, "131 tuned|Hardware|scsi0: More|Resize|growth=1|Resize|."},
		{"snapshot", 4, "130 plain|More|Take snapshot|snapname=first|Take snapshot|."},
		{"back up", 4, "130 plain|Backups|Backups: Back up now|Back up now|."},
		{"restore", 6, "130 plain|Backups|*: Restore|Restore|."},
		{"backup job", 16, "#/backupJobs|Backup jobs: Add|schedule=2099-01-01|selection=these" + ticks + "|Add|."},
		{"user", 16, "#/permissions|Users: Add|login=bob|password=open-sesame|password-again=open-sesame|path=/pool/web|role=PVEVMUser|Add|."},
		{"firewall rule", 6, "#/guest/120/firewall|Rules: Add|dport=22|pos=5|Add|."},
	} {
		v.part(j.name, j.costs)
	}
	for _, want := range []string{"onboot: 1\n", "agent: 1\n", "discard=on", "firewall=1"} {
		v.saved("nodes/n1/qemu-server/131.conf", want)
	}
	v.saved("jobs.cfg", "vmid 200,201,202,203,204,205,206,207,208,209\n")
	v.saved("user.cfg", "acl:1:/pool/web:bob@pve:PVEVMUser:")
	v.saved("firewall/120.fw", strings.Repeat("IN ACCEPT -p icmp\n", 5)+"IN ACCEPT -p tcp -dport 22\n")

	v.until(`all("tr[draggable]").length === 8 && [[5, "dragstart"], [0, "drop"]].map(([row, type]) => all("tr[draggable]")[row].dispatchEvent(new DragEvent(type)))`)
	v.saved("firewall/120.fw", "[RULES]\nIN ACCEPT -p tcp -dport 22\n")
}

// backsUpWhatIsListed turns a job for a pool into one for all guests but some, and runs it.
func (v *visitor) backsUpWhatIsListed() {
	for _, file := range v.glob(v.tree.Path("nodes/n1/qemu-server/20[3-9].conf")) {
		v.must(os.Remove(file))
	}
	v.write("jobs.cfg", "vzdump: nightly\n\tstorage local\n\tschedule 2099-01-01\n\tpool web\n")
	v.does("#/backupJobs", "?Pool web (1 in total)", "@nightly", "selection=all", "Save", ".", "?All guests (8 in total)")
	v.does("@nightly", "selection=except", "Select 110", "Select 111", "Select 120", "Select 130", "Select 131", "Save", ".", "?All except 110, 111, 120, 130, 131 (3 in total)")
	v.does("nightly: Run now", "Run now", ".")
	v.until(`all("tbody .state.good").length`) // its last run
	var got []string
	for _, archive := range v.glob(v.dir + "/shared/dump/vzdump-*.vma") {
		got = append(got, strings.Split(filepath.Base(archive), "-")[2])
	}
	if want := []string{"200", "201", "202"}; !slices.Equal(got, want) {
		v.Errorf("the job has backed up %v, want %v", got, want)
	}
	v.does("#/cluster", "?Guests without a backup job", "?131 tuned")
}

func (v *visitor) glob(pattern string) []string {
	v.Helper()
	names, err := filepath.Glob(pattern)
	v.must(err)
	return names
}

// collectsEdits saves a form's and a file's edit together, rolls them back in time, saves them again and undoes that.
func (v *visitor) collectsEdits() {
	const first, second = "nodes/n1/qemu-server/200.conf", "nodes/n1/qemu-server/201.conf"
	before := v.read(first) + v.read(second)
	isAsBefore := func() bool { return v.read(first)+v.read(second) == before }
	collect := func(more ...string) {
		v.does("#/guest/200/hardware", "memory: Edit", "memory=32", "Add to transaction", ".", "#/guest/201/file", "memory=48", "Files with unsaved edits: 2", "message=More memory")
		v.does(append(more, "Review and save", "?What would happen?")...)
		if !isAsBefore() {
			v.Fatal("saved before the review has ended")
		}
		v.does("Save all", ".")
		v.saved(first, "memory: 32\n")
		v.saved(second, "memory: 48\n")
	}
	collect("confirm=600")
	v.does("?It is rolled back in 9 min", "Roll back", "!waits for confirmation")
	v.await("the rollback", isAsBefore)
	collect()
	v.until(`/More memory[^]*\+memory: 32[^]*\+memory: 48/.test(all(".history li")[0]?.innerText)`)
	v.does("Undo this change", "?What would happen?", "Undo this change", ".")
	v.await("the undo", isAsBefore)
}

// collectsOtherFiles saves a section, a firewall option and a datacenter option together.
func (v *visitor) collectsOtherFiles() {
	edits := []formEdit{
		{"#/highAvailability|vm:110: Edit", "max_restart=4", "ha/resources.cfg", "restart 3", "restart 4"},
		{"#/permissions/realms|@corp", "port=636", "domains.cfg", "dc=example\n", "dc=example\n\tport 636\n"},
		{"#/guest/110/firewall|Options: Edit", "policy_in=REJECT", "firewall/110.fw", "policy_in: DROP", "policy_in: REJECT"},
		{"#/settings|Options: Edit", "max_workers=", "datacenter.cfg", "max_workers: 3\n", ""},
	}
	before := map[string]string{}
	for _, e := range edits {
		before[e.file] = v.read(e.file)
		v.does(append(strings.Split(e.open, "|"), e.change, "Add to transaction", ".")...)
		if got := v.read(e.file); got != before[e.file] || !strings.Contains(got, e.old) {
			v.Fatalf("%s before the transaction is saved:\n%s\nwant %q in it, and no change", e.file, got, e.old)
		}
	}
	v.does("Files with unsaved edits: 4", "Review and save", "?What would happen?", "Save all", ".")
	for _, e := range edits {
		if got, want := v.read(e.file), strings.Replace(before[e.file], e.old, e.now, 1); got != want {
			v.Errorf("%s:\n%s\nwant:\n%s", e.file, got, want)
		}
	}
}

func (v *visitor) passesMappingThrough() {
	v.does("#/mappings", "USB devices: Add", "id=stick", "map.node=n1", "map.id=1234:5678", "Add", ".")
	v.does("#/guest/110/hardware", "Add", "USB device", "usb0.mapping=stick", "Add", ".")
	v.saved(editedVM, "usb0: mapping=stick\n")
}

func (v *visitor) restoresFromTrash() {
	const file = "nodes/n1/qemu-server/131.conf"
	before := v.read(file)
	v.must(os.Remove(v.tree.Path(file)))
	v.does("#/trash", "131 tuned: Restore", "?vm-131-disk-0", "Restore", ".")
	v.saved(file, before)
	v.until(`location.hash === "#/guest/131"`)
	v.does("#/trash", "?Erased automatically")
	v.until(`all("tbody tr").every((row) => !row.innerText.includes("131 tuned"))`)
	v.must(os.Remove(v.tree.Path(file)))
	v.does("131 tuned: Erase", "proof=131", "Erase", ".")
	v.await("the end of the disk", func() bool { return len(v.glob(v.dir+"/shared/images/131/*")) == 0 })

	v.write("nodes/n1/qemu-server/202.conf", "memory: 16\nscsi0: local:202/vm-202-disk-9.raw\n")
	v.does("#/git", "?follows no git repository", "?vm-202-disk-9")
}

// findsAddresses searches without leaving the open view.
func (v *visitor) findsAddresses() {
	v.do(browser.Reload())
	v.does("#/trash")
	for words, href := range map[string]string{"10.0.0.7": "#/guest/111", "bc:24:11:00:00:01": "#/guest/110", "bob@": "#/permissions/users", "backup jo": "#/backupJobs"} {
		v.set("words", words)
		v.until(`all(".matches a")[0]?.hash === %q && location.hash === "#/trash"`, href)
	}
	v.set("words", "")
}

// keepsAnUpload leaves the storage during a slow upload, and cancels it from another view.
func (v *visitor) keepsAnUpload() {
	limit := func(to ...*network.Conditions) {
		_, err := browser.Call(v.at, network.EmulateNetworkConditionsByRule, network.EmulateNetworkConditionsByRuleParams{MatchedNetworkConditions: append([]*network.Conditions{}, to...)})
		v.must(err)
	}
	v.run("truncate", "--size", "100M", v.dir+"/large.iso")
	v.does("#/storage/n1/local", "?Upload")
	limit(&network.Conditions{DownloadThroughput: -1, UploadThroughput: 100_000})
	defer limit()
	v.do(browser.SetUploadFiles(browser.CSS("input[type=file]"), []string{v.dir + "/large.iso"}))
	v.does("#/guests", "?Upload: large.iso")
	v.until(`all(".note progress")[0]?.value > 0`)
	v.does("Cancel", "!large.iso")
}

// keepsTheShell finds a node's shell as it was after a look at another view, and opens one in a window.
func (v *visitor) keepsTheShell() {
	v.does("#/node/n1/console")
	v.shell("kept=$((6*7)); echo set$kept", "set42")
	v.does("#/guests", "Console: n1")
	v.shell("echo still$kept", "still42")

	v.script(`[...document.querySelectorAll("button")].find((b) => b.textContent === "Open in a window").id = "own-window"`)
	opened := browser.WaitNewTarget(v.at, func(*target.Info) bool { return true })
	v.do(browser.Click("#own-window")) // only a real click may open a window
	popup := *v
	select {
	case id := <-opened:
		var closeWindow func()
		popup.at, closeWindow = browser.NewContext(v.at, browser.WithTargetID(id))
		defer closeWindow()
	case <-time.After(patience):
		v.Fatal("no window has opened")
	}
	popup.shell("echo new$((6*7))", "new42")
	popup.does("!Datacenter")
	v.does("#/guests")
	popup.shell("echo stays$((6*7))", "stays42")
}

// filtersAndBoots creates a container with the presets. It starts when its node boots, and its firewall drops a ping.
func (v *visitor) filtersAndBoots() {
	vmid := fmt.Sprint(vmids.Reserve(v))
	chore{"container", 13, "Create container|vmid=" + vmid + "|hostname=box|ostemplate=local:vztmpl/busybox-1_amd64.tar.gz|rootfs:size=0.05|net0.ip:mode=static|net0.ip=10.99.0.2/24|onboot=1|Create|."}.costs(v)
	v.saved("nodes/n1/lxc/"+vmid+".conf", "features: nesting=1\n")
	answers := func() bool {
		_, err := v.lab.Exec(1, "busybox ping -c 1 -W 1 10.99.0.2")
		return err == nil
	}
	v.onNode(1, "exec -a pvenode pveagent startall") // as the node does when it boots
	v.await("an answer of the container", answers)
	v.does("Firewall", "?Not filtering.", "Enable for this guest", "Enable", ".", "!off for this guest", "?off for the datacenter")
	if !answers() {
		v.Error("the page says that nothing is filtered, and a ping is dropped")
	}
	v.does("Enable for the datacenter", "Enable", ".", "?the rules below are in effect")
	v.await("a dropped ping", func() bool { return !answers() })
	v.does("Rules: Add", "macro=Ping", "Add", ".")
	v.await("an accepted ping", answers)
	v.does("Stop", "Stop", ".")
}
