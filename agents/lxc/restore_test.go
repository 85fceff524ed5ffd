package lxc

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aymanbagabas/go-udiff"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/power"
	"etcpve/agents/kit/task"
	"etcpve/agents/lxc/create"
	"etcpve/agents/lxc/dump"
	"etcpve/agents/lxc/hold"
	tasks "etcpve/agents/lxc/node"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/local"
	"etcpve/cfs/layout"
	"etcpve/fixtures/filetree"
	"etcpve/fixtures/system"
	depot "etcpve/plugins/storage/datastore"
)

// A backupNode backs its container up and restores it. Its storage is on XFS, which has project IDs,
// and snapshots of raw volumes.
type backupNode struct {
	*node
	at      tasks.Node
	store   datastore.Store
	scratch string
	backups int
}

func newBackupNode(t testing.TB) *backupNode {
	n := &backupNode{node: newNode(t)}
	for _, program := range []string{"rsync", "mkfs.xfs", "chattr"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	if hold.Program() != n.program { // the tasks look for it beside themselves
		n.must(os.Link(n.program, hold.Program()))
		t.Cleanup(func() { os.Remove(hold.Program()) })
	}
	dir := t.TempDir()
	n.sh(`truncate -s 2G "$1"; mkfs.xfs -q "$1"; mount -o loop "$1" "$2"; mkdir -m 755 "$2/scratch"`, filepath.Join(t.TempDir(), "xfs"), n.images)
	t.Cleanup(func() { _ = exec.Command("umount", "--lazy", n.images).Run() })
	n.write("storage.cfg", fmt.Sprintf("dir: local\n\tpath %s\n\tcontent images,rootdir\n\ndatastore: depot\n\tpath %s\n\tcontent backup\n", n.images, dir))
	n.at = tasks.Node{Files: conf.Files{Tree: n.tree, Node: "n1", Kind: layout.LXC, Locks: filepath.Join(n.run, "lock")}, RunDir: filepath.Join(n.run, "run"), Catalog: n.new().Storages}
	n.at.Catalog.Plugins["datastore"] = depot.New(n.tree)
	n.must(local.Create(dir))
	var err error
	n.store, err = local.Open(dir, "root@pam")
	n.must(err)
	n.scratch = filepath.Join(n.images, "scratch")
	return n
}

func (n *backupNode) sh(script string, args ...string) {
	n.Helper()
	if out, err := exec.Command("sh", append([]string{"-ec", script, "sh"}, args...)...).CombinedOutput(); err != nil {
		n.Fatalf("%s: %v: %s", script, err, out)
	}
}

// volume makes a raw volume of the container, which fill sees mounted.
func (n *backupNode) volume(disk, shift int, fill func(dir string)) string {
	name := fmt.Sprintf("%d/vm-%[1]d-disk-%d.raw", n.vmid, disk)
	dir := n.TempDir()
	n.sh(`mkdir -p "${1%/*}"; mkfs.ext4 -q -b 4096 -I 256 -E root_owner=$3:$3 "$1" 128M; mount -o loop "$1" "$2"`, filepath.Join(n.images, "images", name), dir, strconv.Itoa(shift))
	defer n.sh(`umount "$1"; rmdir "$1"`, dir) // rmdir also unmounts the copies in namespaces that other tests have made meanwhile
	fill(dir)
	return "local:" + name + ",size=128M"
}

// backUp returns an archive, or with a change detection mode the name of a backup in the datastore.
func (n *backupNode) backUp(mode, detect string, exclude ...string) string {
	n.Helper()
	n.backups++
	var said []string
	work := n.at.Job(n.vmid, map[string]string{}, new(task.Log).Beside("", func(line string) { said = append(said, line) }))
	how := job.Backup{Mode: mode, Detect: detect, Scratch: n.scratch, StopWait: time.Minute, Exclude: exclude}
	defer func() {
		if !n.Failed() && !strings.Contains(strings.Join(said, "\n"), "backup mode: "+mode) {
			n.Errorf("the mode is not %s: %q", mode, said)
		}
	}()
	if detect == "" {
		f, err := os.CreateTemp(n.scratch, "*.tar")
		n.must(err)
		n.must(errors.Join(dump.Write(n.Context(), work, how, f), f.Close()))
		return f.Name()
	}
	s := datastore.Snapshot{Type: "ct", ID: "100", Time: time.Date(2026, 1, n.backups, 0, 0, 0, 0, time.UTC)}
	b, err := datastore.Create(n.Context(), n.store, s, nil)
	n.must(err)
	n.must(dump.Store(n.Context(), work, how, b))
	n.must(b.Finish(n.Context(), ""))
	return "depot:backup/ct/100/" + s.Time.Format(time.RFC3339)
}

// restore makes a container whose root is a directory, and returns that.
func (n *backupNode) restore(backup string) string {
	n.Helper()
	n.backups++
	id := strconv.Itoa(100 + n.backups)
	r := task.Request{ID: id, User: "root@pam", Params: map[string]string{"ostemplate": backup, "restore": "1", "rootfs": "local:0"}}
	n.must(create.Maker{At: n.at, Dir: filepath.Join(n.run, "create")}.Handlers()[create.Restore](n.Context(), r, new(task.Log)))
	return filepath.Join(n.images, "images", id, "subvol-"+id+"-disk-0.subvol")
}

func (n *backupNode) same(what, want, got string) {
	n.Helper()
	if changed := udiff.Unified("source", "restored", want, got); changed != "" {
		n.Errorf("%s:\n%.3000s", what, changed)
	}
}

// TestRestoreEqualsSource backs a generated tree up in each mode and form. SEED=N chooses another tree.
func TestRestoreEqualsSource(t *testing.T) {
	system.Test(t)
	seed, _ := strconv.ParseUint(cmp.Or(os.Getenv("SEED"), "1"), 10, 64)
	for unprivileged := range 2 {
		t.Run(fmt.Sprint("ext4,unprivileged=", unprivileged), func(t *testing.T) {
			restoreEqualsSource(t, filetree.Options{Seed: seed, Shift: unprivileged * 100000}, "snapshot")
		})
		t.Run(fmt.Sprint("xfs,unprivileged=", unprivileged), func(t *testing.T) {
			restoreEqualsSource(t, filetree.Options{Seed: seed + 1, Shift: unprivileged * 100000, Projects: true}, "suspend", "stop")
		})
	}
}

func restoreEqualsSource(t *testing.T, o filetree.Options, modes ...string) {
	n := newBackupNode(t)
	want := map[filetree.Without]string{{}: "", {Sockets: true}: "", {Sockets: true, Flags: true}: ""}
	generate := func(dir string) {
		filetree.Generate(t, dir+"/tree", o)
		for without := range want {
			want[without] = filetree.Describe(t, dir+"/tree", without)
		}
	}
	rootfs, box := "local:1/subvol-1-disk-0.subvol,size=0", n.busybox("images/1/subvol-1-disk-0.subvol", o.Shift != 0)
	if o.Projects {
		generate(box)
	} else {
		rootfs = n.volume(0, o.Shift, func(dir string) { n.sh(`cp -a "$1/." "$2"`, box, dir); generate(dir) })
	}
	n.conf(fmt.Sprintf("hostname: ct\nmemory: 64\nostype: unmanaged\nrootfs: %s\nunprivileged: %d\n", rootfs, min(o.Shift, 1)))
	n.power(power.Running)
	n.await("guest: running")
	for _, mode := range modes {
		for _, detect := range []string{"", "legacy", "metadata"} {
			backup, without := n.backUp(mode, detect), filetree.Without{Sockets: detect == ""}
			root := n.restore(backup)
			n.same(mode+" "+cmp.Or(detect, "tar"), want[without], filetree.Describe(t, root+"/tree", without))
			id := filepath.Base(filepath.Dir(root))
			vmid, _ := layout.ParseVMID(id)
			n.must(n.at.Catalog.For(vmid).Free(t.Context(), "local:"+id+"/"+filepath.Base(root))) // in spite of immutable files
			if without.Flags = true; detect == "" && o.Shift == 0 {
				n.sh(`mkdir "$1.d"; tar -xpf "$1" -C "$1.d" --numeric-owner --acls --xattrs --xattrs-include='*'`, backup)
				n.same(mode+", unpacked by GNU tar", want[without], filetree.Describe(t, backup+".d/tree", without))
			}
		}
	}
}

// TestNestedMountPointsAndPatternsMeanTheSameInAllModes has a volume inside one that is not backed up,
// and one whose directory does not exist before the first start.
func TestNestedMountPointsAndPatternsMeanTheSameInAllModes(t *testing.T) {
	n := newBackupNode(t)
	fill := func(script string) func(string) {
		return func(dir string) {
			n.sh(`cd "$1"; `+script+`; chown -hR 100000:100000 .`, dir, n.busybox(fmt.Sprint("box", rand.Int()), true))
		}
	}
	rootfs := n.volume(0, 100000, fill(`cp -a "$2/." .; ln -s bin toplink; mkdir -p x/cache x/log/old x/a/b x/lost+found; cd x
		touch lost+found/k cache/f log/cache log/1.gz log/old/2.gz a/b/core a/core.c "a/new
line.tmp" "a/blank.tmp "; cd ..`))
	n.conf(fmt.Sprintf("hostname: ct\nmemory: 64\nostype: unmanaged\nunprivileged: 1\nrootfs: %s\nmp0: %s,mp=/x/srv\nmp1: %s,mp=/x/srv/db,backup=1\nmp2: %s,mp=/new/data,backup=1\n",
		rootfs, n.volume(1, 100000, fill("touch skipped")), n.volume(2, 100000, fill("touch table")), n.volume(3, 100000, fill("touch file"))))
	check := func(mode, detect string) {
		root := n.restore(n.backUp(mode, detect, "cache/", "/x/log/*.gz", "/x/**/core", "*.tmp*"))
		got, err := exec.Command("sh", "-ec", `cd "$0"; find x new -type f | sort; readlink toplink`, root).CombinedOutput()
		n.must(err)
		n.same(mode+" "+detect, "new/data/file\nx/a/core.c\nx/log/cache\nx/log/old/2.gz\nx/lost+found/k\nx/srv/db/table\nbin\n", string(got))
	}
	check("stop", "")
	check("stop", "legacy")
	n.power(power.Running)
	n.await("guest: running")
	check("snapshot", "")
	check("suspend", "")
	check("suspend", "legacy")
}

// TestModeSuspendHasTheMomentOfTheFreeze changes files between the two syncs without changing their
// size or the second of their time.
func TestModeSuspendHasTheMomentOfTheFreeze(t *testing.T) {
	n := newBackupNode(t)
	root := n.busybox("images/1/subvol-1-disk-0.subvol", false)
	n.sh(`cd "$1"; echo old >a; echo old >b; touch -d @1000.1 a b`, root)
	n.conf("hostname: ct\nmemory: 64\nostype: unmanaged\nrootfs: local:1/subvol-1-disk-0.subvol,size=0\n")
	n.power(power.Running)
	n.await("guest: running")
	log := new(task.Log).Beside("", func(line string) {
		if strings.Contains(line, "suspending guest") {
			n.sh(`cd "$1"; echo new >a; echo new >b; touch -d @1000.2 a; touch -d @1000.1 b`, root)
		}
	})
	f, err := os.CreateTemp(n.scratch, "*.tar")
	n.must(err)
	n.must(errors.Join(dump.Write(t.Context(), n.at.Job(n.vmid, map[string]string{}, log), job.Backup{Mode: "suspend", Scratch: n.scratch}, f), f.Close()))
	if got, err := exec.Command("tar", "-xOf", f.Name(), "./a", "./b").CombinedOutput(); string(got) != "new\nnew\n" {
		t.Errorf("the archive has %q, %v", got, err)
	}
}

// TestVolumesWithAnIDMapKeepTheirOwners has a mount point below one with a higher number, too.
func TestVolumesWithAnIDMapKeepTheirOwners(t *testing.T) {
	n := newBackupNode(t)
	n.busybox("images/1/subvol-1-disk-0.subvol", false)
	volume := func(disk int, owner string) string {
		name := fmt.Sprintf("1/subvol-1-disk-%d.subvol", disk)
		n.sh(`mkdir -p "$1/own"; touch "$1/own/file"; chmod 700 "$1/own"; chown 100000:100000 "$1"; chown -R $2 "$1/own"`, filepath.Join(n.images, "images", name), owner)
		return "local:" + name + ",size=0,backup=1"
	}
	n.conf("ostype: unmanaged\nunprivileged: 1\nrootfs: local:1/subvol-1-disk-0.subvol,size=0,idmap=passthrough\n" +
		"mp0: " + volume(1, "1000:1000") + ",mp=/srv/db,idmap=u:7:1000:1;g:8:1000:1\nmp1: " + volume(2, "100005:100006") + ",mp=/srv\n")
	n.power(power.Running)
	n.await("guest: running")
	mounts := n.in("cat", "/proc/mounts")
	backups := []string{n.backUp("suspend", "")}
	n.same("the container's mounts after a backup", mounts, n.in("cat", "/proc/mounts"))

	n.in("umount", "/srv/db")
	err := dump.Write(t.Context(), n.at.Job(n.vmid, map[string]string{}, new(task.Log)), job.Backup{Mode: "suspend", Scratch: n.scratch}, io.Discard)
	if want := "mp0: the container has unmounted or covered the volume at /srv/db"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}

	n.must(n.at.Stop(t.Context(), n.vmid, t.Logf))
	for i, backup := range append(backups, n.backUp("stop", "")) {
		id := strconv.Itoa(201 + i)
		r := task.Request{ID: id, User: "root@pam", Params: map[string]string{"ostemplate": backup, "restore": "1"}}
		n.must(create.Maker{At: n.at, Dir: filepath.Join(n.run, "create")}.Handlers()[create.Restore](t.Context(), r, new(task.Log)))
		got, _ := exec.Command("sh", "-c", `cd "$0"; stat -c %u:%g *-0.subvol *-0.subvol/bin/busybox *-1.subvol/own/file *-2.subvol/own/file`, filepath.Join(n.images, "images", id)).CombinedOutput()
		n.same("owners on the disk", "0:0\n0:0\n1000:1000\n100005:100006\n", string(got))
	}
}

// BenchmarkRestoreHole restores a container that has a hole of 20 GiB, by turns with tar x of the
// same archive. Its other files are busybox and a copy of the node's /usr/share/doc and /usr/bin.
func BenchmarkRestoreHole(b *testing.B) {
	n := newBackupNode(b)
	root := n.busybox("images/1/subvol-1-disk-0.subvol", false)
	n.sh(`cd "$1"; mkdir srv; cp -a /usr/share/doc srv; find /usr/bin -maxdepth 1 -type f -size -1000k -exec cp -at srv {} +
		printf x | dd of=lastlog bs=1 seek=20G status=none`, root)
	n.conf("hostname: ct\nmemory: 64\nostype: unmanaged\nrootfs: local:1/subvol-1-disk-0.subvol,size=0\n")
	archive := n.backUp("stop", "")
	var ours, theirs time.Duration
	for b.Loop() {
		began := time.Now()
		restored := n.restore(archive)
		between := time.Now()
		n.sh(`mkdir "$1.d"; tar -xpf "$1" -C "$1.d" --numeric-owner --acls --xattrs`, archive)
		ours, theirs = ours+between.Sub(began), theirs+time.Since(between)
		n.sh(`test "$(stat -c %s "$2/lastlog")" = 21474836481; rm -r "$1.d" "$2"`, archive, restored)
	}
	b.ReportMetric(ours.Seconds()/float64(b.N), "s/restore")
	b.ReportMetric(ours.Seconds()/theirs.Seconds(), "x-tar")
}
