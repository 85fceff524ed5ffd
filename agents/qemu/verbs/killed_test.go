package verbs

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"etcpve/agents/guest/conf"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/task"
	"etcpve/agents/qemu/live/bitmaps"
	"etcpve/agents/qemu/node"
	"etcpve/agents/qemu/prepare/tpm"
	"etcpve/agents/storage"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/await"
	"etcpve/fixtures/system"
	"etcpve/plugins/storage/datastore"
	"etcpve/plugins/storage/dir"
	"etcpve/plugins/storage/rbd"
	"etcpve/plugins/storage/s3"
)

// agentEnv makes this program the agents of a node instead of its tests: in a
// process of their own they can be killed.
const agentEnv = "VERBS_TEST_AGENTS"

// stallEnv names a file whose edits wait until the agents end.
const stallEnv = "VERBS_TEST_STALL"

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == tpm.RelayFlag {
		os.Exit(tpm.RunRelay(os.Args[2]))
	}
	if where := os.Getenv(agentEnv); where != "" {
		tree, run, _ := strings.Cut(where, ":")
		os.Exit(serveNode(pvefs.At(tree), run))
	}
	os.Exit(m.Run())
}

func placeOf(tree pvefs.Tree, run string, log *slog.Logger) node.Node {
	thick, thin := lvmPlugins(run)
	p := node.Node{
		Files:  conf.Files{Tree: tree, Node: "n1", Kind: layout.QEMU, Locks: filepath.Join(run, "lock")},
		RunDir: run, Log: log,
		Catalog: storage.Catalog{
			Tree: tree, Node: "n1", Run: host.System{}, Locks: filepath.Join(run, "storage"),
			Plugins: map[string]storage.Plugin{"dir": fatal{dir.Plugin{Run: host.System{}}, new(atomic.Int32)}, "datastore": datastore.New(tree), "s3": s3.New(tree), "lvm": thick, "lvmthin": thin, "rbd": rbd.New(host.System{}, tree)},
		},
	}
	p.Bitmaps.Backups = bitmaps.BackupStore{Dir: filepath.Join(run, "bitmaps"), RunDir: run, Catalog: p.Catalog}
	return p
}

func serveNode(tree pvefs.Tree, run string) int {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	stalling := pvefs.WithCheck(ctx, func(_ pvefs.Tree, path string, _, _ []byte) error {
		if filepath.Base(path) != os.Getenv(stallEnv) {
			return nil
		}
		<-ctx.Done()
		return ctx.Err()
	})
	if err := runAgents(stalling, placeOf(tree, run, slog.New(slog.NewTextHandler(os.Stderr, nil)))); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// spawn starts the agents in a process of their own.
func (n *scene) spawn() (kill func()) {
	n.Helper()
	agents := exec.Command(os.Args[0], "-test.run=^$")
	agents.Env = append(os.Environ(), agentEnv+"="+n.Tree.Dir()+":"+n.RunDir)
	agents.Stderr = testWriter{n.TB}
	n.must(agents.Start())
	n.agents = agents.Process.Pid
	n.end = func() {
		_ = agents.Process.Signal(syscall.SIGTERM) // it may have been killed
		_ = agents.Wait()
		n.end = nil
	}
	return func() {
		n.must(agents.Process.Kill())
		_ = agents.Wait()
		n.end = nil
	}
}

// spawnMortal starts agents that will end by themselves.
func (n *scene) spawnMortal() (died <-chan struct{}) {
	n.Helper()
	agents := exec.Command(os.Args[0], "-test.run=^$")
	agents.Env = append(os.Environ(), agentEnv+"="+n.Tree.Dir()+":"+n.RunDir)
	agents.Stderr = testWriter{n.TB}
	n.must(agents.Start())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = agents.Wait() // killed by itself
	}()
	n.end = func() {
		_ = agents.Process.Kill() // it may have ended
		<-done
		n.end = nil
	}
	return done
}

// A moment is when to kill: something that can be seen of the work.
type moment struct {
	name  string
	comes func(n *scene, claimed string) bool
}

func inTask(text string) func(*scene, string) bool {
	return func(_ *scene, claimed string) bool { return strings.Contains(claimed, text) }
}

func inConf(vmid uint32, text string) func(*scene, string) bool {
	return func(n *scene, _ string) bool { return strings.Contains(n.conf(vmid), text) }
}

// drop asks for a task and does not wait for it.
func (n *scene) drop(kind string, vmid uint32, params ...string) {
	n.Helper()
	r := task.Request{Type: kind, ID: fmt.Sprint(vmid), Params: map[string]string{}}
	for i := 0; i+1 < len(params); i += 2 {
		r.Params[params[i]] = params[i+1]
	}
	name := fmt.Sprint("wish-", time.Now().UnixNano())                           // the same request under the same name would run once
	n.must(n.Tree.Save(filepath.Join(task.Dir("n1"), name), []byte(r.String()))) // whole, or the agent could claim it empty
}

// claimed returns the file of the newest claimed task of a type. An agent that
// was killed while it wrote leaves a draft with a longer name.
func (n *scene) claimed(kind string) string {
	found, _ := filepath.Glob(n.Tree.Path(task.Dir("n1"), "UPID:*:"+kind+":*@pam:")) // the pattern is well formed
	if len(found) == 0 {
		return ""
	}
	text, _ := os.ReadFile(found[len(found)-1]) // "" if it is being renamed
	return "claimed\n" + string(text)
}

func (n *scene) until(what string, ok func() bool) {
	n.Helper()
	await.Poller{Interval: time.Millisecond, State: func() string { return n.conf(100) }}.True(n, what, ok)
}

// TestKilledAgentLeavesNothingHalfDone kills the agents in the middle of verbs.
// Those that come next finish the work or undo it.
func TestKilledAgentLeavesNothingHalfDone(t *testing.T) {
	system.Test(t)
	for _, c := range []struct {
		verb    string
		params  []string
		moments []moment
	}{
		{Snapshot, []string{"snapname", "xx", "vmstate", "1"}, []moment{{"claimed", inTask("claimed")}, {"written", inConf(100, "snapstate: prepare")}, {"unlocked", inConf(100, "parent: xx")}}},
		{Rollback, []string{"snapname", "xx"}, []moment{{"locked", inConf(100, "lock: rollback")}, {"applied", func(n *scene, claimed string) bool {
			return strings.Contains(claimed, "begun: 1") && !strings.Contains(n.conf(100), "lock:")
		}}}},
		{Suspend, []string{"todisk", "1"}, []moment{{"locked", inConf(100, "lock: suspending")}, {"saved", inConf(100, "lock: suspended")}}},
		{Move, []string{"disk", "scsi0", "storage", "other", "bwlimit", "400000"}, []moment{{"made", inTask(": made")}, {"moved", inConf(100, "scsi0: other:")}}},
		{Clone, []string{"newid", "101", "storage", "other"}, []moment{{"locked", inConf(101, "lock: clone")}, {"made", inTask(": made")}}},
	} {
		for _, m := range c.moments {
			t.Run(c.verb+"/"+m.name, func(t *testing.T) {
				n := newNode(t)
				n.end()
				kill := n.spawn()
				n.do(Create, 100, blank("scsi0", "local:0.125,format=qcow2")...)
				n.fillDisk("local:100/vm-100-disk-0.qcow2", "one")
				n.do(Start, 100)
				if c.verb == Rollback {
					n.do(Snapshot, 100, "snapname", "xx", "vmstate", "1")
				}
				n.drop(c.verb, 100, c.params...)
				n.until(m.name, func() bool { // some moments last milliseconds, and a busy machine can make the test miss one
					claimed := n.claimed(c.verb)
					return m.comes(n, claimed) || strings.Contains(claimed, "\nstatus: OK\n")
				})
				kill()
				n.spawn()
				n.until("the end of the task", func() bool { return strings.Contains(n.claimed(c.verb), "\nstatus: ") })
				n.settled(c.verb)
			})
		}
	}
}

// settled requires that the VM is whole: nothing locked, nothing of it lost,
// nothing left that nobody names, and that it can be worked with.
func (n *scene) settled(verb string) {
	n.Helper()
	if strings.Contains(n.conf(100), "lock: suspended") {
		n.status(100, "stopped")
		n.do(Start, 100)
	}
	n.status(100, "running")
	n.has(100, "scsi0: ", "!lock:", "!snapstate:")
	disk := "local:100/vm-100-disk-0.qcow2"
	if strings.Contains(n.conf(100), "scsi0: other:") {
		disk = "other:100/vm-100-disk-0.qcow2"
	}
	n.reads(disk, "one")
	n.until("peace", func() bool { return n.Said(100).State == "applied" })
	for _, s := range []string{"local", "other"} {
		all, err := n.Catalog.List(n.Context(), s, "images", 0)
		n.must(err)
		for _, i := range all {
			named, err := n.Job(0, nil, nil).Named(n.Context(), s+":"+i.Name)
			n.must(err)
			if !named {
				n.Errorf("%s: nobody names %s:%s; configuration:\n%s", verb, s, i.Name, n.conf(100))
			}
		}
	}
	if conf := n.conf(101); strings.Contains(conf, "lock:") {
		n.Errorf("the clone is half done:\n%s", conf)
	}
	n.do(Snapshot, 100, "snapname", "again", "vmstate", "0")
}
