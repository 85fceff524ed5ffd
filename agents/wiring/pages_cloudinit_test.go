package wiring

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"etcpve/fixtures/long"
)

// TestCloudInitInTheBrowser has Debian's cloud-init set up a VM that the wizard has made, and looks at the
// result through the serial console and the guest agent. Its image is made from the packages of Debian's mirror.
func TestCloudInitInTheBrowser(t *testing.T) {
	long.Test(t, "browser")
	v := newVisitor(t, "qemu-system-x86_64", "qemu-img", "apt-get", "openssl")
	v.must(os.MkdirAll(v.dir+"/shared/import", 0o755))
	v.run("testdata/make-cloud-image", v.dir+"/shared/import/debian.qcow2")
	v.run("../../contrib/guest/make-initrd", v.dir+"/guest")
	v.visitLab(1)
	v.onNode(1, `pveagent pvesm set local --content images,import; mkdir -p /etc/network
		printf 'auto vmbr7\niface vmbr7 inet manual\n\tbridge-ports none\n' >>/etc/network/interfaces; ip link add vmbr7 up type bridge`)
	v.enter(visitorName)

	const key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f ann"
	v.does("#/node/n1", "More", "Create VM", "name=fresh", "source=image", "image=local:import/debian.qcow2", "scsi0:size=1", "cores=1", "memory=0.5", "agent.enabled=1",
		"ciuser=ann", "cipassword=hunter22", "sshkeys="+key, "ipconfig0.ip:mode=static", "ipconfig0.ip=10.9.0.5/24", "ipconfig0.gw=10.9.0.1", "Create", ".")
	v.saved(example, "vm-100-cloudinit")
	v.onNode(1, `pveagent qm set 100 --kvm 0 --args '-kernel `+v.dir+`/guest/kernel -initrd `+v.dir+`/guest/initrd.img -append console=ttyS0'`)
	v.does("Start", ".", "Console", "output=serial0")
	v.await("the guest's shell", func() bool {
		v.until(`all(".screen:not(.lost) .xterm textarea").some((keys) => !keys.focus())`)
		v.types("\r")
		return strings.Contains(v.text(), "/ #")
	})
	v.shell("modprobe -a crc32c_generic ext4; mount /dev/sda /tmp && chroot /tmp /first-boot 2>&1 | tail -n 15; echo ended-$((1+1))", "ended-2")
	v.shell("cat /tmp/etc/hostname /tmp/home/ann/.ssh/authorized_keys", `fresh[^]*ssh-ed25519 AAAAC3`)
	v.shell("grep -rh 10.9.0 /tmp/etc/network", `address 10.9.0.5[^]*gateway 10.9.0.1`)
	v.shell(`h=$(grep ^ann: /tmp/etc/shadow | cut -d: -f2); [ "$(mkpasswd -m sha256 -S $(echo $h | cut -d$ -f3) hunter22)" = "$h" ] && echo right-$((1+1))`, "right-2")
	v.shell("chroot /tmp /usr/bin/env PATH=/usr/bin:/usr/sbin qemu-ga -d -t /run -p /dev/vport*p1 && echo agent-$((1+1))", "agent-2")
	v.usesTheGuestAgent()
	v.does("Stop", "Stop", ".")
}

func (v *visitor) usesTheGuestAgent() {
	v.does("In the guest", "?Debian GNU/Linux", "line=hostname; exit 3", "Run", "?[exit status 3]")
	v.until(`all(".log")[0].textContent.includes("\nfresh\n")`)
	v.savesPictures("in-the-vm")
	v.does("Write a file", "file=/note", "content=grün\n", "Write a file", ".", "Read a file", "file=/note", "Read a file", "?grün", "Close")
	v.does("Set a password", "username=root", "password=hunter23", "password-again=hunter23", "Set a password", ".")
	v.does("line=head -n 1 /etc/shadow", "Run", "?root:")
	hash := regexp.MustCompile(`root:([^:]*):`).FindStringSubmatch(v.text())[1]
	v.run("sh", "-xc", `test "$(openssl passwd -5 -salt "$(echo "$0" | cut -d'$' -f3)" hunter23)" = "$0"`, hash)
	v.does("In the guest: More", "Other command", "command=get-host-name", "Run", `?"host-name": "fresh"`, "Close")
}
