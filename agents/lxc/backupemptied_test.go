package lxc

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"etcpve/agents/guest/job"
	"etcpve/agents/guest/power"
	"etcpve/agents/kit/task"
	"etcpve/agents/lxc/dump"
	"etcpve/agents/storage"
)

// expectSuspect makes a backup, and compares the mount points that it reports as emptied.
func (n *backupNode) expectSuspect(mode string, want ...string) {
	n.Helper()
	var got, said []string
	how := job.Backup{Mode: mode, Scratch: n.scratch, StopWait: time.Minute, Suspect: func(reason string) { got = append(got, reason[:len("mp0")]) }}
	log := new(task.Log).Beside("", func(line string) { said = append(said, line) })
	n.must(dump.Write(n.Context(), n.at.Job(n.vmid, map[string]string{}, log), how, io.Discard))
	if text := strings.Join(said, "\n"); !slices.Equal(got, want) || strings.Contains(text, "WARN") || !strings.Contains(text, "backup mode: "+mode) {
		n.Errorf("%s: got the emptied mount points %q, want %q and no other warning:\n%s", mode, got, want, text)
	}
}

func TestABackupNoticesAnEmptiedMountPoint(t *testing.T) {
	n := newBackupNode(t)
	root := n.volume(0, 100000, func(dir string) { n.sh(`cp -a "$1/." "$2"`, n.busybox("box", true), dir) })
	empty := func(disk int) string { return n.volume(disk, 100000, func(string) {}) + ",backup=1" }
	n.conf(fmt.Sprintf("unprivileged: 1\nrootfs: %s\nmp0: %s,mp=/data\nmp1: %s,mp=/data/inner\nmp2: %s,mp=/never\n", root, empty(1), empty(2), empty(3)))
	n.power(power.Running)
	n.await("guest: running")
	n.in("sh", "-c", "echo >/data/a; echo >/data/inner/b")
	n.expectSuspect("snapshot")
	n.in("sh", "-c", "rm /data/a")
	for _, mode := range []string{"snapshot", "suspend", "stop"} {
		n.expectSuspect(mode, "mp0")
	}
}

func TestAnEmptiedMountPointIsNoticedOnAnotherVolume(t *testing.T) {
	n := newBackupNode(t)
	root := "rootfs: " + n.busybox("box", false) + "\n"
	n.conf(root + "mp0: " + n.volume(1, 0, func(dir string) { n.sh(`touch "$1/a"`, dir) }) + ",mp=/data,backup=1\n")
	n.expectSuspect("stop")
	n.conf(root + "mp0: " + n.volume(2, 0, func(string) {}) + ",mp=/data,backup=1\n")
	n.expectSuspect("stop", "mp0")
}

func TestABackupNoticesAVolumeThatTheNodeHasUnmounted(t *testing.T) {
	n := newBackupNode(t)
	name := fmt.Sprintf("%d/subvol-%[1]d-disk-1.subvol", n.vmid)
	dir, files := n.images+"/images/"+name, n.images+"/files"
	n.conf("rootfs: " + n.busybox("box", false) + "\nmp0: local:" + name + ",mp=/data,backup=1\n")
	for range 2 {
		n.sh(`mkdir -p "$1" "$2"; touch "$1/a"; mount --bind "$1" "$2"`, files, dir)
		n.expectSuspect("stop")
		n.sh(`umount "$1"`, dir)
		n.expectSuspect("stop", "mp0")
	}
}

func TestANewVolumeWithAnOldNameIsNotTakenForEmptied(t *testing.T) {
	n := newBackupNode(t)
	allocate := func() (volume, dir string) {
		volume, err := n.at.Job(n.vmid, map[string]string{}, new(task.Log)).Alloc(n.Context(), "local", storage.Request{VMID: n.vmid, Format: storage.Subvol})
		n.must(err)
		return volume, n.images + "/images/" + strings.TrimPrefix(volume, "local:")
	}
	volume, dir := allocate()
	root := "rootfs: " + n.busybox("box", false) + "\n"
	n.conf(root + "mp0: " + volume + ",mp=/data,backup=1\n")
	n.sh(`touch "$1/a"`, dir)
	n.expectSuspect("stop")
	n.conf(root)
	n.sh(`rm -r "$1"`, dir)
	if again, _ := allocate(); again != volume {
		t.Fatalf("got the volume %s, want %s again", again, volume)
	}
	n.conf(root + "mp0: " + volume + ",mp=/data,backup=1\n")
	n.expectSuspect("stop")
}
