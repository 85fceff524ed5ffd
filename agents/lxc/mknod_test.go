package lxc

import (
	"testing"

	"etcpve/agents/guest/power"
)

func TestHarmlessDevicesAreMade(t *testing.T) {
	n := newNode(t)
	n.conf("ostype: unmanaged\nunprivileged: 1\nfeatures: mknod=1\nrootfs: " + n.busybox("box", true) + "\nmp0: " + t.TempDir() + ",mp=/mnt\n")
	n.power(power.Running)
	n.await("guest: running")
	for command, want := range map[string]string{
		"umask 027; mknod /zero c 1 5; stat -c '%a %u' /zero; head -c 3 /zero | wc -c": "640 0\n3",

		"cd /var; mknod null c 1 3; stat -c %t:%T /var/null": "1:3",
		"mknod /fuse c 10 229":                               "mknod: /fuse: Operation not permitted",
		"mknod /ram b 1 3":                                   "mknod: /ram: Operation not permitted",
		"mknod /mnt/null c 1 3":                              "mknod: /mnt/null: Permission denied",
		"mknod /etc c 1 3":                                   "mknod: /etc: File exists",
	} {
		if got := n.in("sh", "-c", command+" || true"); got != want {
			t.Errorf("%s: %q, want %q", command, got, want)
		}
	}
}
