package verbs

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"etcpve/agents/backup"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/power"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/qemu/node"
	"etcpve/agents/qemu/replicate"
	"etcpve/agents/qemu/verbs/blockjob"
	"etcpve/agents/storage/datastore/datastoretest"
	"etcpve/agents/storage/datastore/index"
	"etcpve/agents/storage/datastore/multisha"
	"etcpve/fixtures/await"
	"etcpve/fixtures/system"
)

// A countingVM is VM 100. At each boot, its guest counts up the first byte of its last sector. It switches off when a key is pressed.
type countingVM struct {
	*scene
	path, format string
	size         int
}

// newCountingVM has more chunks than a backup into a datastore reads at once.
func newCountingVM(t *testing.T, format, options string, more ...string) countingVM {
	v := countingVM{scene: newNode(t), format: format, size: (multisha.Lanes() + 4) * index.ChunkSize}
	v.vault()
	disk, last := datastoretest.Random(1, v.size), v.size/512-1
	copy(disk, []byte{
		0x31, 0xc0, 0x8e, 0xd8, 0xbe, 0x00, 0x7d, // xor ax, ax; mov ds, ax; mov si, request
		0xb4, 0x42, 0xcd, 0x13, // read the sector
		0xfe, 0x06, 0x00, 0x80, // inc byte [buffer]
		0xb8, 0x00, 0x43, 0xcd, 0x13, // write it
		0x30, 0xe4, 0xcd, 0x16, // wait for a key
		0xba, 0x04, 0x06, 0xb8, 0x00, 0x20, 0xef, 0xf4, // switch off through ACPI; hlt

		0x100: 0x10, 0, 1, 0, 0x00, 0x80, 0, 0, byte(last), byte(last >> 8), byte(last >> 16), // request: one sector, at the buffer 0x8000
		0x1fe: 0x55, 0xaa,
	})
	disk[last*512] = 0
	image := filepath.Join(t.TempDir(), "image.raw")
	v.must(os.WriteFile(image, disk, 0o600))
	drive := "local:0,format=" + format + ",import-from=" + image + options
	v.do(Create, 100, blank(append(more, "virtio0", drive, "boot", "order=virtio0")...)...)
	v.path = v.pathOf(100, "virtio0")
	return v
}

func (v countingVM) pathOf(vmid uint32, key string) string {
	c, err := v.Load(v.Context(), vmid)
	v.must(err)
	volume, _, _ := strings.Cut(c.Main.Get(key), ",")
	return v.volumePath(volume)
}

// content returns a disk as qemu-img reads it.
func (v countingVM) content(path string) []byte {
	raw := filepath.Join(v.TempDir(), "raw")
	if out, err := exec.Command("qemu-img", "convert", "-U", "-O", "raw", path, raw).CombinedOutput(); err != nil {
		v.Fatalf("%v: %s", err, out)
	}
	disk, err := os.ReadFile(raw)
	v.must(err)
	return disk
}

// boot starts the VM, and waits until its guest has counted to a number.
func (v countingVM) boot(count int) {
	v.Helper()
	v.do(Start, 100)
	await.Poller{Yield: true}.True(v, fmt.Sprint("boot ", count), func() bool {
		return exec.Command("qemu-io", "-U", "-r", "-f", v.format, "-c", fmt.Sprintf("read -P %d %d 1", count, v.size-512), v.path).Run() == nil
	})
}

func (v countingVM) switchOff() {
	v.Helper()
	v.must(v.Command(v.Context(), 100, "human-monitor-command", map[string]any{"command-line": "sendkey a"}, nil))
	await.True(v, "the guest is off", func() bool {
		return !power.IsOn(v.Tree, 100) && !v.Alive(100) && v.Said(100).Value("guest") == "stopped"
	})
}

func (v countingVM) beginBackup(params ...string) {
	v.drop(backup.Task, 100, append(params, "vmid", "100", "performance", "max-workers=1")...)
	v.until("the moment", func() bool { return strings.Contains(v.logged(backup.Task), "started backup task") })
}

// finishBackup lifts the limit of QEMU's copy, and restores the backup as VM 101.
func (v countingVM) finishBackup(storage string) {
	v.Helper()
	await.Poller{Interval: 50 * time.Millisecond}.True(v, "the end of the backup", func() bool {
		_ = v.Command(v.Context(), 100, "block-job-set-speed", map[string]any{"device": "backup-o-virtio0", "speed": 0}, nil) // while there is such a job
		return strings.Contains(v.claimed(backup.Task), "\nstatus: ")
	})
	if !strings.Contains(v.claimed(backup.Task), "\nstatus: OK") {
		v.Fatal(v.logged(backup.Task))
	}
	all, err := v.Catalog.List(v.Context(), storage, "backup", 100)
	v.must(err)
	v.do(Restore, 101, "archive", storage+":"+all[0].Name)
}

func (v countingVM) expectRestored(key string, want []byte) {
	v.Helper()
	if !bytes.Equal(v.content(v.pathOf(101, key)), want) {
		v.Errorf("the restored %s differs from the disk at the beginning of the backup:\n%s", key, v.logged(backup.Task))
	}
}

// TestABackupOutlivesItsGuest lets a guest switch off, boot again and switch off during one backup.
func TestABackupOutlivesItsGuest(t *testing.T) {
	v := newCountingVM(t, "raw", "")
	v.boot(1)
	before := v.content(v.path)
	v.beginBackup("storage", "local", "bwlimit", "64")
	v.switchOff()
	v.boot(2)
	v.switchOff()
	v.has(100, "lock: backup")
	v.finishBackup("local")
	v.status(100, "stopped")
	v.expectRestored("virtio0", before)
	v.boot(3)
}

// TestAStoppedVMStartsDuringItsBackup has a case for each way in which QEMU continues the copy.
func TestAStoppedVMStartsDuringItsBackup(t *testing.T) {
	system.Test(t)
	for _, c := range []struct{ storage, format, options, limit string }{
		{"local", "qcow2", "", "1024"},
		{"vault", "raw", ",iothread=1", "64"},
		{"vault", "qcow2", "", "3072"},
	} {
		t.Run(c.storage+"/"+c.format, func(t *testing.T) {
			v := newCountingVM(t, c.format, c.options, "tpmstate0", "local:1,version=v2.0")
			disk, tpm := v.content(v.path), v.content(v.pathOf(100, "tpmstate0"))
			v.beginBackup("storage", c.storage, "bwlimit", c.limit)
			v.boot(1)
			v.finishBackup(c.storage)
			if log := v.logged(backup.Task); !strings.Contains(log, "its QEMU continues the backup") {
				t.Errorf("the VM has started after the backup:\n%s", log)
			}
			v.expectRestored("virtio0", disk)
			v.expectRestored("tpmstate0", tpm)
			v.status(100, "running")
			v.letGo(100)
		})
	}
}

// A memoryDisk is the target of a mirror.
type memoryDisk struct {
	mu      sync.Mutex
	content []byte
}

func (d *memoryDisk) WriteAt(data []byte, offset int64) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return copy(d.content[offset:], data), nil
}

func (d *memoryDisk) ZeroAt(offset, length int64) error {
	_, err := d.WriteAt(make([]byte, length), offset)
	return err
}

// track returns the VM as a replication run sees it.
func (v countingVM) track() (job.Job, replica.Tracker) {
	j, scratch := v.Job(100, nil, nil), v.TempDir()
	tracker := replicate.Track(j, true, func(string) string { return scratch }, v.Logf)
	_, err := tracker.Volumes(v.Context())
	v.must(err)
	return j, tracker
}

// TestAMirrorGoesOnDuringABackup expects the guest's write in the mirror, and not in the backup.
func TestAMirrorGoesOnDuringABackup(t *testing.T) {
	v := newCountingVM(t, "raw", ",iothread=1")
	v.boot(1)
	before, copied := v.content(v.path), &memoryDisk{content: v.content(v.path)}
	j, tracker := v.track()
	mirror, err := tracker.Mirror(t.Context(), map[string]replica.Sink{"local:100/vm-100-disk-0.raw": copied})
	v.must(err)
	defer mirror.Close()
	v.must(replicate.Release(t.Context(), j))

	v.beginBackup("storage", "local", "bwlimit", "64")
	v.must(replicate.Release(t.Context(), j)) // leaves the backup alone
	v.switchOff()
	v.boot(2)
	v.finishBackup("local")
	v.must(mirror.Check(t.Context()))
	v.must(replicate.EndMirror(t.Context(), j, nil))
	v.expectRestored("virtio0", before)
	copied.mu.Lock()
	defer copied.mu.Unlock()
	if !bytes.Equal(copied.content, v.content(v.path)) {
		t.Error("the mirror differs from the disk")
	}
	jobs, err := blockjob.Set{Talk: (&node.Line{Node: v.Node, VMID: 100}).Command}.List(t.Context())
	if len(jobs) > 0 || err != nil {
		t.Errorf("QEMU still has the jobs %v (%v)", jobs, err)
	}
}

// TestAReplicationRunHasItsOwnMomentDuringABackup has a boot before each moment, and one after them.
func TestAReplicationRunHasItsOwnMomentDuringABackup(t *testing.T) {
	system.Test(t)
	const volume, mark = "local:100/vm-100-disk-0.qcow2", replica.StatePrefix + "100-0_1__"
	v := newCountingVM(t, "qcow2", ",iothread=1")
	v.boot(1)
	first := v.content(v.path)
	j, tracker := v.track()
	v.must(tracker.SetMark(t.Context(), volume, mark, true))
	v.beginBackup("storage", "vault", "bwlimit", "64")
	v.switchOff()
	v.boot(2)
	second, updated, whole := v.content(v.path), &memoryDisk{content: bytes.Clone(first)}, &memoryDisk{content: make([]byte, v.size)}
	v.must(tracker.Hold(t.Context(), []string{volume}, false, func() error { return nil }))
	v.switchOff()
	v.boot(3)
	v.must(tracker.Read(t.Context(), volume, mark, updated))
	v.must(tracker.Read(t.Context(), volume, "", whole))
	v.must(replicate.Release(t.Context(), j))
	if !bytes.Equal(updated.content, second) || !bytes.Equal(whole.content, second) {
		t.Error("a copy differs from the disk at the moment of the run")
	}
	v.finishBackup("vault")
	v.expectRestored("virtio0", first)
}
