package hold

import (
	"strings"
	"testing"
)

func TestAFailedMountEntryIsExplained(t *testing.T) {
	const prefix = "lxc-start 101 20270109 ERROR    conf - ../src/lxc/conf.c:mount_entry:12 - "
	log := prefix + `No such file or directory - Failed to mount "/dev/none" onto "/usr/lib/lxc/rootfs/dev/none"` + "\n" +
		prefix + `No such file or directory - Failed to mount "/dev/none" on "/usr/lib/lxc/rootfs/dev/none"` + "\n" +
		prefix + "Failed to setup mount entries\n"
	const want = `lxc.mount.entry: cannot mount "/dev/none" on "/dev/none": No such file or directory; the source must exist`
	if got := LoggedErrors(log); !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
