package verbs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"etcpve/agents/backup"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/task"
	"etcpve/agents/qemu"
	"etcpve/agents/qemu/dump"
	"etcpve/agents/qemu/live/record"
	"etcpve/agents/qemu/node"
	"etcpve/agents/qemu/prepare/storages"
	"etcpve/agents/storage"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/await"
	"etcpve/fixtures/mounted"
	"etcpve/fixtures/system"
)

// A scene is a mounted cluster file system, with the agents
// of VMs and tasks working on it. Its VMs are real and run under TCG.
type scene struct {
	testing.TB
	node.Node
	agents        int // the process that spawn has started
	images, guest string
	end           func()
}

func newNode(t testing.TB) *scene {
	t.Helper()
	for _, program := range []string{"qemu-system-x86_64", "qemu-img"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	tree := pvefs.At(mounted.Dir(t, "n1"))
	// A short path, because it is part of socket addresses.
	run, err := os.MkdirTemp("", "qv")
	if err != nil {
		t.Fatal(err)
	}
	n := &scene{TB: t, images: t.TempDir()}
	n.Node = placeOf(tree, run, slog.New(slog.NewTextHandler(testWriter{t}, &slog.HandlerOptions{Level: slog.LevelInfo})))
	for _, path := range []string{"nodes/n1/qemu-server", "nodes/n1/tasks", "power", "firewall"} {
		n.must(os.MkdirAll(n.Tree.Path(path), 0o755))
	}
	n.must(n.Node.Write(n.Context(), "storage.cfg", fmt.Sprintf("dir: local\n\tpath %s/a\n\tcontent images,iso,snippets,import,backup\n\ndir: other\n\tpath %s/b\n\tcontent images\n", n.images, n.images)))
	t.Cleanup(func() {
		if n.end != nil {
			n.end()
		}
		n.killGuests()
		_ = os.RemoveAll(run)
	})
	n.begin()
	return n
}

type testWriter struct{ t testing.TB }

func (w testWriter) Write(p []byte) (int, error) {
	if _, benchmark := w.t.(*testing.B); !benchmark { // which prints all that is logged
		w.t.Log(strings.TrimSpace(string(p)))
	}
	return len(p), nil
}

// runAgents is both agents until ctx ends.
func runAgents(ctx context.Context, p node.Node) error {
	vms, err := qemu.New(qemu.Options{
		Tree: p.Tree, Node: p.Node, RunDir: p.RunDir, Locks: p.Locks, NoKVM: true, BootID: "boot-1", Bitmaps: p.Bitmaps, Free: p.Catalog, Volumes: storages.Resolver{Catalog: p.Catalog}, Log: p.Log,
	})
	if err != nil {
		return err
	}
	o := task.Options{Tree: p.Tree, Node: p.Node, LogDir: filepath.Join(p.RunDir, "tasks"), Handlers: Verbs{p}.Handlers(), Repairs: Verbs{p}.Repairs(), Log: p.Log}
	backups := backup.Backups{Tree: p.Tree, Node: p.Node, Catalog: p.Catalog, Lock: filepath.Join(p.RunDir, "vzdump.lock"), Kinds: map[layout.Kind]backup.Kind{layout.QEMU: {
		Job: p.Job, Form: "vma", Write: dump.Write, Store: dump.Store, Repair: dump.Repair,
	}}}
	maps.Copy(o.Handlers, backups.Handlers())
	maps.Copy(o.Repairs, backups.Repairs())
	for name, h := range o.Handlers {
		o.Handlers[name] = p.Catalog.Using(h)
	}
	tasks, err := task.New(o)
	if err != nil {
		return err
	}
	done := make(chan error, 2)
	go func() { done <- vms.Run(ctx) }()
	go func() { done <- tasks.Run(ctx) }()
	return errors.Join(<-done, <-done)
}

// begin starts the agents.
func (n *scene) begin() {
	n.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- runAgents(ctx, n.Node) }()
	n.end = func() {
		cancel()
		if err := <-done; err != nil {
			n.Error(err)
		}
		n.end = nil
	}
}

func (n *scene) killGuests() {
	records, _ := filepath.Glob(filepath.Join(n.RunDir, "*.json"))
	for _, name := range records {
		var r record.Record
		if content, err := os.ReadFile(name); err == nil && json.Unmarshal(content, &r) == nil && r.Process.PID > 0 {
			_ = host.Proc.Signal(r.Process, syscall.SIGKILL) // it may be gone
		}
	}
}

func (n *scene) must(err error) {
	n.Helper()
	if err != nil {
		n.Fatal(err)
	}
}

// task has a task done and returns its log.
func (n *scene) task(kind string, vmid uint32, params ...string) (log string, err error) {
	n.Helper()
	r := task.Request{Type: kind, ID: fmt.Sprint(vmid), Params: map[string]string{}}
	for i := 0; i+1 < len(params); i += 2 {
		r.Params[params[i]] = params[i+1]
	}
	ctx, cancel := context.WithTimeout(n.Context(), 10*time.Minute)
	defer cancel()
	var lines strings.Builder
	err = task.Asking{
		Tree: n.Tree, Node: n.Node.Node, LogDir: filepath.Join(n.RunDir, "tasks"),
		Line: func(line string) { lines.WriteString(line + "\n") },
	}.Do(ctx, r)
	return lines.String(), err
}

// do has a task done that must succeed.
func (n *scene) do(kind string, vmid uint32, params ...string) (log string) {
	n.Helper()
	log, err := n.task(kind, vmid, params...)
	if err != nil {
		n.Fatalf("%s %d %q: %v\n%s", kind, vmid, params, err, log)
	}
	return log
}

// refuse has a task done that must fail with an error.
func (n *scene) refuse(want, kind string, vmid uint32, params ...string) {
	n.Helper()
	if log, err := n.task(kind, vmid, params...); err == nil || err.Error() != want {
		n.Errorf("%s %d %q: %v, want %q\n%s", kind, vmid, params, err, want, log)
	}
}

func (n *scene) conf(vmid uint32) string {
	content, _ := os.ReadFile(n.Tree.Path(n.Path(vmid))) // "" if there is none
	return string(content)
}

// has requires lines in a configuration; one that begins with "!" must not be there.
func (n *scene) has(vmid uint32, lines ...string) {
	n.Helper()
	text := "\n" + n.conf(vmid)
	for _, line := range lines {
		absent := strings.HasPrefix(line, "!")
		if strings.Contains(text, "\n"+strings.TrimPrefix(line, "!")) == absent {
			n.Errorf("configuration of %d, want %q:%s", vmid, line, text)
		}
	}
}

// qcow2 makes a disk and returns its volume ID.
func (n *scene) disk(vmid uint32, format string) string {
	n.Helper()
	id, err := n.Catalog.Alloc(n.Context(), "local", storage.Request{VMID: vmid, Format: format, Bytes: 64 << 20})
	n.must(err)
	return id.String()
}

// image runs qemu-img on a volume.
func (n *scene) image(volume string, args ...string) string {
	n.Helper()
	path, err := n.Catalog.Path(volume)
	n.must(err)
	out, err := exec.Command("qemu-img", append(args, "-U", path)...).CombinedOutput()
	if err != nil {
		n.Fatalf("qemu-img %q: %v: %s", args, err, out)
	}
	return string(out)
}

// linux is the configuration of a guest with a shell on its serial port.
func (n *scene) linux(vmid uint32, more ...string) {
	n.Helper()
	system.Test(n.TB)
	if n.guest == "" {
		for _, program := range []string{"busybox", "cpio", "depmod"} {
			if _, err := exec.LookPath(program); err != nil {
				n.Skip(err)
			}
		}
		n.guest = n.TempDir()
		n.must(exec.Command("../../../contrib/guest/make-initrd", n.guest).Run())
	}
	lines := append([]string{
		fmt.Sprintf(`args: -kernel %s/kernel -initrd %s/initrd.img -append "console=ttyS0 quiet no_timer_check mitigations=off panic=1"`, n.guest, n.guest),
		"memory: 256", "ostype: l26", "serial0: socket", "vga: serial0", "tablet: 0", "scsihw: virtio-scsi-pci",
	}, more...)
	n.must(n.Node.Write(n.Context(), n.Path(vmid), strings.Join(lines, "\n")+"\n"))
}

// shell types a line into a guest's console until the wanted text comes back. It types the line only
// when a shell has answered a probe, and again only when the shell has finished it. A guest that
// boots drops input, and so does QEMU when the connection closes: half a line with an open quote
// would swallow all later ones, while half a probe does no harm. An empty line needs no shell.
// The text must be none that the guest prints by itself, as it does "guest ready".
func (n *scene) shell(vmid uint32, line, want string) {
	n.Helper()
	conn, err := net.Dial("unix", fmt.Sprintf("%s/%d.serial0", n.RunDir, vmid))
	n.must(err)
	defer conn.Close()
	var seen strings.Builder
	deadline := time.Now().Add(10 * time.Minute) // an emulated guest can take minutes to boot on a busy machine
	// shows reads for up to two seconds, until the wanted text or another one has come.
	shows := func(text string) bool {
		n.Helper()
		if time.Now().After(deadline) {
			n.Fatalf("guest %d: %q gave %q, want %q", vmid, line, seen.String(), want)
		}
		n.must(conn.SetReadDeadline(time.Now().Add(2 * time.Second)))
		for buffer := make([]byte, 4096); !strings.Contains(seen.String(), text) && !strings.Contains(seen.String(), want); {
			count, err := conn.Read(buffer)
			if seen.Write(buffer[:count]); errors.Is(err, os.ErrDeadlineExceeded) {
				return false
			}
			n.must(err)
		}
		return true
	}
	send := func(text string) {
		_, err := fmt.Fprintln(conn, text)
		n.must(err)
	}
	probe := `echo shell\-answers` // the backslash keeps the echo of the input from matching
	if line == "" {
		probe = ""
	}
	for send(probe); !shows("shell-answers"); {
		send(probe)
	}
	for !strings.Contains(seen.String(), want) {
		seen.Reset()
		send(line + `; echo line\-finished`)
		for !shows("line-finished") {
		}
		shows(want) // a pause before the next time
	}
}

func (n *scene) status(vmid uint32, want string) {
	n.Helper()
	await.Poller{Interval: 20 * time.Millisecond}.Until(n, fmt.Sprint("the status of VM ", vmid), func() error {
		if got, err := n.Status(n.Context(), vmid); got != want {
			return fmt.Errorf("it is %s, want %s (%v)", got, want, err)
		}
		return nil
	})
}
