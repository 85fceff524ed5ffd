package wiring

import (
	"regexp"
	"strings"
	"testing"

	browser "github.com/chromedp/chromedp"

	"etcpve/fixtures/long"
	"etcpve/fixtures/programs"
)

// TestAdministrationInTheBrowser sets up a bare node without a shell. With TOUR=DIR, it saves pictures.
func TestAdministrationInTheBrowser(t *testing.T) {
	long.Test(t, "browser")
	v := newVisitor(t, "qemu-img", "qemu-system-x86_64", "git")
	programs.Install(v, v.dir, "pvegit")
	v.visitLab(1)
	v.enterAsRoot()
	v.part("profiles", (*visitor).sharesAProfile)
	v.part("git", (*visitor).setsUpGit)
	v.part("differences", (*visitor).findsALostVolume)
	v.part("trash", (*visitor).turnsTheTrashOn)
	v.part("addresses", (*visitor).changesAnAddress)
	v.part("second factor", (*visitor).disablesASecondFactor)
	v.part("restore test", (*visitor).testsARestore)
	v.part("names of cards", (*visitor).pinsNames)
	v.part("import", (*visitor).importsAnAppliance)
	v.part("pool", (*visitor).givesAPool)
}

func (v *visitor) sharesAProfile() {
	v.write("nodes/n1/qemu-server/100.conf", "name: web\n")
	v.does("#/settings", "VM profiles: Add", "id=small", "cores=3")
	v.savesPictures("profile")
	v.does("Add", ".", "Container profiles: Add", "id=small", "cores=1", "Add", ".", "#/guest/100/options", "@Profile", "use=small", "Save", ".")
	v.saved(".effective/nodes/n1/qemu-server/100.conf", "cores: 3\n")
	v.does("#/settings", "small: Edit", "cores=4", "Save", ".")
	v.saved(".effective/nodes/n1/qemu-server/100.conf", "cores: 4\n")
	v.savesPictures("profiles")
	v.does("small: Remove", "Remove", "?100.conf", "Cancel")
	v.saved("virtual-guest/profiles.cfg", "vm: small\n\tcores 4\n\nct: small\n\tcores 1\n")
}

func (v *visitor) setsUpGit() {
	const file = "nodes/n1/qemu-server/110.conf"
	v.onNode(1, `set -e; mkdir -p /run/etcpve/git/nodes/n1/qemu-server; cd /run/etcpve/git; git init -q -b main
		echo 'memory: 16' >`+file+`; git add -A; git -c user.name=Ann -c user.email=ann@example.org commit -qm 'Add a VM'`)
	v.does("#/git", "Git repository: Follow a repository", "url=https://127.0.0.1/cluster.git", "token=secret")
	v.savesPictures("git-settings")
	v.does("url=/run/etcpve/git", "Add", ".", "?110.conf")
	v.savesPictures("git-plan")
	if got := v.read(file); got != "" {
		v.Errorf("got %q while only the plan was asked for", got)
	}
	v.saved("priv/gitops/token", "secret\n")
	v.does("Git repository: Apply and follow", "Apply and follow", ".")
	v.saved(file, "memory: 16\n")
	v.does("Git repository: Stop following", "Stop following", ".", "?follows no git repository")
	if got := v.read("gitops.cfg") + v.read("priv/gitops/token"); got != "" || v.read(file) == "" {
		v.Errorf("got the settings and the token %q, want none of them, and the VM kept", got)
	}
}

func (v *visitor) findsALostVolume() {
	v.onNode(1, "pveagent qm create 115 --scsi0 local:0.001 && rm $(pveagent pvesm path local:115/vm-115-disk-0.raw)")
	v.does("#/git", "Drift: Compare guests with the nodes")
	v.until(`all("dialog td").some((cell) => cell.textContent.includes("vm-115-disk-0"))`)
	v.savesPictures("differences")
	v.press("Close")
	v.onNode(1, "pveagent qm destroy 115")
}

func (v *visitor) turnsTheTrashOn() {
	v.onNode(1, "pveagent qm create 120 --name old --scsi0 local:0.01")
	v.does("#/trash", "Settings: Edit", "trash-days=7", "Save", ".", "#/guest/120", "More", "Remove", "?until they are erased: 7", "proof=120", "Remove", ".")
	v.does("#/trash", "?vm-120-disk-0")
	v.savesPictures("trash")
	v.does("120 old: Restore", "Restore", ".")
	v.saved("nodes/n1/qemu-server/120.conf", "vm-120-disk-0")
}

func (v *visitor) changesAnAddress() {
	v.onNode(1, `set -e; cd /; pveagent pvesh create /cluster/sdn/zones --zone lab --type simple --ipam pve; pveagent pvesh create /cluster/sdn/vnets --vnet lab0 --zone lab
		pveagent pvesh create /cluster/sdn/vnets/lab0/subnets --type subnet --subnet 10.9.0.0/24; pveagent pvesh set /cluster/sdn
		pveagent pvesh create /cluster/sdn/vnets/lab0/ips --zone lab --ip 10.9.0.5 --mac BC:24:11:00:00:01`)
	v.does("#/sdn/addresses", "lab0 10.9.0.5: Edit", "ip= 10.9.0.6 ", "Save", ".", "!10.9.0.5")
	v.prints(1, "pveagent pvesh get /cluster/sdn/ipams/pve/status --output-format json", `"ip":"10\.9\.0\.6","mac":"BC:24:11:00:00:01"`)
}

func (v *visitor) disablesASecondFactor() {
	v.addUser("bea@pve", "/", "PVEAuditor")
	v.write("priv/tfa.cfg", `{"users":{"bea@pve":{"totp":[{"id":"phone","description":"Phone","created":1,"entry":"otpauth://totp/bea?secret=JBSWY3DPEHPK3PXP"}]}}}`)
	v.does("#/permissions/secondFactor")
	v.acts("bea@pve phone", "Edit")
	v.does("enable=0", "Save", ".")
	v.prints(1, "pveagent pvesh get /access/tfa/bea@pve/phone --output-format json", `"enable":0`)
}

// testsARestore finds that a VM without a system does not boot.
func (v *visitor) testsARestore() {
	v.onNode(1, "pveagent qm create 140 --memory 128 --kvm 0 --scsi0 local:0.01 && pveagent vzdump 140 --storage local")
	v.does("#/guest/140/backups", "*: More", "Test restore", "verify.timeout=10")
	v.savesPictures("test-restore")
	v.does("Start", "?no sign of it")
	v.script(`document.querySelector(".note.bad button:last-child").click()`)
}

func (v *visitor) pinsNames() {
	v.onNode(1, `mkdir -p /etc/network; printf 'auto eth0\niface eth0 inet static\n\taddress 10.77.0.1/24\n' >/etc/network/interfaces`)
	v.does("#/node/n1/network", "Interfaces: Pin the names", "prefix=lan", "interface=eth0", "Pin the names", ".")
	v.saved("nodes/n1/interfaces", "iface lan0 inet static")
	v.prints(1, "cat /etc/systemd/network/*.link", "Name=lan0")
}

// importsAnAppliance imports a UEFI VM with a SCSI disk to the storage that the dialog proposes.
func (v *visitor) importsAnAppliance() {
	const manifest = `<Envelope><File id="f" href="disk.vmdk"/><Disk diskId="d" fileRef="f"/><VirtualSystem id="box">
<Item><ResourceType>6</ResourceType><InstanceID>5</InstanceID></Item><Config key="firmware" value="efi"/>
<Item><ResourceType>17</ResourceType><HostResource>ovf:/disk/d</HostResource><Parent>5</Parent><AddressOnParent>0</AddressOnParent></Item></VirtualSystem></Envelope>`
	v.onNode(1, `set -e; mkdir -p `+v.dir+`/depot/import; cd `+v.dir+`/depot/import; echo '`+manifest+`' >box.ovf
		mkdir web; qemu-img create -f vmdk -o subformat=monolithicFlat web/web.vmdk 1M
		printf '%s = "%s"\n' memSize 64 vtpm.present TRUE scsi0:0.present TRUE scsi0:0.fileName web.vmdk ethernet0.present TRUE \
			ethernet0.virtualDev vmxnet3 ethernet0.networkName DMZ ethernet0.generatedAddress 00:50:56:00:00:01 >web/web.vmx
		qemu-img create -f vmdk disk.vmdk 1M; touch disk-000001-delta.vmdk; pveagent pvesm add dir depot --path `+v.dir+`/depot --content import`)
	v.does("#/storage/n1/depot/content")
	v.acts("depot:import/box.ovf", "Import")
	v.does("vmid=150", "?UEFI cannot boot from lsi", "Import", "?done with warnings")
	v.saved("nodes/n1/qemu-server/150.conf", "scsi0: local:150/")
	v.saved("nodes/n1/qemu-server/150.conf", "scsihw: virtio-scsi-single")
	v.saved("nodes/n1/qemu-server/150.conf", ".qcow2,size=")
	v.until(`location.hash === "#/guest/150"`)
	v.does("#/storage/n1/depot/content")
	v.acts("depot:import/web/web.vmx", "Import")
	v.does("vmid=151", "?Bridge: DMZ", "bridge=lab0", "diskBus=virtio", "Import", ".")
	for _, want := range []string{"virtio0: local:151/", "boot: order=virtio0", "vmxnet3=00:50:56:00:00:01,bridge=lab0", "version=v2.0"} {
		v.saved("nodes/n1/qemu-server/151.conf", want)
	}
	v.onNode(1, "pveagent pvesm remove depot")
}

// givesAPool ends as the user, who creates a VM with a disk and a network, and later erases it from the trash.
func (v *visitor) givesAPool() {
	v.onNode(1, "pveagent pveum user add joe@pve --password "+visitorPassword)
	v.does("#/pools", "Pools: Give a user a pool", "who=joe@pve", "poolid=team/web", "network=lab0", "cores=4", "disk=10")
	v.savesPictures("pool-for-a-user")
	v.does("Give", ".", "?team/web")
	v.saved("quota.cfg", "pool: team/web\n\tcores 4\n\tdisk 10G\n")
	v.does("#/pool/team%2Fweb/summary", "?0 / 4", "Edit", "cores=8", "Save", ".", "?0 / 8")
	v.saved("quota.cfg", "\tcores 8\n\tdisk 10G\n")
	v.logOut("root@pam")
	v.signIn("joe@pve")
	v.does("#/guests", "Create VM", "vmid=130", "?Bridge", "?Left in the quota: Cores: 8", "scsi0:size=0.01", "Create", ".")
	v.saved("nodes/n1/qemu-server/130.conf", "local:130/vm-130-disk-0")
	v.saved("nodes/n1/qemu-server/130.conf", "bridge=lab0")
	v.saved("user.cfg", "pool:team/web::130:")
	v.does("#/guests", "?130", "!120 old")
	v.onNode(1, "pveagent pvesh set /cluster/options --trash-days 7; pveagent qm destroy 130")
	v.does("#/pool/team%2Fweb/trash", "?local:130/vm-130-disk-0", "130: Erase", "proof=130", "Erase", ".", "?The trash is empty")
}

// TestTwoNodesInTheBrowser moves a guest between two separate nodes, joins them, and adds a witness.
// With TOUR=DIR, it saves pictures.
func TestTwoNodesInTheBrowser(t *testing.T) {
	long.Test(t, "browser")
	v := newVisitor(t, "qemu-io", "openssl", "chpasswd")
	v.visitLab(1)
	v.enterAsRoot()
	v.part("other cluster", (*visitor).migratesToAnotherCluster)
	v.part("witness", (*visitor).addsAWitness)
}

func (v *visitor) migratesToAnotherCluster() {
	v.lab.Do("node", "2")
	v.onNode(2, `set -e; printf '`+ownStorage+`' >/etc/pve/storage.cfg; pveagent pveum user token add root@pam move --privsep 0
		echo 'root@pam!move 4-5-6-7' >/etc/pve/priv/token.cfg`)
	_, fingerprint, _ := strings.Cut(v.prints(2, "openssl x509 -in /etc/pve/local/pve-ssl.pem -noout -fingerprint -sha256", "="), "=")
	v.onNode(1, "pveagent qm create 100 --scsi0 local:0.01 && qemu-io -f raw -c 'write -P 7 0 4k' $(pveagent pvesm path local:100/vm-100-disk-0.raw)")
	v.does("#/guest/100", "More", "Migrate to another cluster", "host=10.77.0.2", "token=root@pam!move=4-5-6-7", "fingerprint="+fingerprint, "target-vmid=500", "target-storage=own")
	v.savesPictures("remote-migration")
	v.does("Migrate", ".")
	v.onNode(2, "qemu-io -r -f raw -c 'read -P 7 0 4k' /run/etcpve/own/images/500/vm-500-disk-0.raw && pveagent qm destroy 500")
}

var certificateFingerprint = regexp.MustCompile(`[0-9A-F:]{95}`)

func (v *visitor) addsAWitness() {
	v.lab.Do("witness", "3")
	for node := 1; node <= 3; node++ {
		v.onNode(node, "echo root:"+visitorPassword+" | chpasswd") // in the machine's own copy of /etc
	}
	v.does("#/nodes", "Nodes: Join information", "?In a cluster of two nodes")
	v.savesPictures("join-information")
	fingerprint := certificateFingerprint.FindString(v.text())
	v.do(browser.Navigate("https://" + v.lab.Forward(2, 8006) + "/#/nodes"))
	v.enter("root@pam")
	v.does("Nodes: Join cluster", "hostname=10.77.0.1", "fingerprint="+fingerprint, "password="+visitorPassword, "Join cluster", "?Your session has ended")
	v.await("the quorum of the new node", func() bool { return v.lab.Quorate(2) })
	v.enter("root@pam")
	v.does(".", "?In a cluster of two nodes", "!no such file")
	v.savesPictures("two-nodes")
	v.await("the fingerprint in the witness's log", func() bool { return certificateFingerprint.MatchString(v.lab.Log(3)) })
	fingerprint = certificateFingerprint.FindString(v.lab.Log(3))
	v.does("Witness: Add", "address=10.77.0.3", "fingerprint="+fingerprint, "password=wrong", "Add")
	v.until(`all(".failure")[0]?.innerText.includes("password")`)
	v.savesPictures("witness")
	v.does("password="+visitorPassword, "Add", ".", "?10.77.0.3", "!In a cluster of two nodes")
	v.prints(2, "pvecm status", `Voters: +n1 n2 qdevice\n`)
	v.does("Witness: Remove", "Remove", ".", "?In a cluster of two nodes")
	v.prints(2, "pvecm status", `Voters: +n1 n2\n`)
}
