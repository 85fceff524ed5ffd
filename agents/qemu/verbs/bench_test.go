package verbs

import (
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"etcpve/agents/backup"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/s3/s3test"
	"etcpve/cfs/format/schema"
)

var (
	diskMiB  = flag.Int("disk", 1024, "MiB of the disk that BenchmarkBackup reads")
	largeTiB = flag.Int("large", 8, "TiB of the disk that BenchmarkLargeDisk reads")
	modes    = flag.String("modes", "snapshot,suspend,stop", "the modes that BenchmarkWritingGuest backs up in")
	peers    = flag.String("peers", "restic,borg", "the deduplicating programs that BenchmarkBackup runs")
)

// scripts make a repository, back the disk up into it, and restore the last backup.
var scripts = map[string]struct{ debian, create, backUp, restore string }{
	"restic": {"restic", "restic -q init", `restic -q backup "$0"`, "restic -q restore latest --target out"},
	"borg":   {"borgbackup", "borg init -e repokey-blake2", `borg create --sparse --chunker-params fixed,4194304 -C zstd,1 ::$round "$0"`, "(cd out; borg extract --sparse ::second)"},
}

const restored = "b/images/101/vm-101-disk-0.raw"

// A cost is what one step of a benchmark took.
type cost struct {
	wall, cpu time.Duration
	peak      int64 // KiB, of the agent or of the peer's largest process
}

// A race has our backups and those of other programs read the same disk.
type race struct {
	*scene
	image string
}

// sh runs a script in the directory of the storages, with the disk's image as $0.
func (r race) sh(script string) (string, *os.ProcessState) {
	r.Helper()
	cmd := exec.Command("sh", "-ec", script, r.image)
	cmd.Dir = r.images
	cmd.Env = append(os.Environ(), "RESTIC_PASSWORD=x", "RESTIC_REPOSITORY=restic", "RESTIC_CACHE_DIR=cache", "BORG_PASSPHRASE=x", "BORG_BASE_DIR="+r.images, "BORG_REPO="+r.images+"/borg")
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.Fatalf("%s: %v: %s", script, err, out)
	}
	return strings.TrimSpace(string(out)), cmd.ProcessState
}

// cold has the disk's image read from the disk by whoever comes next.
func (r race) cold() { r.sh(`sync -f .; dd if="$0" iflag=nocache count=0 status=none`) }

func (r race) peer(script string) cost {
	r.cold()
	began := time.Now()
	_, state := r.sh(script)
	return cost{time.Since(began), state.UserTime() + state.SystemTime(), state.SysUsage().(*syscall.Rusage).Maxrss}
}

// ours has the agent do a task. Processor time is the agent's, its children's and QEMU's; memory
// includes what the agent still has from earlier tasks.
func (r race) ours(kind string, vmid uint32, params ...string) cost {
	if r.agents == 0 {
		r.end()
		r.spawn()
	}
	r.sh(fmt.Sprintf("echo 5 >/proc/%d/clear_refs", r.agents)) // its peak begins anew
	r.cold()
	vm, _, err := r.Process(100)
	r.must(err)
	number := func(script string, args ...any) int64 {
		text, _ := r.sh(fmt.Sprintf(script, args...))
		n, err := strconv.ParseInt(text, 10, 64)
		r.must(err)
		return n
	}
	const ticks = `awk '{ n += $14 + $15 + $16 + $17 } END { print n }' /proc/%d/stat /proc/%d/stat`
	before, began := number(ticks, r.agents, vm.PID), time.Now()
	r.do(kind, vmid, params...)
	return cost{time.Since(began), time.Duration(number(ticks, r.agents, vm.PID)-before) * 10 * time.Millisecond, number(`awk '/VmHWM/ { print $2 }' /proc/%d/status`, r.agents)}
}

// row prints a step, and the size of the files that it has left.
func (r race) row(step, files string, c cost) cost {
	size, _ := r.sh("du -sm " + files + " | cut -f1")
	fmt.Printf("%-24s %7.2f s %7.2f s of CPU %5d MiB of memory %6s MiB on disk\n", step, c.wall.Seconds(), c.cpu.Seconds(), c.peak>>10, size)
	return c
}

// newRace makes a VM whose ext4 is three quarters full of this machine's /usr, and an encrypted datastore.
func newRace(b *testing.B) race {
	r := race{scene: newNode(b)}
	r.sh("truncate -s 1M change") // QEMU can read only the files that its VM is configured with
	r.do(Create, 100, blank("scsi0", fmt.Sprint("local:", float64(*diskMiB)/1024), "ide2", r.images+"/change,media=cdrom")...)
	r.image = filepath.Join(r.images, "a/images/100/vm-100-disk-0.raw")
	r.sh(fmt.Sprintf(`mkfs.ext4 -q "$0"; mkdir m; unshare -m sh -ec 'mount -o loop "$0" m; tar -c /usr | head -c %dM | tar -x -C m || :; umount m' "$0"
printf '\ndatastore: vault\n\tpath %%s/vault\n' "$PWD" >>%s/storage.cfg; mkdir -p %[2]s/priv/storage`, *diskMiB*3/4, r.Tree.Dir()))
	key, err := blob.GenerateKey()
	r.must(errors.Join(err, r.Write(r.Context(), "priv/storage/vault.enc", string(key))))
	r.do(Start, 100)
	r.do(Suspend, 100) // its firmware would use a processor
	return r
}

// change has QEMU overwrite 1 % of the disk with random data, at eight places.
func (r race) change() {
	size := *diskMiB << 20 / 800 &^ 4095
	for i := range 8 {
		r.sh(fmt.Sprintf("head -c %d /dev/urandom >change", size))
		write := fmt.Sprintf(`qemu-io -d scsi0 "write -s %s/change %dM %d"`, r.images, *diskMiB/8*i+i, size)
		r.must(r.Command(r.Context(), 100, "human-monitor-command", map[string]any{"command-line": write}, nil))
		r.sh(fmt.Sprintf(`cmp -n %d -i 0:%dM change "$0"`, size, *diskMiB/8*i+i)) // the monitor reports no failure of qemu-io
	}
}

// installedPeers returns those that are asked for, and ends the benchmark if one is missing.
func installedPeers(b *testing.B) []string {
	names := schema.SplitList(*peers)
	for _, name := range names {
		if _, known := scripts[name]; !known {
			b.Fatalf("-peers: %q is neither restic nor borg", name)
		}
		if _, err := exec.LookPath(name); err != nil {
			b.Fatalf("%s is not installed: run 'apt-get install %s', or leave it out of -peers", name, scripts[name].debian)
		}
	}
	return names
}

// BenchmarkBackup compares backups and restores with qemu-img and zstd, restic and borg, which have
// to be installed. All of them sync what they write; those that deduplicate also encrypt.
func BenchmarkBackup(b *testing.B) {
	others := installedPeers(b)
	r := newRace(b)
	restore := func(step, archive string) {
		r.row(step, restored, r.ours(Restore, 101, "archive", archive, "storage", "other"))
		r.sh(`cmp "$0" ` + restored)
		r.do(Destroy, 101)
	}
	extract := func(step, script string) {
		r.row(step, "out", r.peer("mkdir out; "+script+"; sync -f out"))
		r.sh("rm -r out")
	}
	archive := r.row("first: vma.zst", "a/dump", r.ours(backup.Task, 100, "vmid", "100", "compress", "zstd", "zstd", "2"))
	zstd := r.row("first: qemu-img, zstd", "copy.zst", r.peer(`qemu-img convert -U -f raw -O qcow2 "$0" copy; zstd -q -T2 --rm copy; sync copy.zst`))
	restore("restore: vma.zst", "local:backup/"+r.archives()[0])
	extract("restore: qemu-img, zstd", "zstd -q -d --rm copy.zst; qemu-img convert -O raw copy out/disk; rm copy")
	fastest := zstd.wall.Seconds()
	first := r.row("first: datastore", "vault", r.ours(backup.Task, 100, "vmid", "100", "storage", "vault")).wall
	for _, peer := range others {
		r.sh(scripts[peer].create)
		fastest = min(fastest, r.row("first: "+peer, peer, r.peer("round=first; "+scripts[peer].backUp)).wall.Seconds())
	}
	// This is the I/O of a first backup alone: the disk is read while as much as the archive is written.
	plainIO := r.row("first: only I/O, with dd", "plain", r.peer(`dd if=/dev/zero of=plain bs=4M count=$(du -sB 4M a/dump | cut -f1) oflag=direct conv=fsync &
dd if="$0" of=/dev/null bs=4M iflag=direct; wait $!`))
	var gains []float64 // one round is too short to trust
	for range 15 {
		r.change()
		read := r.row("read the disk", r.image, r.peer(`dd if="$0" of=/dev/null bs=4M iflag=direct`))
		second := r.row("second: datastore", "vault", r.ours(backup.Task, 100, "vmid", "100", "storage", "vault"))
		gains = append(gains, read.wall.Seconds()/second.wall.Seconds())
	}
	restore("restore: datastore", r.snapshots()[len(gains)])
	for _, peer := range others {
		r.row("second: "+peer, peer, r.peer("round=second; "+scripts[peer].backUp))
		extract("restore: "+peer, scripts[peer].restore)
	}
	b.ReportMetric(archive.wall.Seconds()/fastest, "archive/fastest")
	b.ReportMetric(first.Seconds()/fastest, "datastore/fastest")
	b.ReportMetric(plainIO.wall.Seconds()/fastest, "io/fastest")
	b.ReportMetric(slices.Sorted(slices.Values(gains))[len(gains)/2], "read/second")
}

// BenchmarkS3 compares a first backup and its restore with restic, in one bucket of a server on this machine.
func BenchmarkS3(b *testing.B) {
	if _, err := exec.LookPath("restic"); err != nil {
		b.Fatal("restic is not installed: run 'apt-get install restic'")
	}
	server := s3test.Start(b)
	server.MakeBucket(b, "backups", false)
	r := newRace(b)
	r.sh(fmt.Sprintf(`cd %s; printf '\ns3: bucket\n\tendpoint %s\n\tbucket backups\n\taccess-key %s\n' >>storage.cfg
echo %s >priv/storage/bucket.pw; cp priv/storage/vault.enc priv/storage/bucket.enc`, r.Tree.Dir(), server.URL, s3test.AccessKey, s3test.SecretKey))
	inBucket := fmt.Sprintf("export RESTIC_REPOSITORY=s3:%s/backups/restic AWS_ACCESS_KEY_ID=%s AWS_SECRET_ACCESS_KEY=%s; ", server.URL, s3test.AccessKey, s3test.SecretKey)
	restic := scripts["restic"]
	r.sh(inBucket + restic.create)

	first := r.row("first: s3", r.image, r.ours(backup.Task, 100, "vmid", "100", "storage", "bucket"))
	resticFirst := r.row("first: restic", r.image, r.peer(inBucket+restic.backUp))
	all, err := r.Catalog.List(r.Context(), "bucket", "backup", 100)
	r.must(err)
	restore := r.row("restore: s3", restored, r.ours(Restore, 101, "archive", "bucket:"+all[0].Name, "storage", "other"))
	r.sh(`cmp "$0" ` + restored)
	resticRestore := r.row("restore: restic", "out", r.peer("mkdir out; "+inBucket+restic.restore+"; sync -f out"))
	b.ReportMetric(first.wall.Seconds()/resticFirst.wall.Seconds(), "backup/restic")
	b.ReportMetric(restore.wall.Seconds()/resticRestore.wall.Seconds(), "restore/restic")
	b.ReportMetric(float64(max(first.peak, restore.peak)>>10), "MiB")
}

// BenchmarkLargeDisk has the memory that backups of a large sparse disk take.
func BenchmarkLargeDisk(b *testing.B) {
	r := race{scene: newNode(b)}
	r.vault()
	r.do(Create, 100, blank("scsi0", fmt.Sprint("local:", *largeTiB<<10))...)
	r.image = filepath.Join(r.images, "a/images/100/vm-100-disk-0.raw")
	r.sh(`head -c 256M /dev/urandom | dd of="$0" bs=1M conv=notrunc`)
	r.do(Start, 100)
	for _, step := range []string{"first", "second"} {
		r.row(step+": datastore", r.image, r.ours(backup.Task, 100, "vmid", "100", "storage", "vault"))
	}
	r.row("restore: datastore", "b", r.ours(Restore, 101, "archive", r.snapshots()[1], "storage", "other"))
	r.row("vma.zst", "a/dump", r.ours(backup.Task, 100, "vmid", "100", "compress", "zstd"))
}

// writer counts on one disk and then on the other, and prints a dot after each round.
const writer = `[ -b /dev/vdb ] && mkdir /a /b && modprobe -a crc32c_generic ext4 && mount /dev/vda /a && mount /dev/vdb /b && i=$(cat /b/n || echo 0) && ` +
	`while i=$((i+1)); do for d in a b; do echo $i >/$d/t; sync /$d/t; mv /$d/t /$d/n; sync /$d; done; printf .; done`

// longestGap returns how long the guest was silent at most while something was done.
func (n *scene) longestGap(do func()) (gap time.Duration) {
	console, err := net.Dial("unix", n.RunDir+"/100.serial0")
	n.must(err)
	var listening sync.WaitGroup
	listening.Go(func() {
		for err == nil {
			last := time.Now()
			_, err = console.Read(make([]byte, 512))
			gap = max(gap, time.Since(last))
		}
	})
	do()
	console.Close()
	listening.Wait()
	return gap
}

// BenchmarkWritingGuest backs up a guest that writes all the time, ten times in each mode, by turns
// into archives and a datastore. Each restore has to pass fsck and to show one moment.
func BenchmarkWritingGuest(b *testing.B) {
	r := race{scene: newNode(b)}
	r.vault()
	r.linux(100, "virtio0: "+r.disk(100, "raw")+",iothread=1", "virtio1: "+r.disk(100, "raw"))
	r.sh("for disk in a/images/100/*; do mkfs.ext4 -q $disk; done")
	r.do(Start, 100)
	defer func() {
		if said, _ := os.ReadFile(r.RunDir + "/100.log"); b.Failed() {
			b.Logf("QEMU: %s", said)
		}
	}()
	last := 0
	for _, mode := range schema.SplitList(*modes) {
		var gap time.Duration
		for i := range 10 {
			r.shell(100, writer, ".....")
			target := []string{"local", "vault"}[i%2]
			gap = max(gap, r.longestGap(func() {
				r.do(backup.Task, 100, "vmid", "100", "mode", mode, "storage", target, "compress", "zstd", "prune-backups", "keep-last=1")
			}))
			all, err := r.Catalog.List(r.Context(), target, "backup", 100)
			r.must(err)
			r.do(Restore, 101, "archive", target+":"+all[0].Name, "force", "1", "allow-identity-mismatch", "1")
			counts, _ := r.sh(`for disk in a/images/101/*; do { e2fsck -p -E journal_only $disk; e2fsck -fn $disk; } >/dev/null 2>&1; debugfs -R 'cat n' $disk 2>/dev/null; done`)
			var first, second int
			if _, err := fmt.Sscan(counts, &first, &second); err != nil || second <= last || first != second && first != second+1 {
				b.Fatalf("%s, backup %d: the disks count %q after %d", mode, i, counts, last)
			}
			last = second
		}
		if mode != "stop" {
			b.ReportMetric(gap.Seconds(), "s-gap-"+mode)
		}
	}
}
