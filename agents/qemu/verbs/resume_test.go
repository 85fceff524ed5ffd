package verbs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/backup"
	"etcpve/agents/kit/task"
	"etcpve/agents/qemu/node"
)

// filler is a boot sector that writes 32 KiB after the other to its disk.
const filler = "\x31\xc0\x8e\xd8" + // xor ax, ax; mov ds, ax
	"\xbe\x17\x7c\xb8\x00\x43\xb2\x80\xcd\x13" + // next: mov si, packet; mov ax, 0x4300; mov dl, 0x80; int 0x13
	"\x83\x06\x1f\x7c\x40" + // add word [packet+8], 64
	"\x73\xef\xeb\xfe" + // jnc next; stop: jmp stop
	"\x10\x00\x40\x00\x00\x00\x00\x10\x00\x08\x00\x00\x00\x00\x00\x00" // packet: 64 sectors of 0x1000:0 to sector 2048

// TestAGuestGoesOnWhenItsStorageHasRoomAgain fills the storage of a guest, which
// QEMU stops then, and lets it go on by command and by file.
func TestAGuestGoesOnWhenItsStorageHasRoomAgain(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("mounting a small disk needs root")
	}
	n := newNode(t)
	small := filepath.Join(n.images, "b")
	n.must(os.MkdirAll(small, 0o755))
	n.must(unix.Mount("small", small, "tmpfs", 0, "size=1m"))
	t.Cleanup(func() { _ = unix.Unmount(small, unix.MNT_DETACH) })
	grow := func(size string) { n.must(unix.Mount("small", small, "tmpfs", unix.MS_REMOUNT, "size="+size)) }

	n.do(Create, 100, blank("virtio0", "other:0.03,format=raw,cache=writeback", "boot", "order=virtio0")...)
	path, err := n.Catalog.Path("other:100/vm-100-disk-0.raw")
	n.must(err)
	disk, err := os.OpenFile(path, os.O_WRONLY, 0)
	n.must(err)
	_, err = disk.WriteString(filler + strings.Repeat("\x00", 510-len(filler)) + "\x55\xaa")
	n.must(err)
	n.must(disk.Close())

	began := time.Now()
	n.do(Start, 100)
	n.status(100, "io-error")
	// Only a save that comes after the agent has seen the error asks for another try.
	n.until("the agent to see the error", func() bool { return strings.Contains(n.said(100), "an I/O error") })
	n.checkStartEndsAtIOError(100, began)
	n.do(backup.Task, 100, "vmid", "100", "storage", "local")
	n.do(Restore, 101, "archive", "local:backup/"+n.archives()[0], "storage", "local")
	n.must(exec.Command("cmp", path, n.images+"/a/images/101/vm-101-disk-0.raw").Run())
	n.refuse("the guest was stopped again by an I/O error: virtio0: no space left on its storage", Resume, 100)
	grow("4m")
	n.must(n.Tree.Save("power/100", []byte("running\n")))
	n.until("what the guest writes with the new room", func() bool {
		var stat unix.Stat_t
		return unix.Stat(path, &stat) == nil && stat.Blocks*512 > 2<<20
	})
	n.status(100, "io-error") // or a write that has just failed could stop the guest after the command
	grow("64m")
	n.do(Resume, 100)
	n.status(100, "running")
}

// checkStartEndsAtIOError waits as a start does that first looks at its VM when an I/O error has paused it.
func (n *scene) checkStartEndsAtIOError(vmid uint32, began time.Time) {
	n.Helper()
	var said string
	log := new(task.Log).Beside("", func(line string) { said += line })
	err := n.Node.Job(vmid, nil, log).Guest.(node.Node).AwaitStart(n.Context(), vmid, began, time.Minute)
	if err != nil || !strings.Contains(said, "an I/O error has paused it") {
		n.Errorf("the start has ended with %v and the log %q, want success and a warning", err, said)
	}
}
