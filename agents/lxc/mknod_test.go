package lxc

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/guest/power"
	"etcpve/fixtures/await"
)

// The container's init runs the commands. Without AppArmor, lxc-attach sometimes loses the
// descriptor through which the calls of its command are answered; see pct.conf(5).
func TestHarmlessDevicesAreMade(t *testing.T) {
	cases := []struct{ command, want string }{
		{"umask 027; mknod /zero c 1 5; stat -c '%a %u' /zero; head -c 3 /zero | wc -c", "640 0\n3"},
		{"cd /var; mknod null c 1 3; stat -c %t:%T /var/null", "1:3"},
		{"mknod /fuse c 10 229", "mknod: /fuse: Operation not permitted"},
		{"mknod /ram b 1 3", "mknod: /ram: Operation not permitted"},
		{"mknod /mnt/null c 1 3", "mknod: /mnt/null: Permission denied"},
		{"mknod /etc c 1 3", "mknod: /etc: File exists"},
	}
	n := newNode(t)
	root := n.busybox("box", true)
	script := ""
	for i, c := range cases {
		script += fmt.Sprintf("(%s) >/root/output%d 2>&1\n", c.command, i)
	}
	n.must(os.WriteFile(filepath.Join(root, "etc/commands"), []byte(script+"touch /root/done\n"), 0o644))
	n.must(os.WriteFile(filepath.Join(root, "etc/inittab"), []byte("::sysinit:/bin/sh /etc/commands\n"), 0o644))
	n.conf("ostype: unmanaged\nunprivileged: 1\nfeatures: mknod=1\nrootfs: " + root + "\nmp0: " + t.TempDir() + ",mp=/mnt\n")
	n.power(power.Running)
	n.await("guest: running")
	await.Until(t, "the end of the commands", func() error {
		_, err := os.Stat(filepath.Join(root, "root/done"))
		return err
	})
	for i, c := range cases {
		output, err := os.ReadFile(filepath.Join(root, fmt.Sprintf("root/output%d", i)))
		if got := strings.TrimSpace(string(output)); err != nil || got != c.want {
			t.Errorf("%s: %q (%v), want %q", c.command, got, err, c.want)
		}
	}
}
