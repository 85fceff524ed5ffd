package iso

import (
	"crypto/sha512"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"etcpve/fixtures/gitenv"
	"etcpve/fixtures/long"
)

const (
	maxClicks = 15

	mirrorURL = "http://10.0.2.4"
	mirrorKey = "mirror@example.org"
)

// leasedAddress matches what the DHCP server hands out.
var leasedAddress = regexp.MustCompile(`10\.0\.2\.1\d\d`)

const staticAnswer = `
[global]
fqdn = "n1.example.org"
root-password = %q

[network]
source = "from-answer"
cidr = "10.0.2.15/24"
gateway = "10.0.2.2"
filter.ID_NET_NAME_PATH = "enp0s9"

[disk-setup]
filesystem = "ext4"
disk-list = ["vda"]
`

// TestFromABlankDiskToAGuest installs from an ISO as it is released. A new user creates a container with a
// nightly backup in the browser, and the container then runs through its backup and an upgrade of the node.
func TestFromABlankDiskToAGuest(t *testing.T) {
	long.Test(t, "iso-guest")
	needRoot(t)
	gitenv.Clear()
	mirror := makeMirror(t)
	iso := buildISO(t, "GIT_DIR="+earlierCommit(t), "SOURCES="+mirror+"/apt/etcpve.sources",
		"ANSWER="+writeFile(t, "answer.toml", fmt.Sprintf(staticAnswer, password)), "KERNEL_OPTIONS="+emulationOptions)
	lan := dhcpNetwork("dhcpstart=10.0.2.100", "hostfwd=tcp:"+forwarded(18006)+"-10.0.2.15:8006",
		"guestfwd=tcp:10.0.2.4:80-cmd:busybox httpd -i -h "+mirror)
	m := powerOn(t, lan, secureBoot(t), cdrom(iso), drive(blankDisk(t, "64G"), "virtio-blk,bootindex=1"))
	m.passMenus(t, 1)
	m.expect(t, "The installation is complete")
	m.passMenus(t, 2)
	node := m.login(t, ssh.Password(password))
	// The machine cannot reach the default source of templates, so the mirror takes its place.
	node.must(t, "busybox wget -O /etc/mirror.gpg "+mirrorURL+"/key.gpg")
	node.must(t, "echo "+mirrorURL+"/templates /etc/mirror.gpg >/etc/pve/aplinfo.cfg")

	var address string
	inTheBrowser := func(t *testing.T) {
		u := openBrowser(t, webAddress, forwarded(18006))
		u.logIn()
		u.createContainer()
		address = u.readAddress()
		u.addBackupJob()
		if t.Log("clicks:", u.clicks); u.clicks > maxClicks {
			t.Errorf("it took %d clicks, want at most %d", u.clicks, maxClicks)
		}
	}
	if t.Run("browser", inTheBrowser) {
		checkGuest(t, node, address)
	}
}

// checkGuest wants the container to answer at its address, and to run on through its backup and an upgrade.
func checkGuest(t *testing.T, node shell, address string) {
	node.want(t, "pct config 100", "rootfs: local-lvm:", "bridge=vmbr0")
	node.want(t, "cat /etc/pve/jobs.cfg", "schedule 21:00", "prune-backups keep-daily=7,keep-weekly=4")
	showGuest := "ping -c 1 -w 300 " + address + " >/dev/null; pct exec 100 -- cut -d ' ' -f 22 /proc/1/stat"
	startTime := node.must(t, showGuest)
	wantSameGuest := func(t *testing.T) {
		if got := node.must(t, showGuest); got != startTime {
			t.Errorf("the container's init has the start time %q, want %q", got, startTime)
		}
	}
	t.Run("nightly backup", func(t *testing.T) {
		node.must(t, "date --set 'tomorrow 21:00'")
		node.await(t, "grep '^result ' /etc/pve/.status/jobs.cfg", "on n1: OK")
		node.want(t, "tar -xOf /var/lib/vz/dump/vzdump-lxc-100-*.tar.zst ./etc/hostname", "first")
		wantSameGuest(t)
	})
	t.Run("apt upgrade", func(t *testing.T) {
		upgrade(t, node)
		wantSameGuest(t)
	})
}

func (u *user) logIn() {
	u.fill("username", "root", password)
	u.click("Log in")
}

func (u *user) createContainer() {
	u.click("First steps: Create container")
	u.fill("hostname", "first")
	u.click("Template: More")
	u.click("Update the list of templates")
	u.choose("ostemplate", "box/1")
	u.click("password")
	u.fill("password", password, password)
	u.click("start")
	u.click("Create")
	u.awaitsResult()
}

func (u *user) readAddress() string {
	u.until("/%s/.test(document.body.innerText)", leasedAddress)
	return leasedAddress.FindString(u.pageText())
}

func (u *user) addBackupJob() {
	u.click("Datacenter")
	u.click("Guests")
	u.click("First steps: Add a backup job")
	u.click("Add")
	u.awaitsResult()
}

// upgrade installs the mirror's package, which must replace the running daemons.
func upgrade(t *testing.T, node shell) {
	const showState = "dpkg-query --show etcpve; systemctl show --property MainPID pve-cluster pveagent | grep ."
	before := node.must(t, showState)
	node.must(t, "rm /etc/apt/sources.list.d/debian.sources; apt update --error-on=any; apt upgrade -y")
	after := node.must(t, showState)
	for line := range strings.Lines(before) {
		if strings.Contains(after, line) {
			t.Errorf("the upgrade has not changed %q", line)
		}
	}
	node.await(t, "systemctl is-system-running; pvesh get /nodes/n1/lxc --output-format json", `"status":"running"`)
}

// makeMirror returns a directory with a signed index of templates, an APT repository, and the key of both.
func makeMirror(t *testing.T) string {
	dir := t.TempDir()
	t.Setenv("GNUPGHOME", t.TempDir())
	defer exec.Command("gpgconf", "--kill", "gpg-agent").Run()
	run(t, "gpg", "--batch", "--passphrase", "", "--quick-generate-key", mirrorKey, "ed25519", "sign")
	run(t, "gpg", "--output", dir+"/key.gpg", "--export", mirrorKey)
	runMake(t, "repo", "REPO="+dir+"/apt", "URL="+mirrorURL+"/apt", "KEY="+mirrorKey)

	run(t, "../guest/make-template", dir+"/templates/box.tar.gz")
	template, err := os.ReadFile(dir + "/templates/box.tar.gz")
	if err != nil {
		t.Fatal(err)
	}
	index := fmt.Sprintf("Package: box\nVersion: 1\nType: lxc\nOS: alpine\nLocation: box.tar.gz\nsha512sum: %x\n", sha512.Sum512(template))
	if err := os.WriteFile(dir+"/templates/aplinfo.dat", []byte(index), 0o644); err != nil {
		t.Fatal(err)
	}
	run(t, "gpg", "--armor", "--detach-sign", dir+"/templates/aplinfo.dat")
	return dir
}

// earlierCommit returns a git directory whose last commit is older than ours, and so gives a package a lower version.
func earlierCommit(t *testing.T) string {
	seconds, err := strconv.Atoi(strings.TrimSpace(run(t, "git", "-c", "safe.directory=*", "log", "-1", "--format=%ct")))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	run(t, "git", "init", dir)
	run(t, "env", fmt.Sprintf("GIT_COMMITTER_DATE=@%d +0000", seconds-1), "git", "-C", dir, "-c", "user.name=test", "-c", "user.email="+mirrorKey,
		"commit", "--allow-empty", "--no-gpg-sign", "--message", "earlier")
	return filepath.Join(dir, ".git")
}
