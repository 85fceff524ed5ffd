package migrate

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"etcpve/agents/guest/conf"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/task"
	"etcpve/agents/qemu"
	"etcpve/agents/qemu/live/record"
	"etcpve/agents/qemu/node"
	"etcpve/agents/qemu/prepare/storages"
	"etcpve/agents/qemu/prepare/tpm"
	"etcpve/agents/qemu/verbs"
	"etcpve/agents/storage"
	"etcpve/agents/storage/storagetest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/layout/statefile"
	"etcpve/fixtures/await"
	"etcpve/fixtures/mounted"
	"etcpve/plugins/storage/datastore"
	"etcpve/plugins/storage/dir"
)

// A cluster is two nodes, each with a pmxcfs and with agents in a process of their own. Its VMs are real
// and run under TCG. The test and n1 see the local storages of n1. The agents of n2 have a mount
// namespace in which the same paths lead to the storages of n2.
type cluster struct {
	*testing.T
	dir, run string // run is short, because it is part of socket addresses
	daemons  []*mounted.Daemon
	agents   [3]*exec.Cmd
}

// agentEnv makes this program the agents of a node instead of its tests: in a
// process of their own they can be killed.
const agentEnv = "MIGRATE_TEST_AGENTS"

// onlyTasksEnv makes a node run without the agent of VMs.
const onlyTasksEnv = "MIGRATE_TEST_ONLY_TASKS"

// anyMultifdEnv makes a node use several connections with any version of QEMU. Its agents must not be killed.
const anyMultifdEnv = "MIGRATE_TEST_ANY_MULTIFD"

// ownStoragesEnv names a directory that the node mounts on the path of the local storages.
const ownStoragesEnv = "MIGRATE_TEST_OWN_STORAGES"

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == tpm.RelayFlag {
		os.Exit(tpm.RunRelay(os.Args[2]))
	}
	if where := os.Getenv(agentEnv); where != "" {
		part := strings.Split(where, ":")
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
		err := serveNode(ctx, placeOf(pvefs.At(part[0]), part[1], part[2]))
		stop()
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

func placeOf(tree pvefs.Tree, name, run string) node.Node {
	return node.Node{
		Files:  conf.Files{Tree: tree, Node: name, Kind: layout.QEMU, Locks: filepath.Join(run, "lock")},
		RunDir: run, Log: slog.New(slog.NewTextHandler(os.Stderr, nil)),
		Catalog: storage.Catalog{
			Tree: tree, Node: name, Run: host.System{}, Locks: filepath.Join(run, "storage"),
			Plugins: map[string]storage.Plugin{"dir": dir.Plugin{Run: host.System{}}, "lvmthin": storagetest.ThinDevices{Dir: run}, "datastore": datastore.New(tree)},
		},
	}
}

// serveNode is the agents of VMs and of tasks until ctx ends.
func serveNode(ctx context.Context, p node.Node) error {
	if own := os.Getenv(ownStoragesEnv); own != "" {
		if err := syscall.Mount(own, filepath.Join(filepath.Dir(own), "n1"), "", syscall.MS_BIND, ""); err != nil {
			return fmt.Errorf("mount the local storages: %w", err)
		}
	}
	o := qemu.Options{Tree: p.Tree, Node: p.Node, RunDir: p.RunDir, Locks: p.Locks, NoKVM: true, BootID: "boot-1", Free: p.Catalog, Volumes: storages.Resolver{Catalog: p.Catalog}, Log: p.Log}
	agent, err := qemu.New(o)
	if err != nil {
		return err
	}
	arrivals, err := qemu.New(o)
	if err != nil {
		return err
	}
	moves := Verbs(p, arrivals)
	if os.Getenv(anyMultifdEnv) != "" {
		moves.Guests = vms{Receiver: arrivals, at: p}
	}
	all := task.Options{Tree: p.Tree, Node: p.Node, LogDir: filepath.Join(p.RunDir, "tasks"), Log: p.Log,
		Handlers: map[string]task.Handler{}, Repairs: map[string]task.Handler{}}
	for _, v := range []interface {
		Handlers() map[string]task.Handler
		Repairs() map[string]task.Handler
	}{verbs.Verbs{Node: p}, moves, backupsOf(p)} {
		for name, h := range v.Handlers() {
			all.Handlers[name] = p.Catalog.Using(h)
		}
		for name, h := range v.Repairs() {
			all.Repairs[name] = h
		}
	}
	tasks, err := task.New(all)
	if err != nil {
		return err
	}
	if os.Getenv(onlyTasksEnv) != "" {
		return tasks.Run(ctx)
	}
	done := make(chan error, 2)
	go func() { done <- agent.Run(ctx) }()
	go func() { done <- tasks.Run(ctx) }()
	return errors.Join(<-done, <-done)
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	return newClusterOf(t, 2)
}

// newClusterOf can add a third node, which has no agents.
func newClusterOf(t *testing.T, nodes int) *cluster {
	t.Helper()
	for _, program := range []string{"qemu-system-x86_64", "qemu-img"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	daemons := mounted.Cluster(t, nodes)
	run, err := os.MkdirTemp("", "qg")
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{T: t, dir: t.TempDir(), run: run, daemons: daemons}
	t.Cleanup(c.end)
	for i := range nodes {
		c.must(os.Mkdir(c.storages(i+1), 0o755))
		c.must(os.MkdirAll(filepath.Join(c.tree(1), task.Dir(fmt.Sprint("n", i+1))), 0o755))
	}
	for _, name := range []string{layout.PowerDir, holding.Dir} { // an agent would notice a new one only after a second
		c.must(os.MkdirAll(filepath.Join(c.tree(1), name), 0o755))
	}
	c.write(1, "storage.cfg", fmt.Sprintf("dir: local\n\tpath %[1]s/local\n\tcontent images,iso\n\ndir: other\n\tpath %[1]s/other\n\tcontent images\n\n"+
		"dir: shared\n\tpath %[2]s/shared\n\tcontent images,iso\n\tshared 1\n\ndir: first\n\tpath %[1]s/first\n\tcontent images\n\tnodes n1\n",
		c.storages(1), c.dir))
	for i := 1; i <= 2; i++ {
		c.spawn(i)
	}
	return c
}

func (c *cluster) tree(i int) string { return c.daemons[i-1].Dir }

// storages returns the directory in which the test finds the local storages of a node.
func (c *cluster) storages(i int) string { return filepath.Join(c.dir, fmt.Sprint("n", i)) }

// addStorages appends sections to storage.cfg.
func (c *cluster) addStorages(sections string) {
	c.Helper()
	text, err := os.ReadFile(filepath.Join(c.tree(1), "storage.cfg"))
	c.must(err)
	c.write(1, "storage.cfg", string(text)+"\n"+sections)
}

// path returns the file in which the test finds a volume of a node.
func (c *cluster) path(i int, volume string) string {
	c.Helper()
	path, err := c.place(i).Catalog.Path(volume)
	c.must(err)
	return strings.Replace(path, c.storages(1), c.storages(i), 1)
}

func (c *cluster) place(i int) node.Node {
	return placeOf(pvefs.At(c.tree(i)), fmt.Sprintf("n%d", i), fmt.Sprintf("%s/%d", c.run, i))
}

// spawn starts the agents of a node.
func (c *cluster) spawn(i int, env ...string) {
	c.Helper()
	p := c.place(i)
	agents := exec.Command(os.Args[0], "-test.run=^$")
	agents.Env = append(os.Environ(), agentEnv+"="+p.Tree.Dir()+":"+p.Node+":"+p.RunDir)
	agents.Env = append(agents.Env, env...)
	if i != 1 {
		agents.Env = append(agents.Env, ownStoragesEnv+"="+c.storages(i))
		agents.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	}
	agents.Stderr = prefixed{c.T, p.Node}
	c.must(agents.Start())
	c.agents[i] = agents
}

type prefixed struct {
	t    *testing.T
	node string
}

func (w prefixed) Write(p []byte) (int, error) {
	w.t.Logf("%s: %s", w.node, bytes.TrimSpace(p))
	return len(p), nil
}

// halt ends the agents of a node.
func (c *cluster) halt(i int, signal syscall.Signal) {
	if c.agents[i] != nil {
		_ = c.agents[i].Process.Signal(signal) // it may be gone
		_ = c.agents[i].Wait()
		c.agents[i] = nil
	}
}

func (c *cluster) end() {
	for i := 1; i <= 2; i++ {
		c.halt(i, syscall.SIGTERM)
		records, _ := filepath.Glob(filepath.Join(c.place(i).RunDir, "*.json")) // the pattern is well formed
		for _, name := range records {
			var r record.Record
			if content, err := os.ReadFile(name); err == nil && json.Unmarshal(content, &r) == nil && r.Process.PID > 0 {
				_ = host.Proc.Signal(r.Process, syscall.SIGKILL) // it may be gone
			}
		}
	}
	_ = os.RemoveAll(c.run)
}

func (c *cluster) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *cluster) write(i int, path, text string) {
	c.Helper()
	c.must(statefile.WriteUnsynced(filepath.Join(c.tree(i), path), []byte(text), 0o640))
}

// task has a task done by a node and returns its log.
func (c *cluster) task(i int, kind string, params ...string) (string, error) {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), 3*time.Minute)
	defer cancel()
	var lines strings.Builder
	p := c.place(i)
	err := task.Asking{
		Tree: p.Tree, Node: p.Node, LogDir: filepath.Join(p.RunDir, "tasks"),
		Line: func(line string) { lines.WriteString(line + "\n") },
	}.Do(ctx, requestOf(kind, params))
	return lines.String(), err
}

func requestOf(kind string, params []string) task.Request {
	r := task.Request{Type: kind, ID: "100", Params: map[string]string{}}
	for i := 0; i+1 < len(params); i += 2 {
		r.Params[params[i]] = params[i+1]
	}
	return r
}

// do has a task done that must succeed.
func (c *cluster) do(i int, kind string, params ...string) {
	c.Helper()
	if log, err := c.task(i, kind, params...); err != nil {
		c.Fatalf("n%d: %s %q: %v\n%s", i, kind, params, err, log)
	}
}

// refuse has a migration from n1 fail with an error, and nothing changed by it.
func (c *cluster) refuse(want string, params ...string) {
	c.Helper()
	before := c.conf(1)
	log, err := c.task(1, Migrate, params...)
	if err == nil || !strings.Contains(err.Error(), want) {
		c.Errorf("%q: %v, want %q\n%s", params, err, want, log)
	}
	if after := c.conf(1); after != before {
		c.Errorf("%q: the configuration was\n%s\nand is\n%s", params, before, after)
	}
}

// drop asks for a task and does not wait for it.
func (c *cluster) drop(i int, kind string, params ...string) {
	c.Helper()
	p := c.place(i)
	c.must(p.Tree.Save(filepath.Join(task.Dir(p.Node), "wish"), []byte(requestOf(kind, params).String())))
}

// file returns the newest task of a type on a node, "" while there is none.
func (c *cluster) file(i int, kind string) string {
	found, _ := filepath.Glob(filepath.Join(c.tree(i), fmt.Sprintf("nodes/n%d/tasks/UPID:*:%s:*@pam:", i, kind))) // the pattern is well formed
	if len(found) == 0 {
		return ""
	}
	text, _ := os.ReadFile(found[len(found)-1]) // "" while it is being renamed
	return string(text)
}

// conf returns the configuration that a node has of the VM.
func (c *cluster) conf(i int) string {
	text, _ := os.ReadFile(filepath.Join(c.tree(i), fmt.Sprintf("nodes/n%d/qemu-server/100.conf", i))) // "" if there is none
	return string(text)
}

func (c *cluster) until(what string, ok func() bool) {
	c.Helper()
	state := func() string {
		return fmt.Sprintf("on n1:\n%s\n%s\non n2:\n%s\n%s", c.conf(1), c.file(1, Migrate), c.conf(2), c.file(2, Tunnel))
	}
	await.Poller{Interval: 2 * time.Millisecond, State: state}.True(c, what, ok)
}

// status waits until the VM does something on a node.
func (c *cluster) status(i int, want string) {
	c.Helper()
	c.until(fmt.Sprintf("n%d: %s", i, want), func() bool {
		got, err := c.place(i).Status(c.Context(), 100)
		return err == nil && got == want
	})
}

// volume makes a volume of the VM on n1, filled with a word.
func (c *cluster) volume(id, format, word string) string {
	c.Helper()
	p := c.place(1)
	made, err := p.Catalog.Alloc(c.Context(), id, storage.Request{VMID: 100, Format: format, Bytes: size})
	c.must(err)
	raw := filepath.Join(c.TempDir(), "raw")
	c.must(os.WriteFile(raw, content(word), 0o600))
	path, err := p.Catalog.Path(made.String())
	c.must(err)
	out, err := exec.Command("qemu-img", "convert", "-n", "-f", "raw", "-O", format, raw, path).CombinedOutput()
	if err != nil {
		c.Fatalf("%v: %s", err, out)
	}
	return made.String()
}

const size = 8 << 20

func content(word string) []byte { return bytes.Repeat([]byte(fmt.Sprintf("%-16s", word)), size/16) }

// holds requires that a volume of a node has the content of a word.
func (c *cluster) holds(i int, volume, word string) {
	c.Helper()
	raw := filepath.Join(c.TempDir(), "raw")
	out, err := exec.Command("qemu-img", "convert", "-U", "-O", "raw", c.path(i, volume), raw).CombinedOutput()
	if err != nil {
		c.Fatalf("n%d: %s: %v: %s", i, volume, err, out)
	}
	if got, err := os.ReadFile(raw); err != nil || !bytes.Equal(got, content(word)) {
		c.Errorf("n%d: %s does not hold %q but %.16q (%v)", i, volume, word, got, err)
	}
}

// volumes lists what a node's local storages have of the VM.
func (c *cluster) volumes(i int, ids ...string) (all []string) {
	c.Helper()
	for _, id := range ids {
		files, err := os.ReadDir(filepath.Join(c.storages(i), id, "images/100"))
		c.must(pvefs.IgnoreMissing(err))
		for _, f := range files {
			all = append(all, id+":100/"+f.Name())
		}
	}
	return all
}
