package btrfs_test

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/storage"
	"etcpve/plugins/storage/btrfs"
)

// nest creates subvolumes as systemd, Docker and a database do.
const nest = `mkdir -p lib/layers; echo top >top
btrfs -q subvolume create lib/machines; chmod 700 lib/machines
btrfs -q subvolume create lib/layers/a; cd lib/layers
seq 100000 >a/big; echo small >a/small; ln a/small a/hard; ln -s ../b a/link; mkfifo a/fifo
chown -hR 100000:100001 a; chmod 4755 a/big
btrfs -q subvolume snapshot a b; btrfs -q subvolume create b/inner; echo inner >b/inner/file
btrfs property set b ro true; cd ../..
btrfs -q subvolume create db; chattr +C db; mkdir db/tables; seq 50000 >db/tables/one; ln db/tables/one db/two; chattr +i db/two`

// Scripts that describe a tree.
const (
	listFiles = `find . -mindepth 1 -printf '%p %M %U:%G %n %l %Ts\n' | sort; find . -type f -exec cksum {} + | sort`
	listAll   = listFiles + `; for s in $(find . -mindepth 1 -inum 256 | sort); do echo $s $(btrfs property get -ts $s ro); done`
	listFlags = `lsattr -d db db/tables db/two`
)

// A directory is a container's volume on a storage of its own.
type directory struct {
	*testing.T
	p btrfs.Plugin
	c *storage.Config
	v storage.Volume
}

// newDirectory names a volume that does not exist yet.
func newDirectory(t *testing.T) directory {
	p, c := newStorage(t, "fs")
	return directory{t, p, c, must(t, p, "100/subvol-100-disk-0.subvol", p.Activate(t.Context(), c))}
}

func filledDirectory(t *testing.T, script string) directory {
	d := newDirectory(t)
	d = d.named(d.p.Alloc(t.Context(), d.c, storage.Request{VMID: 100, Format: "subvol"}))
	d.sh(script)
	return d
}

func (d directory) named(name string, err error) directory {
	d.Helper()
	d.v = must(d.T, d.p, name, err)
	return d
}

func (d directory) must(err error) {
	d.Helper()
	if err != nil {
		d.Fatal(err)
	}
}

func (d directory) sh(script string) string {
	d.Helper()
	path, err := d.p.Path(d.c, d.v, "")
	d.must(err)
	out, err := exec.Command("sh", "-ec", `cd "$0"; `+script, path).CombinedOutput()
	if err != nil {
		d.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

func (d directory) shows(script, want string) {
	d.Helper()
	if got := d.sh(script); got != want {
		d.Errorf("got\n%swant\n%s", got, want)
	}
}

func (d directory) sendTo(target directory, s storage.Stream) (length int) {
	d.Helper()
	var stream bytes.Buffer
	d.must(d.p.Export(d.Context(), d.c, d.v, s, &stream))
	length = stream.Len()
	d.must(d.p.Import(d.Context(), target.c, target.v, s, &stream))
	return length
}

func TestSnapshotsAndClonesKeepNestedSubvolumes(t *testing.T) {
	d, ctx := filledDirectory(t, nest), t.Context()
	const list = listAll + ";" + listFlags
	want := d.sh(list)
	d.must(d.p.Snapshot(ctx, d.c, d.v, "one"))
	d.shows(list, want)
	d.shows(`cd "$0@one";`+listFiles, d.sh(listFiles))
	d.sh("echo new >lib/layers/b/inner/file; btrfs -q subvolume delete lib/layers/a; btrfs -q subvolume create new; touch new/file")
	d.named(d.p.Clone(ctx, d.c, d.v, storage.Request{VMID: 101}, "one")).shows(list, want)
	d.must(d.p.RollbackPossible(ctx, d.c, d.v, "one"))
	d.must(d.p.Rollback(ctx, d.c, d.v, "one"))
	d.shows(list, want)

	base := d.named(d.p.CreateBase(ctx, d.c, d.v))
	d.named(d.p.Clone(ctx, d.c, base.v, storage.Request{VMID: 102}, "")).shows(list, want)
	d.must(d.p.Export(ctx, d.c, base.v, storage.Stream{Format: "btrfs"}, io.Discard))
	base.sh(`btrfs -q subvolume create "../.stage-${0##*/}@killed"`)
	d.must(d.p.Free(ctx, d.c, base.v))
	if left, _ := os.ReadDir(filepath.Join(d.c.Path(), "images/100")); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

func TestStreamsCarryNestedSubvolumes(t *testing.T) {
	d, target := filledDirectory(t, nest), newDirectory(t)
	for format, list := range map[string]string{"btrfs": listAll, "tar+size": listFiles} {
		d.sendTo(target, storage.Stream{Format: format})
		target.shows(list, d.sh(list))
		d.must(d.p.Free(t.Context(), target.c, target.v))
	}
	d.sh("mount -t tmpfs none lib/layers")
	defer d.sh("umount lib/layers")
	if err := d.p.Export(t.Context(), d.c, d.v, storage.Stream{Format: "tar+size"}, io.Discard); !strings.Contains(fmt.Sprint(err), "layers' is mounted") {
		t.Errorf("got %v, want a refusal to copy a mount", err)
	}
	d.sendTo(target, storage.Stream{Format: "btrfs"})
	target.shows("cat lib/layers/a/small", "small\n")
}

// The first snapshot is a plain one of Btrfs, with a placeholder for an empty subvolume.
func TestNestedSubvolumesAreReplicatedBothWays(t *testing.T) {
	for _, c := range []struct {
		turnAt int
		then   string
	}{{0, ""}, {2, ""}, {2, "; chattr -i db/two"}, {2, "; btrfs -q subvolume delete db"}} {
		d, target := filledDirectory(t, `btrfs -q subvolume create empty; btrfs -q subvolume snapshot -r . "$0@s0"`), newDirectory(t)
		d.sendTo(target, storage.Stream{Format: "btrfs", Snapshot: "s0"})
		for i, change := range []string{"test -e empty || btrfs -q subvolume create empty;" + nest + c.then, "echo more >>lib/layers/a/small; mkdir new", "mv lib/layers/a new; touch empty/file", "btrfs -q subvolume delete new/a"} {
			if i == c.turnAt {
				d, target = target, d
			}
			d.sh(change)
			s := storage.Stream{Format: "btrfs", Base: fmt.Sprint("s", i), Snapshot: fmt.Sprint("s", i+1)}
			d.must(d.p.Snapshot(t.Context(), d.c, d.v, s.Snapshot))
			if length := d.sendTo(target, s); i > 0 && length > 100<<10 {
				t.Errorf("%s: sent %d bytes, want no unchanged data", change, length)
			}
			target.shows(listAll, d.sh(listAll))
		}
	}
}

func TestAStreamComesBackToFilesWithFlags(t *testing.T) {
	for _, flags := range []string{"+i locked dir", "+a locked db/one", "+i . locked"} {
		d, other := filledDirectory(t, "mkdir db dir; chattr +C db; seq 90000 >db/one; ln db/one link; echo 1 >locked; chattr "+flags), newDirectory(t)
		d.must(d.p.Snapshot(t.Context(), d.c, d.v, "s0"))
		d.sendTo(other, storage.Stream{Format: "btrfs", Snapshot: "s0"})
		for i, change := range []string{"touch new", "echo 2 >>locked; touch dir/new; cp --reflink db/one copy", "cp --reflink copy db/two"} {
			if i == 2 {
				d, other = other, d
			}
			other.sh(change)
			s := storage.Stream{Format: "btrfs", Base: fmt.Sprint("s", i), Snapshot: fmt.Sprint("s", i+1)}
			d.must(other.p.Snapshot(t.Context(), other.c, other.v, s.Snapshot))
			other.sendTo(d, s)
			d.shows(listAll, other.sh(listAll))
		}
	}
}

func TestASnapshotSharesNoInodeNumberWithNewFiles(t *testing.T) {
	d := filledDirectory(t, nest)
	d.must(d.p.Snapshot(t.Context(), d.c, d.v, "one"))
	d.shows(`touch new; find "$0@one" -inum +$(($(stat -c %i new) - 1))`, "")
}

func TestARollbackKeepsFilesThatItsSnapshotLeftOut(t *testing.T) {
	d, ctx := filledDirectory(t, `btrfs -q subvolume create srv; touch srv/file; btrfs -q subvolume snapshot -r . "$0@plain"`), t.Context()
	const want = "srv' is a nested Btrfs subvolume"
	for _, err := range []error{d.p.RollbackPossible(ctx, d.c, d.v, "plain"), d.p.Rollback(ctx, d.c, d.v, "plain")} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	d.sh("rm srv/file")
	d.must(d.p.Rollback(ctx, d.c, d.v, "plain"))
	d.shows("find .. -name '.stage-*'", "")
	d.sh(nest) // beside the placeholder
	d.must(d.p.Snapshot(ctx, d.c, d.v, "one"))
}

func TestLockedDirectoriesAroundANestedSubvolume(t *testing.T) {
	for _, flags := range []string{"+i t", "+a t", "+i t/s", "+a t/s", "+i . t t/s t/s/inner"} {
		t.Run(strings.NewReplacer("/", "-", "+", "").Replace(flags), func(t *testing.T) {
			d, ctx := filledDirectory(t, "mkdir t u; btrfs -q subvolume create t/s; btrfs -q subvolume create t/s/inner; echo x >t/s/f; chattr "+flags), t.Context()
			const list = listAll + "; lsattr -d t t/s t/s/inner"
			want := d.sh(list)
			d.must(d.p.Snapshot(ctx, d.c, d.v, "one"))
			d.shows(list, want)
			clone := d.named(d.p.Clone(ctx, d.c, d.v, storage.Request{VMID: 101}, "one"))
			clone.shows(list, want)
			target := newDirectory(t)
			d.sendTo(target, storage.Stream{Format: "btrfs", Snapshot: "one"})
			target.shows(listAll, d.sh(listAll))
			d.must(d.p.Free(ctx, d.c, clone.v))
			d.must(d.p.Free(ctx, d.c, d.v))
			if left, _ := filepath.Glob(filepath.Join(d.c.Path(), "images/*/*")); len(left) > 0 {
				t.Errorf("left behind: %v", left)
			}
		})
	}
}

func TestAnImmutableVolumeIsRolledBackAndBecomesABase(t *testing.T) {
	d, ctx := filledDirectory(t, "echo old >file; chattr +i ."), t.Context()
	const list = "cat file; lsattr -d ."
	want := d.sh(list)
	d.must(d.p.Snapshot(ctx, d.c, d.v, "one"))
	d.sh("echo new >file")
	d.must(d.p.Rollback(ctx, d.c, d.v, "one"))
	d.shows(list, want)
	d.must(d.p.DeleteSnapshot(ctx, d.c, d.v, "one"))
	base := d.named(d.p.CreateBase(ctx, d.c, d.v))
	base.shows(list, want)
	d.must(d.p.Free(ctx, d.c, base.v))
}
