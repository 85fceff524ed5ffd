package block

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/host/hosttest"
)

// TestTheUserOfABusyDeviceIsNamed with a loop device behind a link, as udev makes one for a zvol.
func TestTheUserOfABusyDeviceIsNamed(t *testing.T) {
	image, link := filepath.Join(t.TempDir(), "image"), filepath.Join(t.TempDir(), "vm-100-disk-0")
	out, err := exec.Command("sh", "-ec", `truncate -s 1M "$0"; losetup --find --show "$0"`, image).Output()
	if err != nil {
		t.Skip("needs loop devices: ", err)
	}
	device := strings.TrimSpace(string(out))
	defer func() { _ = exec.Command("losetup", "--detach", device).Run() }()
	f, err := os.Open(device)
	if err == nil {
		defer f.Close()
		err = os.Symlink(device, link)
	}
	if err != nil {
		t.Fatal(err)
	}
	got, err := Users(t.Context(), host.System{}, link)
	if want := fmt.Sprintf("process %d (block.test)", os.Getpid()); err != nil || !strings.Contains(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestOnlyItsGuestMayUseADevice(t *testing.T) {
	const (
		lsblk = "$ lsblk --raw --noheadings --paths --output=KNAME,NAME,TYPE,MOUNTPOINT /dev/disk\n"
		disk  = lsblk + "> /dev/zd0 /dev/zd0 disk\n"
		loops = "$ losetup --list --raw --noheadings --output=NAME,BACK-FILE\n> /dev/loop0 /dev/zd16\n"
		find  = "$ find /proc -maxdepth 3 -path '/proc/[0-9]*/fd/*' '(' -lname /dev/zd0 ')'\n> /proc/7/fd/3\n$ readlink /proc/7/exe\n"
	)
	for script, want := range map[string]string{
		lsblk + "= 32\n": "<nil>",
		disk + "> /dev/dm-3 /dev/mapper/disk1 part\n":                                                           "the part device /dev/mapper/disk1",
		disk + loops + "> /dev/loop1 /dev/zd0\n":                                                                "losetup -d /dev/loop1",
		disk + "> /dev/zd0p1 /dev/zd0p1 part /mnt\n":                                                            "the mount /mnt",
		disk + loops + find + "> /usr/bin/qemu-system-x86_64\n":                                                 "<nil>",
		disk + loops + strings.Repeat(find+"> /usr/bin/qemu-nbd\n$ cat /proc/7/comm\n> qemu-nbd\n", closeTries): "process 7 (qemu-nbd)",
	} {
		synctest.Test(t, func(t *testing.T) {
			if err := CheckUnused(t.Context(), hosttest.New(t, script), "/dev/disk", true); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		})
	}
}
