package verbs

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/backup"
	"etcpve/agents/storage/datastore/datastoretest"
	"etcpve/agents/storage/storagetest"
	"etcpve/fixtures/await"
)

// A smallDisk has 64 MiB, with the storages "small" and "vault". VM 100 on another storage does not fit into it.
type smallDisk struct {
	*scene
	dir string
}

func newSmallDisk(t *testing.T) smallDisk {
	n := smallDisk{newNode(t), t.TempDir()}
	if err := unix.Mount("small", n.dir, "tmpfs", 0, "size=64m,nr_inodes=0"); err != nil {
		t.Skip("needs root: ", err)
	}
	t.Cleanup(func() { _ = unix.Unmount(n.dir, unix.MNT_DETACH) })
	n.addStorage("dir: small\n\tpath " + n.dir + "/files\n\tcontent images,backup\n")
	n.addStorage("datastore: vault\n\tpath " + n.dir + "/vault\n")
	n.do(Create, 100, blank("scsi0", "local:0.078125")...)
	n.must(os.WriteFile(n.images+"/a/images/100/vm-100-disk-0.raw", datastoretest.Random(1, 80<<20), 0o600))
	return n
}

func (n smallDisk) free() int64 {
	var fs unix.Statfs_t
	n.must(unix.Statfs(n.dir, &fs))
	return int64(fs.Bavail) * fs.Bsize
}

// whileAGuestWrites has the running VM 101 allocate a block after the other, and fails if the disk is ever full.
func (n smallDisk) whileAGuestWrites(offset *int, do func()) {
	n.Helper()
	var work sync.WaitGroup
	done := make(chan struct{})
	work.Go(func() {
		for least := n.free(); ; least = min(least, n.free()) {
			var answer string
			err := n.Command(n.Context(), 101, "human-monitor-command", map[string]any{"command-line": fmt.Sprintf(`qemu-io -d scsi0 "write -P 7 %d 512"`, *offset)}, &answer)
			if *offset += 512; err != nil || answer != "" || least < 1<<20 {
				n.Errorf("the guest's write got %q (%v), with at least %d KiB free", answer, err, least>>10)
				return
			}
			select {
			case <-done:
				return
			case <-time.After(10 * time.Millisecond):
			}
		}
	})
	defer work.Wait()
	defer close(done)
	do()
}

func TestABackupThatDoesNotFitLeavesTheReserveAndFreesItsSpace(t *testing.T) {
	n := newSmallDisk(t)
	n.do(Create, 101, blank("scsi0", "small:0.03125,cache=writeback")...)
	n.do(Start, 101)
	written := 0
	for _, target := range [][]string{{"vault"}, {"small", "compress", "0"}, {"small", "compress", "zstd"}, {"small", "compress", "lzo"}} {
		n.whileAGuestWrites(&written, func() {
			log, err := n.task(backup.Task, 100, append([]string{"vmid", "100", "storage"}, target...)...)
			if err == nil || !strings.Contains(log, "keeps 3 MiB in reserve") {
				t.Errorf("%q: got %v, want a failure at the reserve\n%s", target, err, log)
			}
		})
		if used := 64<<20 - n.free(); used > int64(written)+256<<10 {
			t.Errorf("%q: %d KiB stay used, of which the guest has written %d", target, used>>10, written>>10)
		}
	}
	n.status(101, "running")
	storagetest.Sh(t, "qemu-io -U -r -f raw -c 'read -q -P 7 0 %d' '%s/files/images/101/vm-101-disk-0.raw'", written, n.dir)
	n.do(backup.Task, 101, "vmid", "101", "storage", "vault")
}

func TestACloneOfUnknownSizeLeavesTheReserve(t *testing.T) {
	n := newSmallDisk(t)
	// Behind a link, the space is not checked beforehand.
	storagetest.Sh(t, "cd '%s'; mkdir -p files elsewhere; rm -rf files/images; ln -s ../elsewhere files/images; fallocate -l 48M filler", n.dir)
	if log, err := n.task(Clone, 100, "newid", "102", "full", "1", "storage", "small"); !strings.Contains(fmt.Sprint(err), "keeps 3 MiB free") || strings.Contains(fmt.Sprint(err), "No space left") {
		t.Errorf("got %v, want a stop at the reserve\n%s", err, log)
	}
	n.volumes("small", 0)
}

func TestTheReserveStopsNoStartPruneOrDeletion(t *testing.T) {
	n := newSmallDisk(t)
	n.do(Create, 101, blank("scsi0", "small:0.001,cache=writeback", "ide2", "small:cloudinit")...)
	n.do(backup.Task, 101, "vmid", "101", "storage", "vault")
	storagetest.Sh(t, "fallocate -l %d '%s/filler'", n.free()-2<<20, n.dir)
	n.do(Start, 101)
	n.do(backup.Task, 101, "vmid", "101", "storage", "local")
	n.must(n.Catalog.Free(n.Context(), n.snapshots()[0]))
	store, err := n.Catalog.Keeper(n.Context(), "vault")
	n.must(err)
	n.must(store.CollectNow(n.Context(), t.Logf))
	n.do(Stop, 101)
	n.do(Destroy, 101)
	n.volumes("small", 0)
}

func TestABackupEndsBeforeItsTemporaryFilesTakeTheReserve(t *testing.T) {
	n := newSmallDisk(t)
	storagetest.Sh(t, "fallocate -l 56M '%s/filler'", n.dir)
	n.do(Start, 100)
	n.drop(backup.Task, 100, "vmid", "100", "storage", "local", "bwlimit", "64", "tmpdir", n.dir)
	n.until("the backup to begin", func() bool { return strings.Contains(n.logged(backup.Task), "started backup task") })
	offset := 80 << 20
	await.Poller{Interval: 20 * time.Millisecond}.True(t, "the backup to end", func() bool {
		offset = max(offset-256<<10, 0)
		line := fmt.Sprintf(`qemu-io -d scsi0 "write -P 7 %d 256k"`, offset)
		n.must(n.Command(n.Context(), 100, "human-monitor-command", map[string]any{"command-line": line}, nil))
		return strings.Contains(n.claimed(backup.Task), "\nstatus: ")
	})
	if log := n.logged(backup.Task); !strings.Contains(log, "keeps 3 MiB free for its guests): set a tmpdir") || n.free() < 7<<20 {
		t.Errorf("%d MiB are free, want a stop at the reserve that frees 8:\n%s", n.free()>>20, log)
	}
	n.status(100, "running")
}
