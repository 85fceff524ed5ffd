package backend

import (
	"strings"
	"testing"

	"etcpve/agents/qemu/machine/cmdline"
)

func TestServersOfDirectoriesAreToldTheOptions(t *testing.T) {
	s := cmdline.Share{Dir: "/srv", Socket: "/run/x", Cache: "never", DirectIO: true, ACL: true, XAttr: true, FileHandles: true}
	for _, c := range []struct {
		qemu bool
		want string
	}{
		{false, "--shared-dir /srv --socket-path /run/x --cache never --announce-submounts --allow-direct-io --xattr --posix-acl --inode-file-handles=prefer"},
		{true, "--socket-path=/run/x -o source=/srv -o cache=none -o announce_submounts -o xattr -o posix_acl -o allow_direct_io -f"},
	} {
		if got := strings.Join(arguments(s, c.qemu), " "); got != c.want {
			t.Errorf("%s\nwant %s", got, c.want)
		}
	}
}
