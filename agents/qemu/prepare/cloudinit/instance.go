package cloudinit

import (
	"bytes"
	"crypto/sha1"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"etcpve/agents/qemu/machine/config"
)

// instanceID names the data: cloud-init does its work again, and replaces the host keys, when the name changes.
//
// Like Proxmox VE's, it is the digest of the user and network data, with the values as they were entered.
// Release 2027.1.8 took the digest of the trimmed and quoted values. A drive that has that ID keeps it.
func (g guestData) instanceID(c config.Config, d Data, n Node) string {
	written := digest(d.User, d.Network)
	if isSnippet := !bytes.Equal(d.User, g.userData(scalar)); isSnippet {
		return written
	}
	entered := digest(g.asEntered(c).userData(func(value string) string { return value }), d.Network)
	if entered != written && n.DriveHas != nil && n.DriveHas(written) {
		return written
	}
	return entered
}

// asEntered returns the data with all search domains in the guest's name, and with its keys untrimmed, comments included.
func (g guestData) asEntered(c config.Config) guestData {
	if !strings.Contains(c["name"], ".") {
		g.domain = c["searchdomain"]
	}
	keys, _ := url.PathUnescape(c["sshkeys"]) // read has checked it
	g.keys = slices.DeleteFunc(strings.Split(keys, "\n"), func(line string) bool { return strings.TrimSpace(line) == "" })
	return g
}

func digest(parts ...[]byte) string { return fmt.Sprintf("%x", sha1.Sum(slices.Concat(parts...))) }
