package mount

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"etcpve/cfs/mount/local"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// TestWhatComesWhereAFileDeparted: a file that took a temporary name is gone for
// whoever uses its place for something else, though the cluster still has it.
func TestWhatComesWhereAFileDeparted(t *testing.T) {
	r := newRig(t)
	r.mkdirs("d", "e", "empty", "empty/er")
	depart := func(path string) {
		t.Helper()
		r.write(path, "content")
		if err := os.Rename(r.path(path), r.path("kept~")); err != nil {
			t.Fatal(err)
		}
	}
	for what, do := range map[string]func() error{
		"a directory":    func() error { depart("a"); return os.Mkdir(r.path("a"), 0o755) },
		"a node":         func() error { depart("b"); return unix.Mknod(r.path("b"), unix.S_IFREG|0o640, 0) },
		"a moved dir":    func() error { depart("c"); return os.Rename(r.path("empty/er"), r.path("c")) },
		"its dir's end":  func() error { depart("d/a"); return os.Remove(r.path("d")) },
		"its dir's move": func() error { depart("e/a"); return os.Rename(r.path("e"), r.path("f")) },
		"an exclusive rename": func() error {
			depart("g")
			r.write("h", "new")
			return unix.Renameat2(unix.AT_FDCWD, r.path("h"), unix.AT_FDCWD, r.path("g"), unix.RENAME_NOREPLACE)
		},
	} {
		if err := do(); err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	for path, dir := range map[string]bool{"a": true, "b": false, "c": true, "f": true, "g": false} {
		if e, ok := r.tree.Lookup(path); !ok || e.Dir != dir {
			t.Errorf("%s: %+v, %v", path, e, ok)
		}
	}
	if _, ok := r.tree.Lookup("f/a"); ok {
		t.Error("the departed file moved with its directory")
	}
}

// TestABackupHoldsTheOldContent: the name that a file departed to never shows what
// its old name has got since.
func TestABackupHoldsTheOldContent(t *testing.T) {
	r := newRig(t)
	for i := range 200 {
		before, after := fmt.Sprint("before ", i), fmt.Sprint("after, and longer ", i)
		r.write("a", before)
		if err := os.Rename(r.path("a"), r.path("a~")); err != nil {
			t.Fatal(err)
		}
		r.write("a", after)
		if st, err := os.Stat(r.path("a~")); err != nil || st.Size() != int64(len(before)) {
			t.Fatalf("round %d: a~ is %v, %v", i, st, err)
		}
		r.holds("a~", before)
		r.holds("a", after)
	}
}

// TestARefusedSaveLeavesTheOldFileInForce saves with a mistake as editors do that keep a
// backup. All the while others read the old file, on this node and in the tree.
func TestARefusedSaveLeavesTheOldFileInForce(t *testing.T) {
	r := newRig(t)
	r.mkdirs("firewall", "ha")
	files := map[string]string{ // with a word that must not be another
		"firewall/cluster.fw":           "[OPTIONS]\nenable: 1\npolicy_in: DROP\n",
		"user.cfg":                      "user:joe@pve:1:0:::::\n",
		"storage.cfg":                   "dir: local\n\tpath /var/lib/vz\n",
		"ha/resources.cfg":              "vm: 100\n\tstate started\n",
		"nodes/n1/qemu-server/100.conf": "memory: 512\nenable: 1\n",
		"corosync.conf": "totem {\n  cluster_name: lab\n  config_version: 1\n  version: 2\n  interface {\n    linknumber: 0\n  }\n}\n" +
			"nodelist {\n  node {\n    name: n1\n    nodeid: 1\n    ring0_addr: 10.0.0.1\n  }\n}\nquorum {\n  provider: corosync_votequorum\n}\n",
	}
	typos := map[string]string{"firewall/cluster.fw": "s/policy_in/polcy_in/", "user.cfg": "s/user:/usr:/", "storage.cfg": "s/dir:/dir/",
		"ha/resources.cfg": "s/vm:/vm/", "corosync.conf": "s/nodeid:/nodeid/", "nodes/n1/qemu-server/100.conf": "s/memory:/memory/"}
	for file, text := range files {
		for _, script := range []string{
			"sed -i.bak TYPO FILE", "sed -i~ TYPO FILE", "sed -i'old_*' TYPO FILE", "perl -i.orig -pe TYPO FILE", "perl -i~ -pe TYPO FILE",
			"mv FILE FILE.bak; sed TYPO FILE.bak > FILE.tmp.1; mv FILE.tmp.1 FILE; RC=$?; sleep 0.1; exit $RC",
			"mv FILE FILE.bak; sed TYPO FILE.bak > FILE.edited; mv FILE.edited FILE; RC=$?; rm -f FILE.edited; exit $RC",
			"vim -es -u NONE -c 'set backup backupcopy=no' -c '%TYPO' -c wq FILE",
		} {
			r.write(file, text)
			if strings.HasSuffix(file, "/100.conf") {
				r.write("power/100", "running\n")
			}
			stop, watched := make(chan struct{}), make(chan struct{})
			go func() { // as an agent does
				defer close(watched)
				for isMeant := strings.HasPrefix(script, "mv "); !isMeant; {
					select {
					case <-stop:
						return
					default:
					}
					if e, ok := r.tree.Lookup(file); !ok || string(e.Data) != text {
						t.Errorf("%s: %s is out of force: %q", script, file, e.Data)
						return
					}
					if b, err := os.ReadFile(r.path(file)); string(b) != text {
						t.Errorf("%s: %s is out of force here: %q, %v", script, file, b, err)
						return
					}
				}
			}()
			out, err := r.shell(strings.NewReplacer("FILE", file, "TYPO", typos[file]).Replace(script))
			close(stop)
			<-watched
			if err == nil {
				t.Errorf("%s: %s is not refused: %s", script, file, out)
			}
			r.holds(file, text)
			if e, ok := r.tree.Lookup("power/100"); strings.HasSuffix(file, "/100.conf") && (!ok || string(e.Data) != "running\n") {
				t.Errorf("%s: the guest's power is %q", script, e.Data)
			}
			r.m.endDepartures()
			r.holds(file, text)
		}
	}
}

// TestAProgramThatIsKilledBetweenItsRenames has put the old file aside and the new one is
// ready: the old one stays in force.
func TestAProgramThatIsKilledBetweenItsRenames(t *testing.T) {
	var ahead atomic.Int64
	r := newRigWith(t, func(c *Config) {
		c.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	})
	if _, err := exec.LookPath("perl"); err != nil {
		t.Skip(err)
	}
	for i, script := range []string{
		`open(F, ">a.tmp.1"); print F "new"; close F; rename("a", "a.bak"); kill 9, $$;`,
		`open(F, ">a.tmp.1"); print F "new"; close F; rename("a", "a~"); kill 9, $$;`,
	} {
		r.write("a", "old")
		if out, err := r.shell("perl -e '" + script + "'"); err == nil {
			t.Fatalf("not killed: %s", out)
		}
		r.holds("a", "old")
		ahead.Add(int64(2 * local.Grace))
		r.m.endDepartures()
		r.holds("a", "old")
		r.holds([]string{"a.bak", "a~"}[i], "old")
	}
}

// TestARenameThatIsMeantIsOne: whoever puts a file aside wants it out of force.
func TestARenameThatIsMeantIsOne(t *testing.T) {
	r := newRig(t)
	for _, to := range []string{"100.conf.bak", "100.conf~", "200.conf"} {
		const file = "nodes/n1/qemu-server/100.conf"
		r.write(file, "memory: 512\n")
		if out, err := r.shell("cd nodes/n1/qemu-server; mv 100.conf " + to + " && ! test -e 100.conf && ! ls | grep -qx 100.conf"); err != nil {
			t.Errorf("%s: the file is still there: %s", to, out)
		}
		if _, ok := r.tree.Lookup(file); ok && to != "100.conf~" {
			t.Errorf("%s: the cluster still has it", to)
		}
		eventually(t, "the end of the file", func() bool { _, ok := r.tree.Lookup(file); return !ok })
	}
}

// TestALateWriterDoesNotChangeTheBackup: a writer has looked up a name, and another program
// renames the file before the writer's next request. The kernel must look the name up again.
func TestALateWriterDoesNotChangeTheBackup(t *testing.T) {
	r := newRig(t)
	for name, request := range map[string]func(fuse.InHeader) fuse.Status{
		"open": func(caller fuse.InHeader) fuse.Status {
			return r.m.Open(nil, &fuse.OpenIn{InHeader: caller, Flags: unix.O_WRONLY | unix.O_TRUNC}, &fuse.OpenOut{})
		},
		"truncate": func(caller fuse.InHeader) fuse.Status {
			in := fuse.SetAttrInCommon{InHeader: caller, Valid: fuse.FATTR_SIZE}
			return r.m.SetAttr(nil, &fuse.SetAttrIn{SetAttrInCommon: in}, &fuse.AttrOut{})
		},
	} {
		var got fuse.Status
		eventually(t, "a request within the second after a rename", func() bool {
			r.write(name, "old\n")
			var found unix.Stat_t
			if err := unix.Stat(r.path(name), &found); err != nil {
				t.Fatal(err)
			}
			if err := os.Rename(r.path(name), r.path(name+"~")); err != nil {
				t.Fatal(err)
			}
			got = request(fuse.InHeader{NodeId: found.Ino})
			_, inTime := r.m.locals.Moving(found.Ino)
			return inTime
		})
		if got != fuse.Status(unix.ESTALE) {
			t.Errorf("%s after the rename: got %v, want ESTALE", name, got)
		}
		r.holds(name+"~", "old\n")
	}
}

// TestABackupCanBeWrittenAtOnce: a writer that does mean the backup gets no error.
func TestABackupCanBeWrittenAtOnce(t *testing.T) {
	r := newRig(t)
	for range 100 {
		r.write("file", "old\n")
		if err := os.Rename(r.path("file"), r.path("file~")); err != nil {
			t.Fatal(err)
		}
		r.write("file~", "backup\n")
		r.write("file", "new\n")
		r.holds("file~", "backup\n")
		r.holds("file", "new\n")
	}
}
