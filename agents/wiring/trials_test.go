package wiring

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"etcpve/agents/backup"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/fixtures/long"
	"etcpve/fixtures/programs"
	"etcpve/fixtures/system"
)

// bootPatience is how long a trial may take to boot. The emulated guest needs 10 s of CPU time, and
// may get a twentieth of a core beside other tests.
const bootPatience = 8 * time.Minute

// do has a task done and returns its log.
func (n *node) do(kind string, params map[string]string) (log string, err error) {
	n.Helper()
	ctx, cancel := context.WithTimeout(n.Context(), bootPatience+patience)
	defer cancel()
	var lines strings.Builder
	err = task.Asking{Tree: n.tree, Node: "n1", LogDir: n.env().taskLogs(), Line: func(line string) { fmt.Fprintln(&lines, line) }}.
		Do(ctx, task.Request{Type: kind, Params: params})
	return lines.String(), err
}

// TestABackupIsTried backs up a VM that boots and one that does not, and kills the agents
// while another is tried.
func TestABackupIsTried(t *testing.T) {
	long.Test(t, "linux-guests")
	n := newNode(t)
	n.mounted()
	programs.Install(t, n.dir, "pmxcfs")
	scratch := t.TempDir()
	n.write("storage.cfg", "dir: local\n\tpath "+n.dir+"/store\n\tcontent images,backup\n")
	image := filepath.Join(n.dir, "store/images/100/vm-100-disk-0.raw")
	n.must(os.MkdirAll(filepath.Dir(image), 0o755))
	n.must(os.WriteFile(image, make([]byte, 1<<20), 0o600))
	conf := strings.ReplaceAll(n.example(), n.guest+"/disk.raw,shared=1", "local:100/vm-100-disk-0.raw") + "hostpci0: 0000:99:00.0\n"
	n.write(example, conf)
	n.begin()

	asked := map[string]string{"vmid": "100", "storage": "local", "tmpdir": scratch, "prune-backups": "keep-last=1",
		"verify": fmt.Sprint("boot,memory=256,timeout=", bootPatience.Seconds())}
	log, err := n.do(backup.Task, asked)
	if err != nil || !strings.Contains(log, "tried without hostpci0: 0000:99:00.0\n") || !strings.Contains(log, "the backup has booted: serial0 shows a login prompt") {
		t.Fatalf("%v\n%s", err, log)
	}
	n.untouched(scratch, conf)

	// What does not boot replaces nothing.
	n.write(example, strings.Replace(conf, "args: ", "# ", 1))
	asked["verify"] = "boot,memory=128,timeout=10"
	log, err = n.do(backup.Task, asked)
	if err == nil || !strings.Contains(log, "did not boot in a trial") || !strings.Contains(log, "no sign of it") {
		t.Errorf("%v\n%s", err, log)
	}
	all, _ := filepath.Glob(n.dir + "/store/dump/*.vma")
	if len(all) != 2 {
		t.Errorf("left: %q", all)
	}
	n.write(example, conf)

	n.write(task.Dir("n1")+"/request", "type: "+backup.VerifyTask+"\nvolume: "+all[0]+"\ntmpdir: "+scratch+"\n")
	pid := filepath.Join(n.run, "pve-trial/run/qemu-server/*.pid")
	n.await("the trial", func() bool { found, _ := filepath.Glob(pid); return len(found) == 1 })
	n.halt(syscall.SIGKILL)
	n.begin()
	n.await("the end of the trial", func() bool { left, _ := os.ReadDir(scratch); return len(left) == 0 })
	n.untouched(scratch, conf)
}

// TestABootTestLeavesTheClusterAlone ends one boot test from an encrypted datastore by a request, and one by a kill.
func TestABootTestLeavesTheClusterAlone(t *testing.T) {
	system.Test(t)
	n := newNode(t)
	n.mounted()
	programs.Install(t, n.dir, "pmxcfs")
	scratch := t.TempDir()
	key, err := blob.GenerateKey()
	n.must(err)
	n.must(os.Mkdir(n.tree.Path("priv/storage"), 0o700))
	n.write("priv/storage/ds.enc", string(key))
	n.write("storage.cfg", "dir: local\n\tpath "+n.dir+"/store\n\tcontent images\n\ndatastore: ds\n\tpath "+n.dir+"/ds\n")
	image := filepath.Join(n.dir, "store/images/100/vm-100-disk-0.raw")
	n.must(os.MkdirAll(filepath.Dir(image), 0o755))
	n.must(os.WriteFile(image, make([]byte, 1<<20), 0o600))
	n.write(example, "memory: 64\nscsi0: local:100/vm-100-disk-0.raw\n")
	n.begin()
	if log, err := n.do(backup.Task, map[string]string{"vmid": "100", "storage": "ds"}); err != nil {
		t.Fatalf("%v\n%s", err, log)
	}
	backups, _ := filepath.Glob(n.dir + "/ds/vm/100/*Z")
	if len(backups) != 1 {
		t.Fatalf("got the backups %q, want one", backups)
	}
	request := "type: " + backup.VerifyTask + "\nvolume: ds:backup/vm/100/" + filepath.Base(backups[0]) + "\ntmpdir: " + scratch + "\n"
	before := n.filesButTasks()
	private := filepath.Join(n.run, "pve-trial")

	for i, end := range []func(){
		func() {
			_, err := task.StopAllOf(t.Context(), n.tree, "n1", backup.VerifyTask)
			n.must(err)
		},
		func() {
			n.halt(syscall.SIGKILL)
			n.await("the end of the private pmxcfs", func() bool { return exec.Command("pgrep", "-f", private+"/db").Run() != nil })
			n.begin()
		},
	} {
		n.write(fmt.Sprint(task.Dir("n1"), "/request", i), request)
		n.await("the trial", func() bool { found, _ := filepath.Glob(private + "/run/qemu-server/*.pid"); return len(found) == 1 })
		end()
		n.await("the end of the trial", func() bool { left, _ := os.ReadDir(scratch); return len(left) == 0 })
		n.untouched(scratch, before[example])
		if after := n.filesButTasks(); !maps.Equal(after, before) {
			t.Errorf("the tree has changed:\ngot  %q\nwant %q", after, before)
		}
	}
}

// filesButTasks returns the content of the tree's stored files by path, except those of tasks.
func (n *node) filesButTasks() map[string]string {
	n.Helper()
	files := map[string]string{}
	n.must(fs.WalkDir(n.tree, ".", func(path string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case path == task.Dir("n1"):
			return fs.SkipDir
		case e.Type().IsRegular() && path[0] != '.':
			content, err := os.ReadFile(n.tree.Path(path))
			files[path] = string(content)
			return err
		}
		return nil
	}))
	return files
}

// untouched requires that a trial has left nothing, and that the guest is as it was.
func (n *node) untouched(scratch, conf string) {
	n.Helper()
	n.await("nothing to be left", func() bool { _, err := os.Stat(filepath.Join(n.run, "pve-trial")); return err != nil })
	if left, err := os.ReadDir(scratch); err != nil || len(left) > 0 {
		n.Errorf("%v, %v", left, err)
	}
	n.await("no process to be left", func() bool { return exec.Command("pgrep", "-f", n.run+"/pve-trial").Run() != nil })
	text, err := os.ReadFile(n.tree.Path(example))
	power, _ := os.ReadDir(n.tree.Path("power"))
	if string(text) != conf || err != nil || len(power) > 1 {
		n.Errorf("%v, %v, the configuration is now\n%s", err, power, text)
	}
}
