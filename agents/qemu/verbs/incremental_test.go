package verbs

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"etcpve/agents/backup"
	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/live/bitmaps"
	"etcpve/agents/qemu/node"
	"etcpve/agents/storage/datastore/datastoretest"
	"etcpve/agents/storage/datastore/index"
	"etcpve/cfs/format/render"
	"etcpve/fixtures/memory"
	"etcpve/fixtures/system"
)

// scribbler is a boot sector that writes a pseudo-random number to a pseudo-random sector in the first
// 64 MiB of its disk: once at its boot, and then for each key, which goes into the number. The key a switches it off.
var scribbler = []byte{
	0x66, 0x31, 0xc0, 0x8e, 0xd8, 0xbe, 0x00, 0x7d, // xor eax, eax; mov ds, ax; mov si, request
	0x66, 0x03, 0x06, 0x00, 0x80, // next: add eax, [buffer]
	0x66, 0x69, 0xc0, 0x0d, 0x66, 0x19, 0x00, // imul eax, eax, 1664525
	0x66, 0x05, 0x5f, 0xf3, 0x6e, 0x3c, // add eax, 1013904223
	0x66, 0xa3, 0x00, 0x80, // mov [buffer], eax
	0x66, 0xc1, 0xe8, 0x0f, 0x0c, 0x01, 0x66, 0x89, 0x44, 0x08, // shr eax, 15; or al, 1; mov [si+8], eax
	0xb8, 0x00, 0x43, 0xcd, 0x13, // write the sector
	0x30, 0xe4, 0xcd, 0x16, 0x66, 0x0f, 0xb6, 0xc0, // wait for a key; movzx eax, al
	0x3c, 'a', 0x75, 0xcf, // cmp al, 'a'; jne next
	0xba, 0x04, 0x06, 0xb8, 0x00, 0x20, 0xef, 0xf4, // switch off through ACPI; hlt

	0x100: 0x10, 0, 1, 0, 0x00, 0x80, // request: one sector, at the buffer 0x8000
	0x1fe: 0x55, 0xaa,
}

// A scribbledVM is VM 100 with that guest, and a model of its disk.
type scribbledVM struct {
	countingVM
	random *rand.Rand

	disk   []byte                  // what the disk has to contain
	dirty  map[string]map[int]bool // the chunks written since the last backup, by storage
	number uint32                  // the guest's
	writes int                     // of this QEMU
}

// newScribbledVM creates the VM, or a template for it, with a VMID.
func newScribbledVM(t *testing.T, vmid uint32, options string) *scribbledVM {
	v := &scribbledVM{random: rand.New(rand.NewPCG(1, 2)), disk: make([]byte, 64<<20), dirty: map[string]map[int]bool{}}
	v.scene = newNode(t)
	v.vault()
	for at := 0; at < len(v.disk); at += index.ChunkSize {
		copy(v.disk[at:], datastoretest.Random(uint64(at), 4096))
	}
	copy(v.disk, scribbler)
	image := filepath.Join(t.TempDir(), "image.raw")
	v.must(os.WriteFile(image, v.disk, 0o600))
	v.do(Create, vmid, blank("virtio0", "local:0,import-from="+image+options, "boot", "order=virtio0")...)
	return v
}

func (v *scribbledVM) file() string { return v.pathOf(100, "virtio0") }

func (v *scribbledVM) noteWrite(offset int, data []byte) {
	copy(v.disk[offset:], data)
	for _, chunks := range v.dirty {
		chunks[offset/index.ChunkSize] = true
	}
}

// awaitWrite waits for the guest's write after a key, and repeats it in the model.
func (v *scribbledVM) awaitWrite(key byte) {
	v.Helper()
	v.number = (v.number+uint32(key))*1664525 + 1013904223
	v.noteWrite(int(v.number>>15|1)*512, append(binary.LittleEndian.AppendUint32(nil, v.number), make([]byte, 508)...))
	v.writes++
	v.until("a write of the guest", func() bool {
		var drives []struct {
			Stats struct {
				Writes int `json:"wr_operations"`
			}
		}
		v.must(v.Command(v.Context(), 100, "query-blockstats", nil, &drives))
		return drives[0].Stats.Writes == v.writes
	})
}

func (v *scribbledVM) awaitBoot() {
	v.Helper()
	v.number, v.writes = 0, 0
	v.awaitWrite(0)
}

func (v *scribbledVM) write(count int) {
	v.Helper()
	for range count {
		key := byte('b' + v.random.IntN(25))
		v.must(v.Command(v.Context(), 100, "human-monitor-command", map[string]any{"command-line": fmt.Sprintf("sendkey %c 1", key)}, nil))
		v.awaitWrite(key)
	}
}

// run starts the VM, and has its guest write.
func (v *scribbledVM) run() {
	v.Helper()
	v.do(Start, 100)
	v.awaitBoot()
	v.write(2)
}

func (v *scribbledVM) kill() {
	v.Helper()
	process, _, err := v.Process(100)
	v.must(err)
	v.must(host.Proc.Signal(process, syscall.SIGKILL))
	v.status(100, "stopped")
	v.do(Stop, 100)
}

func (v *scribbledVM) command(argv ...string) {
	v.Helper()
	if out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
		v.Fatalf("%q: %v: %s", argv, err, out)
	}
}

// writeBehind has qemu-io write to an image, where the guest has not. The file gets its mtime back.
func (v *scribbledVM) writeBehind(path string) {
	v.Helper()
	before, err := os.Stat(path)
	v.must(err)
	offset, pattern := (1+v.random.IntN(15))*index.ChunkSize, byte(v.random.Uint32())
	v.command("qemu-io", "-f", filepath.Ext(path)[1:], "-c", fmt.Sprintf("write -P %d %d 512", pattern, offset), path)
	v.must(os.Chtimes(path, time.Time{}, before.ModTime()))
	v.noteWrite(offset, bytes.Repeat([]byte{pattern}, 512))
}

// How much of the disk a backup has to read.
const (
	everything = true
	theChanges = false
)

// backUp makes a backup in the datastore vault.
func (v *scribbledVM) backUp(when string, readsAll bool, params ...string) {
	v.Helper()
	v.backUpTo("vault", when, readsAll, params...)
}

func (v *scribbledVM) backUpTo(storage, when string, readsAll bool, params ...string) {
	v.Helper()
	v.awaitNewName(storage)
	v.check(storage, when, readsAll, v.do(backup.Task, 100, append(params, "vmid", "100", "storage", storage)...), v.disk)
	v.dirty[storage] = map[int]bool{}
}

// newest returns the last backup on a storage, or "".
func (v *scribbledVM) newest(storage string) string {
	all, err := v.Catalog.List(v.Context(), storage, "backup", 100)
	v.must(err)
	if len(all) == 0 {
		return ""
	}
	return storage + ":" + all[len(all)-1].Name
}

func (v *scribbledVM) awaitNewName(storage string) {
	last := v.newest(storage)
	v.until("the next second, as backups are named by theirs", func() bool {
		return storage+":backup/vm/100/"+time.Now().UTC().Format(time.RFC3339) > last
	})
}

// check requires that the newest backup has read no more than it had to, and restores to a content.
func (v *scribbledVM) check(storage, when string, readsAll bool, log string, content []byte) {
	v.Helper()
	want := len(v.dirty[storage]) * index.ChunkSize
	if readsAll {
		want = len(content)
	} else if want >= len(content) {
		v.Fatalf("%s: the guest has written to all chunks, so the test proves nothing", when)
	}
	read := regexp.MustCompile(`transferred (.*) in \d+ seconds`).FindStringSubmatch(log)
	if wanted := strings.TrimSpace(render.Bytes(float64(want), 1)); read == nil || read[1] != wanted {
		v.Errorf("%s: the backup has not read exactly %s:\n%s", when, wanted, log)
	}
	v.do(Restore, 101, "archive", v.newest(storage), "storage", "other")
	path := v.pathOf(101, "virtio0")
	if filepath.Ext(path) != ".raw" {
		raw := filepath.Join(v.images, "restored.raw")
		v.command("qemu-img", "convert", "-O", "raw", path, raw)
		path = raw
	}
	if restored, err := os.ReadFile(path); err != nil || !bytes.Equal(restored, content) {
		v.Fatalf("%s: the restored disk differs from what was written (%v):\n%s", when, err, log)
	}
	v.do(Destroy, 101)
}

func TestBackupsStayIncrementalThroughShutdowns(t *testing.T) {
	system.Test(t)
	for name, options := range map[string]string{"raw": ",format=raw", "qcow2": ",format=qcow2,iothread=1"} {
		t.Run(name, func(t *testing.T) {
			v := newScribbledVM(t, 100, options)
			v.backUp("at first", everything)
			v.backUp("unchanged", theChanges)
			v.run()
			v.switchOff()
			v.backUp("after a shutdown", theChanges)
			v.run()
			v.switchOff()
			v.run()
			v.do(Stop, 100)
			v.run()
			v.backUp("after a shutdown, a stop and a start", theChanges)
			v.write(2)
			v.do(Stop, 100)
			v.backUp("after a stop", theChanges)

			v.run()
			v.kill()
			v.backUp("after a kill", everything)
			v.run()
			v.kill()
			v.run()
			v.backUp("after a kill and a start", everything)

			v.write(2)
			v.switchOff()
			v.writeBehind(v.file())
			v.run()
			v.backUp("after qemu-io and a start", everything)
			v.switchOff()
			v.writeBehind(v.file())
			v.backUp("after a shutdown and qemu-io", everything)
			v.writeBehind(v.file())
			v.backUp("after a backup and qemu-io", everything)

			earlier, copied := bytes.Clone(v.disk), filepath.Join(v.images, "earlier")
			v.command("cp", "--preserve=timestamps", v.file(), copied)
			v.run()
			v.backUp("before the file is replaced", theChanges)
			v.must(os.Rename(copied, v.file()))
			v.switchOff()
			v.disk = earlier
			v.backUp("after the file was replaced under the guest", everything)

			v.do(Resize, 100, "disk", "virtio0", "size", "+4M")
			v.disk = append(v.disk, make([]byte, 4<<20)...)
			v.backUp("after a resize", everything)
			v.do(Restore, 100, "archive", v.snapshots()[len(v.snapshots())-1], "force", "1")
			v.backUp("after a restore", everything)
		})
	}
}

func TestABackupAfterARollbackReadsEverything(t *testing.T) {
	system.Test(t)
	for name, option := range map[string]string{"internal": "0", "volume chain": "1"} {
		t.Run(name, func(t *testing.T) {
			v := newScribbledVM(t, 100, ",format=qcow2")
			text, err := os.ReadFile(v.Tree.Path("storage.cfg"))
			v.must(err)
			v.must(v.Write(t.Context(), "storage.cfg", strings.Replace(string(text), "dir: local\n", "dir: local\n\tsnapshot-as-volume-chain "+option+"\n", 1)))
			earlier := bytes.Clone(v.disk)
			v.do(Snapshot, 100, "snapname", "earlier")
			v.backUp("at first", everything)
			v.run()
			v.switchOff()
			v.backUp("on top of a snapshot", theChanges)
			v.do(Rollback, 100, "snapname", "earlier")
			v.disk = bytes.Clone(earlier)
			v.backUp("after a rollback", everything)

			v.run()
			v.backUp("before the rollback of a running VM", theChanges)
			v.do(Rollback, 100, "snapname", "earlier")
			v.disk = earlier
			v.run()
			v.backUp("after that rollback and a start", everything)

			v.must(bitmaps.ForgetBackups(t.Context(), (&node.Line{Node: v.Node, VMID: 100}).Command))
			v.switchOff()
			v.backUp("without the bitmaps, as after loadvm", everything)
		})
	}
}

func TestAChangedBackingFileIsReadAgain(t *testing.T) {
	system.Test(t)
	v := newScribbledVM(t, 110, ",format=raw")
	v.do(Template, 110)
	v.do(Clone, 110, "newid", "100")
	base := v.pathOf(110, "virtio0")
	v.command("chattr", "-i", base)
	v.backUp("at first", everything)
	v.run()
	v.switchOff()
	v.backUp("after a shutdown", theChanges)
	v.writeBehind(base)
	v.backUp("after a write to the base", everything)

	v.run()
	f, err := os.OpenFile(base, os.O_WRONLY, 0) // which asks for none of QEMU's locks
	v.must(err)
	_, err = f.WriteAt([]byte("changed"), 15*index.ChunkSize)
	v.must(err)
	v.must(f.Close())
	v.noteWrite(15*index.ChunkSize, []byte("changed"))
	v.switchOff()
	v.backUp("after a write to the base of the running VM", everything)
}

func TestSavedBitmapsBelongToTheirBackups(t *testing.T) {
	system.Test(t)
	v := newScribbledVM(t, 100, ",format=raw")
	v.addStorage("datastore: second\n\tpath " + memory.Dir(t) + "\n")
	v.backUp("at first", everything)
	v.run()
	v.switchOff()
	v.backUpTo("second", "to another datastore", everything)
	v.run()
	v.switchOff()
	v.backUp("to the first one again", theChanges)
	v.backUpTo("second", "to the other one again", theChanges)

	c, _, err := v.Catalog.Find("vault")
	v.must(err)
	chunks, err := filepath.Glob(c.Path() + "/.chunks/*/*")
	v.must(err)
	for _, chunk := range chunks {
		v.must(os.Remove(chunk))
	}
	v.backUp("after the loss of chunks", everything)
	for _, id := range v.snapshots() {
		v.must(v.Catalog.Free(t.Context(), id))
	}
	v.backUp("after all backups were removed", everything)
}

func TestAnUnchangedDiskIsReusedBesideAChangedOne(t *testing.T) {
	n := newNode(t)
	n.vault()
	n.do(Create, 100, blank("scsi0", "local:0.0078125", "scsi1", "local:0.015625,format=qcow2")...)
	disks := []string{"local:100/vm-100-disk-0.raw", "local:100/vm-100-disk-1.qcow2"}
	n.fillDisk(disks[0], "old")
	n.fillDisk(disks[1], "old")
	n.do(backup.Task, 100, "vmid", "100", "storage", "vault")
	n.fillDisk(disks[1], "new")
	log := n.do(backup.Task, 100, "vmid", "100", "storage", "vault")
	if !strings.Contains(log, "scsi0: dirty-bitmap status: OK (0.0 B of 8.0 MiB dirty)") || !strings.Contains(log, "transferred 16.0 MiB") {
		t.Errorf("want all of scsi1 read, and nothing of scsi0:\n%s", log)
	}
	n.do(Restore, 101, "archive", n.snapshots()[1])
	n.reads("local:101/vm-101-disk-0.raw", "old")
	n.reads("local:101/vm-101-disk-1.qcow2", "new")
}

// TestABackupInModeStopIsIncremental stops a guest without ACPI, because this one ignores its power button.
func TestABackupInModeStopIsIncremental(t *testing.T) {
	system.Test(t)
	v := newScribbledVM(t, 100, ",format=raw")
	v.do(Configure, 100, "acpi", "0")
	v.backUp("at first", everything)
	v.run()
	v.backUp("in mode stop", theChanges, "mode", "stop")
	v.awaitBoot()
	v.write(2)
	v.backUp("after mode stop", theChanges)
}

func TestAStoppedVMStartsDuringItsIncrementalBackup(t *testing.T) {
	system.Test(t)
	for name, options := range map[string]string{"pulled": "", "pushed": ",iothread=1", "pushed with lost bitmaps": ",iothread=1"} {
		t.Run(name, func(t *testing.T) {
			v := newScribbledVM(t, 100, ",format=qcow2"+options)
			v.backUp("at first", everything)
			v.run()
			v.write(24) // more chunks than a backup reads at once
			v.switchOff()
			v.awaitNewName("vault")
			before, dirty := bytes.Clone(v.disk), v.dirty["vault"]
			v.dirty["vault"] = map[int]bool{}
			v.drop(backup.Task, 100, "vmid", "100", "storage", "vault", "bwlimit", "3072", "performance", "max-workers=1")
			v.until("the moment", func() bool { return strings.Contains(v.logged(backup.Task), "dirty-bitmap status: OK") })
			if strings.Contains(name, "lost") {
				v.must(os.Remove(filepath.Join(v.Bitmaps.Backups.Dir, url.QueryEscape("local:100/vm-100-disk-0.qcow2"))))
			}
			v.run()
			v.until("the end of the backup", func() bool { return strings.Contains(v.claimed(backup.Task), "\nstatus: ") })
			log := v.logged(backup.Task)
			if !strings.Contains(log, "its QEMU continues the backup") {
				t.Errorf("the VM has started after the backup:\n%s", log)
			}
			dirty, v.dirty["vault"] = v.dirty["vault"], dirty
			v.check("vault", "with a start", theChanges, log, before)
			v.dirty["vault"] = dirty
			v.switchOff()
			v.backUp("after that start", theChanges)
		})
	}
}
