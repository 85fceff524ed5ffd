package bitmaps

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/storage"
	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/layout/statefile"
	"etcpve/fixtures/memory"
)

// A storedImage is a raw image with a store for it.
type storedImage struct {
	*testing.T
	BackupStore
	path string
}

func newStoredImage(t *testing.T, dir string) storedImage {
	i := storedImage{t, BackupStore{Dir: t.TempDir(), Catalog: storage.Catalog{Tree: pvefs.At(t.TempDir())}}, filepath.Join(dir, "disk.raw")}
	i.must(os.WriteFile(i.path, make([]byte, 4096), 0o600))
	i.must(i.NoteBoot())
	return i
}

func (i storedImage) must(err error) {
	i.Helper()
	if err != nil {
		i.Fatal(err)
	}
}

func (i storedImage) stamp() Stamp {
	b, err := storage.PathBlockdev(i.path, "raw")
	i.must(err)
	return i.StampClosed(i.Context(), i.path, b)
}

func (i storedImage) backUp() {
	i.Helper()
	i.must(i.NoteBackup(i.path, i.stamp(), 4096, "sum"))
	i.expectUnchanged("after a backup", true)
}

func (i storedImage) expectUnchanged(when string, want bool) {
	i.Helper()
	if got := OfBackup(i.Load(i.path, i.stamp()).Clean, "sum") != ""; got != want {
		i.Errorf("%s: the image counts as unchanged: %t, want %t", when, got, want)
	}
}

func TestAWriteRightAfterAStampChangesIt(t *testing.T) {
	i := newStoredImage(t, t.TempDir())
	for range 20 {
		i.must(os.WriteFile(i.path, make([]byte, 4096), 0o600))
		imageFiles{i.path}.stamp(t.Context())
		var tick unix.Timespec
		i.must(unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &tick))
		if changed, err := changeTime(i.path); err != nil || !time.Unix(tick.Unix()).After(changed) {
			t.Fatalf("the stamp was returned while a write could still get the ctime %s (%v)", changed, err)
		}
	}
}

func TestWritesThroughAMappingAreNotMissed(t *testing.T) {
	i := newStoredImage(t, t.TempDir())
	i.backUp()
	f, err := os.OpenFile(i.path, os.O_RDWR, 0)
	i.must(err)
	mapped, err := unix.Mmap(int(f.Fd()), 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	i.must(err)
	i.must(f.Close())
	mapped[0] = 1
	if stamp := i.stamp(); stamp != "" { // more writes to that page would not change it
		t.Errorf("a mapped file has the stamp %q, want none", stamp)
	}
	i.must(unix.Munmap(mapped))
	i.expectUnchanged("after the write", false)
	i.backUp()
}

func TestOtherFileSystemsHaveNoStamps(t *testing.T) {
	if stamp := newStoredImage(t, memory.Dir(t)).stamp(); stamp != "" {
		t.Errorf("a file on tmpfs has the stamp %q, want none", stamp)
	}
}

func TestTheStoreOutlastsOnlyABootWithAShutdown(t *testing.T) {
	i := newStoredImage(t, t.TempDir())
	reboot := func() {
		last, _, err := i.boots()
		i.must(err)
		last.BootID = "earlier"
		i.must(statefile.Save(i.bootFile(), backupFormat, last))
		i.expectUnchanged("before the agent has started", false)
	}
	i.backUp()
	i.must(i.NoteBoot())
	i.expectUnchanged("after a restart of the agent", true)
	i.must(i.NoteShutdown(true))
	reboot()
	i.must(i.NoteBoot())
	i.expectUnchanged("after a shutdown", true)

	reboot()
	i.must(i.NoteShutdown(true)) // of a boot in which the agent did not run
	i.must(i.NoteBoot())
	i.expectUnchanged("after a power cut", false)

	i.backUp()
	i.must(i.NoteShutdown(true))
	i.must(i.NoteShutdown(false))
	reboot()
	i.must(i.NoteBoot())
	i.expectUnchanged("after a cancelled shutdown and a power cut", false)
}

func TestARecordThatCannotBeReadHasNoBitmaps(t *testing.T) {
	i := newStoredImage(t, t.TempDir())
	record := fmt.Sprintf(`"stamp":%q,"clean":["backup-m-1-sum"]}`, i.stamp())
	for text, isValid := range map[string]bool{`{"format":1,` + record: true, `{"format":2,` + record: false, record: false, "": false} {
		i.must(os.WriteFile(i.file(i.path), []byte(text), 0o600))
		i.expectUnchanged(text, isValid)
	}
}

func TestANewBackupSupersedesItsLikeAndTheOldest(t *testing.T) {
	names := []string{"backup-m-4-d", "backup-next", "backup-m-1-a", "backup-m-3-c", "backup-m-2-b"}
	for checksum, want := range map[string]string{"e": "backup-m-1-a", "c": "backup-m-3-c"} {
		if got := Superseded(names, checksum); !slices.Equal(got, []string{want}) {
			t.Errorf("Superseded(%q) = %q, want %q", checksum, got, want)
		}
	}
}
