package node

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"etcpve/agents/firewall/firewalltest"
	"etcpve/agents/kit/host"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/await"
)

// A lab is a tree with a running agent. It is no mount, which would refuse the invalid files of the tests.
type lab struct {
	*testing.T
	tree  pvefs.Tree
	agent *Agent
	stop  func()
}

func newLab(t *testing.T) *lab {
	l := &lab{T: t, tree: pvefs.At(t.TempDir())}
	for _, dir := range []string{"firewall", "nodes/n1/qemu-server", "nodes/n1/lxc", ".status/firewall", ".status/sdn/firewall", ".status/nodes/n1/qemu-server", ".status/nodes/n1/lxc"} {
		if err := os.MkdirAll(l.tree.Path(dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	l.write("nodes/n1/qemu-server/100.conf", "name: a\nnet0: virtio=BC:24:11:00:00:01,bridge=vmbr0,firewall=1\nnet1: virtio=BC:24:11:00:00:02,bridge=vmbr1\n")
	l.write("nodes/n1/lxc/200.conf", "hostname: b\nnet0: name=eth0,bridge=vmbr0,firewall=1,hwaddr=BC:24:11:00:00:03,ip=10.0.0.2/24,type=veth\n")
	l.agent = New(Options{Tree: l.tree, Node: "n1", Run: t.TempDir(), Log: slog.New(slog.NewTextHandler(os.Stderr, nil))})
	l.start()
	return l
}

func (l *lab) start() {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- l.agent.Run(ctx) }()
	l.stop = func() {
		cancel()
		if err := <-done; err != nil {
			l.Error(err)
		}
	}
}

func (l *lab) write(path, content string) {
	l.Helper()
	if err := l.tree.Save(path, []byte(content)); err != nil {
		l.Fatal(err)
	}
}

// patience is how long a test waits for what is bound to come: the machine may be busy.
const patience = 2 * time.Minute

// until waits for a rule to be there, or not to be, and says how long it took.
func (l *lab) until(there bool, rule string) {
	l.Helper()
	begin := time.Now()
	for time.Since(begin) < patience {
		out, err := exec.Command("iptables-save").Output()
		if err != nil {
			l.Fatal(err)
		}
		if strings.Contains(string(out), rule) == there {
			l.Logf("%v: %q: %v", time.Since(begin).Round(time.Millisecond), rule, there)
			return
		}
	}
	out, _ := exec.Command("iptables-save").Output()
	l.Fatalf("%q there is not %v:\n%s", rule, there, out)
}

func (l *lab) status(path, want string) {
	l.Helper()
	var got []byte
	for begin := time.Now(); time.Since(begin) < patience; time.Sleep(5 * time.Millisecond) {
		if got, _ = os.ReadFile(l.tree.Path(".status", path)); strings.Contains(string(got), want) {
			return
		}
	}
	l.Fatalf("status of %s says no %q:\n%s", path, want, got)
}

const port = "--dport 4242 -j ACCEPT"

func TestEditsReachTheKernel(t *testing.T) {
	if !firewalltest.InNamespace(t) {
		return
	}
	l := newLab(t)
	defer func() { l.stop() }()
	l.write("firewall/cluster.fw", "[OPTIONS]\nenable: 1\n")
	l.until(true, "-A INPUT -j PVEFW-INPUT")
	l.write("firewall/100.fw", "[OPTIONS]\nenable: 1\n[RULES]\nIN ACCEPT -p tcp -dport 4242\n")
	l.until(true, "-A tap100i0-IN -p tcp -m tcp "+port)
	l.status("firewall/100.fw", "state: applied")

	l.write("firewall/100.fw", "[OPTIONS]\nenable: 1\n[RULES]\nIN ACCEPT -p tcp -dport 4343\nIN DROP -source nobody\n")
	l.status("firewall/100.fw", "pending: line 5")
	l.until(false, port)

	l.write("nodes/n1/host.fw", "[OPTIONS]\nnftables: 1\n")
	l.status("nodes/n1/host.fw", "pending: nftables: has no effect")

	// What cannot be read leaves in force what was there.
	l.write("firewall/100.fw", "[OPTIONS]\nenable: perhaps\n")
	l.status("firewall/100.fw", "state: failed")
	l.until(true, "--dport 4343 -j ACCEPT")
	l.write("firewall/cluster.fw", "[OPTIONS]\nenable: never\n")
	l.status("firewall/cluster.fw", "pending: line 2")
	l.until(true, "-A INPUT -j PVEFW-INPUT")

	// The rules outlive the agent, and a new one knows the last good files.
	l.stop()
	l.until(true, "--dport 4343 -j ACCEPT")
	l.agent = New(l.agent.Options)
	l.start()
	l.status("firewall/100.fw", "state: failed")
	l.until(true, "--dport 4343 -j ACCEPT")

	// A NIC that is gone from the file, and not from the guest, is filtered as before.
	ip := func(args ...string) {
		if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	ip("link", "add", "fwbr100i0", "type", "bridge")
	ip("tuntap", "add", "tap100i0", "mode", "tap")
	l.write("nodes/n1/qemu-server/100.conf", "net1: virtio=BC:24:11:00:00:02,bridge=vmbr1,firewall=1\n")
	l.until(true, "-A tap100i1-IN")
	l.until(true, "-A tap100i0-IN -p tcp -m tcp --dport 4343 -j ACCEPT")
	ip("link", "delete", "tap100i0")

	// A guest that goes takes its chains with it.
	if err := os.Remove(l.tree.Path("nodes/n1/qemu-server/100.conf")); err != nil {
		t.Fatal(err)
	}
	l.until(false, "tap100i0")

	if err := l.agent.Switch.Stop(); err != nil {
		t.Fatal(err)
	}
	l.write("firewall/cluster.fw", "[OPTIONS]\nenable: 1\n\n")
	l.until(false, "PVEFW")
	if err := l.agent.Switch.Start(); err != nil {
		t.Fatal(err)
	}
	l.write("firewall/cluster.fw", "[OPTIONS]\nenable: 1\n")
	l.until(true, "PVEFW")
	l.write("firewall/cluster.fw", "[OPTIONS]\nenable: 0\n")
	l.until(false, "PVEFW")
}

// newLabWithUnloadedSet returns a lab whose agent has ended before a rule with an IP set was saved.
func newLabWithUnloadedSet(t *testing.T) *lab {
	l := newLab(t)
	l.stop()
	l.write("firewall/cluster.fw", "[OPTIONS]\nenable: 1\n[IPSET office]\n10.1.0.0/16\n[RULES]\nIN ACCEPT -source +office -p tcp -dport 4242\n")
	return l
}

func TestAPlanThatAToolHasOvertakenIsMadeAgain(t *testing.T) {
	if !firewalltest.InNamespace(t) {
		return
	}
	l := newLabWithUnloadedSet(t)
	texts, err := l.agent.Desired(view.Of(l.tree), key)
	if err != nil {
		t.Fatal(err)
	}
	observed, err := l.agent.Observe(t.Context(), key, texts)
	if err != nil {
		t.Fatal(err)
	}
	plan := l.agent.Plan(texts, observed)
	if err := New(l.agent.Options).Converge(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := l.agent.Apply(t.Context(), key, plan[0]); err != nil {
		t.Fatal(err)
	}
	if _, left, err := l.agent.Pending(t.Context()); err != nil || len(left) > 0 {
		t.Fatalf("the kernel differs from the files by %v: %v", left, err)
	}
}

func TestToolsLoadTheRulesAtTheSameTime(t *testing.T) {
	if !firewalltest.InNamespace(t) {
		return
	}
	l := newLabWithUnloadedSet(t)
	var tools sync.WaitGroup
	for range 3 {
		tools.Go(func() {
			if err := New(l.agent.Options).Converge(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	tools.Wait()
	l.until(true, "--dport 4242")
}

// lackingKernel refuses every command with a rule for the helper pptp, as a kernel without it does.
type lackingKernel struct{}

func (lackingKernel) Run(ctx context.Context, c host.Command) ([]byte, error) {
	c.Stdin = []byte(strings.ReplaceAll(string(c.Stdin), "--helper pptp", "--helper unknown"))
	if at := slices.Index(c.Argv, "pptp"); at >= 0 {
		c.Argv[at] = "unknown"
	}
	return host.System{}.Run(ctx, c)
}

func TestAMissingHelperCostsNoOtherRule(t *testing.T) {
	if !firewalltest.InNamespace(t) {
		return
	}
	l := newLab(t)
	l.stop()
	l.agent.Driver.Runner = lackingKernel{}
	l.agent = New(l.agent.Options)
	l.start()
	defer l.stop()
	l.write("nodes/n1/host.fw", "[OPTIONS]\nprotection_synflood: 1\nnf_conntrack_helpers: ftp,pptp\n")
	l.write("firewall/cluster.fw", "[OPTIONS]\nenable: 1\n")
	l.status("nodes/n1/host.fw", "pending: line 3: nf_conntrack_helpers: the kernel has no helper 'pptp'")
	l.until(true, "--helper ftp")
	l.until(true, "--hashlimit-above")
	l.until(true, "-A PREROUTING -j PVEFW-PREROUTING")
}

func TestTheStatusWarnsOfAClosedAndOfAnOpenNode(t *testing.T) {
	if !firewalltest.InNamespace(t) {
		return
	}
	l := newLab(t)
	defer l.stop()
	l.write("firewall/cluster.fw", "[OPTIONS]\nenable: 1\n")
	l.status("firewall/cluster.fw", "warning: the node's local network is not known")
	if err := l.agent.Switch.Stop(); err != nil {
		t.Fatal(err)
	}
	l.write("firewall/cluster.fw", "[OPTIONS]\nenable: 1\n\n")
	l.status("firewall/cluster.fw", "warning: the firewall is stopped")
}

func TestTheRulesFollowANewAddressBeforeTheResync(t *testing.T) {
	if !firewalltest.InNamespace(t) {
		return
	}
	l := newLab(t)
	defer l.stop()
	l.write("firewall/cluster.fw", "[OPTIONS]\nenable: 1\n")
	l.status("firewall/cluster.fw", "warning: the node's local network is not known")
	sh := func(script string) string {
		out, err := exec.Command("sh", "-ec", script).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
		return string(out)
	}
	sh("ip link add card up type veth peer name switch; ip link set switch up")
	began := time.Now()
	for _, network := range []string{"10.1.0", "10.2.0", "10.3.0"} {
		sh("ip -4 address flush dev card; ip address add " + network + ".2/24 dev card; ip route add default via " + network + ".1")
		await.Contains(t, "the IP sets", func() string { return sh("ipset save") }, network+".0/24")
	}
	if took := time.Since(began); took >= 2*resync {
		t.Errorf("three changes took %s, as long as with a resync for each", took)
	}
}
