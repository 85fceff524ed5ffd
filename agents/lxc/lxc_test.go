package lxc

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"etcpve/agents/guest/power"
	"etcpve/agents/kit/host"
	"etcpve/agents/lxc/cgroup"
	"etcpve/agents/lxc/record"
	"etcpve/agents/storage"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/await"
	"etcpve/fixtures/mounted"
	"etcpve/fixtures/programs"
	"etcpve/fixtures/vmids"
	"etcpve/plugins/storage/dir"
)

// A node is a directory laid out like the cluster file system with an agent working on
// it. Its containers are real.
type node struct {
	testing.TB
	tree        pvefs.Tree
	run, images string
	vmid        uint32
	program     string
	log         *lines
	stop        func()
}

// lines keeps a log for who wants to know why a test failed.
type lines struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// built is the program that enters containers, copied once for all tests.
var built = sync.OnceValues(func() (string, error) {
	dir, err := os.MkdirTemp("", "lxc-test")
	if err != nil {
		return "", err
	}
	return filepath.Join(dir, "pvecontainer"), programs.Copy(dir, "pvecontainer")
})

func TestMain(m *testing.M) {
	code := m.Run()
	if program, err := built(); err == nil {
		_ = os.RemoveAll(filepath.Dir(program))
	}
	os.Exit(code)
}

func newNode(t testing.TB) *node {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("containers need root")
	}
	if testing.Short() {
		t.Skip("-short starts no containers")
	}
	if _, err := exec.LookPath("lxc-start"); err != nil {
		t.Skip(err)
	}
	program, err := built()
	if err != nil {
		t.Fatal(err)
	}
	n := &node{TB: t, tree: pvefs.At(mounted.Node(t, "n1")), run: t.TempDir(), images: t.TempDir(), log: &lines{}, program: program}
	n.vmid = vmids.Reserve(t)
	for _, dir := range []string{filepath.Dir(n.images), n.images} {
		n.must(os.Chmod(dir, 0o755)) // a container's root looks up its own files
	}
	n.write("storage.cfg", "dir: local\n\tpath "+n.images+"\n\tcontent images,rootdir\n")
	n.begin()
	t.Cleanup(n.end)
	return n
}

func (n *node) must(err error) {
	n.Helper()
	if err != nil {
		n.Fatal(err)
	}
}

func (n *node) write(path, text string) {
	n.Helper()
	n.must(n.tree.Save(path, []byte(text)))
}

func (n *node) new() *Agent {
	a, err := New(Options{
		Tree: n.tree, Node: "n1", RunDir: filepath.Join(n.run, "run"), Locks: filepath.Join(n.run, "lock"), Path: filepath.Join(n.run, "lxc"), Output: filepath.Join(n.run, "output"), Program: n.program,
		Storages: storage.Catalog{Tree: n.tree, Node: "n1", Run: host.System{}, Plugins: map[string]storage.Plugin{"dir": dir.Plugin{Run: host.System{}}}, Locks: filepath.Join(n.run, "lock")},
		Log:      slog.New(slog.NewTextHandler(n.log, &slog.HandlerOptions{Level: slog.LevelDebug})),
	})
	n.must(err)
	return a
}

// begin runs an agent.
func (n *node) begin() {
	a := n.new()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	n.stop = func() {
		cancel()
		if err := <-ended; err != nil {
			n.Error(err)
		}
	}
}

// end stops whatever runs.
func (n *node) end() {
	n.stop()
	a := n.new()
	vmids, _ := a.records().VMIDs()
	for _, vmid := range vmids {
		if r, _, _ := a.records().Load(vmid); host.Proc.Alive(r.Holder) {
			if err := a.kill(context.Background(), vmid, Action{}); err != nil {
				n.Error(err)
			}
		}
		if err := a.clean(context.Background(), vmid); err != nil {
			n.Error(err)
		}
	}
	if n.Failed() {
		n.Log(n.log)
		logs, _ := filepath.Glob(filepath.Join(n.run, "run/*.log"))
		for _, log := range logs {
			text, _ := os.ReadFile(log)
			n.Logf("%s:\n%s", log, text)
		}
	}
}

// busybox makes a small system below the images and returns where.
func (n *node) busybox(name string, shifted bool) string {
	n.Helper()
	root := filepath.Join(n.images, name)
	script := `cd "$0"; mkdir -p bin dev etc mnt proc root run sbin sys tmp var
cp "$(command -v busybox)" bin/busybox
for tool in sh cat ls id ip mount umount ping sleep grep ps df hostname touch mkdir reboot poweroff kill stat; do ln -sf busybox bin/$tool; done
ln -sf ../bin/busybox sbin/init
echo 'root:x:0:0:root:/root:/bin/sh' >etc/passwd
printf '%s\n' '::sysinit:/bin/touch /run/booted' '::shutdown:/bin/touch /etc/down' >etc/inittab
if [ "$1" = true ]; then chown -hR 100000:100000 .; fi`
	n.must(os.MkdirAll(root, 0o755))
	if out, err := exec.Command("sh", "-ec", script, root, strconv.FormatBool(shifted)).CombinedOutput(); err != nil {
		n.Skipf("no root for a container: %v: %s", err, out)
	}
	return root
}

// bridge makes a bridge without an uplink.
func (n *node) bridge() string {
	bridge := fmt.Sprintf("br%d", n.vmid)
	if out, err := exec.Command("ip", "link", "add", bridge, "type", "bridge").CombinedOutput(); err != nil {
		n.Skipf("no bridge: %v: %s", err, out)
	}
	n.Cleanup(func() { _ = exec.Command("ip", "link", "del", bridge).Run() })
	return bridge
}

func (n *node) conf(text string) { n.write(fmt.Sprintf("nodes/n1/lxc/%d.conf", n.vmid), text) }

func (n *node) power(s power.State) {
	n.Helper()
	n.must(power.Write(n.tree, n.vmid, s))
}

// status is what the agent says of the container.
func (n *node) status() string {
	text, err := os.ReadFile(n.tree.Path(fmt.Sprintf(".status/nodes/n1/lxc/%d.conf", n.vmid)))
	if err != nil {
		return ""
	}
	return string(text)
}

// await waits until the agent says something.
func (n *node) await(what string) string {
	n.Helper()
	var status string
	await.Contains(n, "the status", func() string { status = n.status(); return status }, what)
	return status
}

func (n *node) record() record.Record {
	n.Helper()
	r, _, err := record.Dir(filepath.Join(n.run, "run")).Load(n.vmid)
	n.must(err)
	return r
}

// in runs a program in the container.
func (n *node) in(argv ...string) string {
	n.Helper()
	args := append([]string{"--lxcpath", filepath.Join(n.run, "lxc"), "--name", fmt.Sprint(n.vmid), "--clear-env", "--"}, argv...)
	out, err := exec.Command("lxc-attach", args...).CombinedOutput()
	if err != nil {
		n.Fatalf("%s: %v: %s", argv, err, out)
	}
	return strings.TrimSpace(string(out))
}

// awaitBoot waits until init has begun its work: before that, the kernel drops the signals for it.
// It removes the sign of that for the next boot.
func (n *node) awaitBoot() {
	n.Helper()
	n.until("init has started", func() bool { return n.in("ls", "/run") == "booted" })
	n.in("busybox", "rm", "/run/booted")
}

// halt runs reboot or poweroff in the container. Init then sends SIGTERM to all processes, which
// may reach the command before it has exited.
func (n *node) halt(command string) {
	n.Helper()
	n.awaitBoot()
	n.in("sh", "-c", "trap '' TERM; exec "+command)
}

func TestLifeOfAContainer(t *testing.T) {
	n := newNode(t)
	root := n.busybox("box", true)
	n.conf("arch: amd64\nhostname: box\nmemory: 64\nostype: unmanaged\nrootfs: " + root + "\nunprivileged: 1\n")
	n.power(power.Running)
	n.await("guest: running")
	if got := n.in("hostname"); got != "box" {
		t.Errorf("its name is %q", got)
	}
	if got := n.in("cat", "/proc/self/uid_map"); strings.Join(strings.Fields(got), " ") != "0 100000 65536" {
		t.Errorf("users: %q", got)
	}
	first := n.record()

	n.stop() // an agent ends, the next one finds the container
	n.begin()
	n.power(power.Paused)
	n.await("guest: paused")
	n.power(power.Running)
	n.await("guest: running")
	if now := n.record(); now.Holder != first.Holder {
		t.Errorf("%v is %v now", first.Holder, now.Holder)
	}

	n.power(power.Stopped)
	n.await("guest: stopped")
	if _, err := os.Stat(filepath.Join(root, "etc/down")); err != nil {
		t.Errorf("it was not shut down: %v", err)
	}
}

// TestEndsOfAContainer has one that boots again, one that loses what holds it, and one
// that switches itself off.
func TestEndsOfAContainer(t *testing.T) {
	n := newNode(t)
	conf := "ostype: unmanaged\nrootfs: " + n.busybox("box", true) + "\nunprivileged: 1\n"
	n.conf(conf + "memory: 64\n")
	n.power(power.Running)
	n.await("guest: running")
	first := n.record()
	changed := func() bool { return n.record().Begun && n.record().Holder != first.Holder }

	n.conf(conf + "memory: 64\ntty: 1\n")
	n.await("pending: tty: waits for a restart")
	n.halt("reboot")
	n.until("it boots again", changed)
	if status := n.await("state: applied"); !strings.Contains(status, "guest: running") {
		t.Error(status)
	}

	first = n.record()
	n.awaitBoot()
	n.must(host.Proc.Signal(first.Holder, syscall.SIGKILL))
	n.await("guest: crashed")
	n.power(power.Running)
	n.until("it starts after a crash", changed)
	n.await("guest: running")

	n.halt("poweroff")
	n.await("guest: stopped")
	if text, err := os.ReadFile(n.tree.Path(layout.PowerPath(n.vmid))); err != nil || string(text) != "stopped\n" {
		t.Errorf("power: %q, %v", text, err)
	}
}

// until waits for something that no status says.
func (n *node) until(what string, is func() bool) {
	n.Helper()
	await.Poller{State: n.status}.True(n, what, is)
}

// TestWhyAContainerCannotStart has the reasons that an operator is told.
func TestWhyAContainerCannotStart(t *testing.T) {
	n := newNode(t)
	root := n.busybox("box", true)
	n.must(os.Mkdir(filepath.Join(n.images, "empty"), 0o755))
	foreign := filepath.Join(n.images, "foreign")
	n.must(os.MkdirAll(filepath.Join(foreign, "sbin"), 0o755))
	header := make([]byte, 64) // of a program for a processor that no node has
	copy(header, "\x7fELF\x02\x01\x01")
	header[16], header[18], header[20], header[52], header[54] = 2, 22, 1, 64, 56
	n.must(os.WriteFile(filepath.Join(foreign, "sbin/init"), header, 0o755))
	for _, c := range []struct{ conf, want string }{
		{"rootfs: " + root + "\nnet0: name=eth0,bridge=nobridge,hwaddr=BC:24:11:00:00:01\n", "nodes/n1/lxc/%d.conf:3: net0: bridge 'nobridge' does not exist"},
		{"rootfs: " + filepath.Join(n.images, "empty") + "\n", "rootfs: /sbin/init is missing: the volume is empty or does not contain an operating system"},
		{"rootfs: " + root + "\nmp0: " + n.dir("data") + ",mp=/data\nlxc.init.cmd: /data/init -v\n", "rootfs: /data/init is missing"},
		{"rootfs: " + foreign + "\n", "rootfs: /sbin/init is built for another CPU architecture (S390)"},
		{"rootfs: " + filepath.Join(n.images, "gone") + "\n", "nodes/n1/lxc/%d.conf:2: rootfs: " + filepath.Join(n.images, "gone") + " does not exist"},
		{"rootfs: " + root + "\nmp0: " + n.images + ",mp=/bin/busybox/x\n", "mp0: '/bin/busybox' is not a directory in the container, or is a symbolic link"},
		{"rootfs: " + root + "\nlxc.hook.pre-start: /bin/false\n", "Script exited with status 1"},
		{"rootfs: " + root + "\nlxc.idmap: u 0 200000 65536\nlxc.idmap: g 0 200000 65536\n", "its files belong to UID 100000 of the node, but the container's root is UID 200000"},
		{"rootfs: " + root + "\nlxc.idmap: u 0 100000 65536\nlxc.idmap: g 0 200000 65536\n", "its files belong to GID 100000 of the node, but the container's root is GID 200000"},
		{"rootfs: " + root + "\nlxc.idmap: u 0 90000 65536\nlxc.idmap: g 0 90000 65536\n", "its files belong to UID 100000 of the node, but the container's root is UID 90000"},
	} {
		n.conf("unprivileged: 1\n" + c.conf)
		n.power(power.Running)
		want := c.want
		if strings.Contains(want, "%d") {
			want = fmt.Sprintf(want, n.vmid)
		}
		n.await(want)
	}
	n.await("state: failed")
	root = n.busybox("other", true)               // the agent keeps trying to start the first one
	n.must(os.Chown(root, 200000, 200000))        // one directory is no reason to refuse
	n.must(os.Chown(root+"/etc", 101000, 101000)) // nor is a user of the container
	n.conf("unprivileged: 1\nrootfs: " + root + "\n")
	n.await("guest: running")
	n.await("warning: rootfs: its top directory belongs to UID 200000 of the node, but the container's root is UID 100000")
}

// TestAFileChangesARunningContainer edits the configuration of one that runs. Its root is a
// file system in a file.
func TestAFileChangesARunningContainer(t *testing.T) {
	n := newNode(t)
	image := filepath.Join(n.images, "root.raw")
	root := n.busybox("box", true)
	if out, err := exec.Command("mkfs.ext4", "-q", "-d", root, "-E", "root_owner=100000:100000", image, "32M").CombinedOutput(); err != nil {
		t.Skipf("no file system: %v: %s", err, out)
	}
	bridge := n.bridge()
	conf := "ostype: unmanaged\nrootfs: " + image + "\nunprivileged: 1\n"
	card := "net0: name=eth0,bridge=" + bridge + ",hwaddr=BC:24:11:00:00:01,ip=10.9.0.1/24,host-managed=1\n"
	data := filepath.Join(n.images, "data")
	n.must(os.Mkdir(data, 0o755))
	n.must(os.WriteFile(filepath.Join(data, "hello"), []byte("world"), 0o644))

	n.conf(conf + "memory: 64\nhostname: old\n" + card)
	n.power(power.Running)
	n.await("guest: running")
	if got := n.in("ip", "addr", "show", "eth0"); !strings.Contains(got, "bc:24:11:00:00:01") || !strings.Contains(got, "10.9.0.1/24") {
		t.Errorf("eth0: %s", got)
	}

	n.conf(conf + "memory: 96\nhostname: new\ncpulimit: 0.5\n" + card +
		"net1: name=eth1,bridge=" + bridge + ",hwaddr=BC:24:11:00:00:02,ip=10.9.1.1/24\nnet2: name=eth2,bridge=" + bridge + ",hwaddr=BC:24:11:00:00:03,ip=dhcp\nmp0: " + data + ",mp=/srv/data,ro=1\ndev0: /dev/fuse,gid=5,mode=0600\n")
	n.until("all is in effect", func() bool {
		c := n.record().Config
		return c["hostname"] == "new" && c["memory"] == "96" && c["net1"] != "" && c["mp0"] != "" && c["dev0"] != "" && c["cpulimit"] != ""
	})
	for _, c := range []struct{ command, want string }{
		{"hostname", "new"},
		{"cat /srv/data/hello", "world"},
		{"touch /srv/data/x 2>&1 || true", "touch: /srv/data/x: Read-only file system"},
		{"stat -c '%t:%T %a %u:%g' /dev/fuse", "a:e5 600 0:5"},
		{"ip addr show eth1 | grep -o '10.9.1.1/24'", "10.9.1.1/24"},
		{"cat /sys/class/net/eth1/operstate", "up"},
	} {
		if got := n.in("sh", "-c", c.command); got != c.want {
			t.Errorf("%s: %q, want %q", c.command, got, c.want)
		}
	}
	n.await("warning: net2: was added while the container was running")
	v := cgroup.Here.Versions()
	if limit := cgroup.Here.Read(v, n.vmid, "memory", "memory.limit_in_bytes") + cgroup.Here.Read(v, n.vmid, "memory", "memory.max"); limit != fmt.Sprint(96<<20) {
		t.Errorf("memory: %s", limit)
	}

	n.conf(conf + "memory: 32\nhostname: new\n" + strings.Replace(card, "10.9.0.1", "10.9.0.2", 1))
	n.until("all is taken back", func() bool {
		c := n.record().Config
		return c["memory"] == "32" && c["net1"]+c["net2"] == "" && c["mp0"] == "" && c["dev0"] == "" && strings.Contains(c["net0"], "10.9.0.2")
	})
	if got := n.in("sh", "-c", "ls /srv/data /sys/class/net; ip addr show eth0 | grep -o '10.9.0../24'"); got != "/srv/data:\n\n/sys/class/net:\neth0\nlo\n10.9.0.2/24" {
		t.Errorf("left: %q", got)
	}
}
