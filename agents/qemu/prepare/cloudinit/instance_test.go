package cloudinit

import (
	"crypto/sha1"
	"fmt"
	"net/url"
	"testing"

	"etcpve/agents/qemu/machine/config"
)

func TestTheInstanceIDOutlastsATakeoverAndAnUpgrade(t *testing.T) {
	const keys = "# laptop\n  ssh-ed25519 AAAA cardno:0006\r\n\nssh-ed25519 BBBB me # ssh-import-id gh:me \n"
	c := config.Config{"name": "web", "searchdomain": "a.example b.example", "cipassword": "1st", "sshkeys": url.PathEscape(keys)}
	const ofProxmox = "#cloud-config\nhostname: web\nmanage_etc_hosts: true\nfqdn: web.a.example b.example\npassword: 1st\nssh_authorized_keys:\n" +
		"  - # laptop\n  -   ssh-ed25519 AAAA cardno:0006\r\n  - ssh-ed25519 BBBB me # ssh-import-id gh:me \n" +
		"chpasswd:\n  expire: False\nusers:\n  - default\npackage_upgrade: true\n"
	d, err := Make(100, c, Node{DriveHas: func(string) bool { return false }})
	if want := fmt.Sprintf("instance-id: %x\n", sha1.Sum([]byte(ofProxmox+string(d.Network)))); err != nil || string(d.Meta) != want {
		t.Errorf("got %q, %v; want %q", d.Meta, err, want)
	}
	ofRelease := fmt.Sprintf("%x", sha1.Sum([]byte(string(d.User)+string(d.Network))))
	d, err = Make(100, c, Node{DriveHas: func(id string) bool { return id == ofRelease }})
	if want := "instance-id: " + ofRelease + "\n"; err != nil || string(d.Meta) != want {
		t.Errorf("with the drive of the last release: got %q, %v; want %q", d.Meta, err, want)
	}
}
