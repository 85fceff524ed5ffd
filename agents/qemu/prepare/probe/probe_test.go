package probe

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"etcpve/agents/kit/host"
)

const boots = `echo "VFS: Cannot open root device"`

// A node is a directory with the files that a prober reads, and stand-ins for QEMU and modprobe.
type node struct {
	t        *testing.T
	root     string
	modprobe func(argv string) error
}

func newNode(t *testing.T, cpuFlags, qemuScript string, files ...string) *node {
	n := &node{t: t, root: t.TempDir()}
	n.write("proc/cpuinfo", "processor\t: 0\nflags\t\t: fpu "+cpuFlags+" sse2\n")
	n.setQEMU(qemuScript)
	for _, name := range files {
		n.write(name, "")
	}
	return n
}

func (n *node) write(name, content string) {
	path := filepath.Join(n.root, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o700)); err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) setQEMU(script string) {
	n.write("qemu", "#!/bin/sh\necho x >> "+n.root+"/starts\n"+script)
}

func (n *node) Run(_ context.Context, c host.Command) ([]byte, error) {
	return nil, n.modprobe(strings.Join(c.Argv, " "))
}

func (n *node) prober(bootID string) *Prober {
	return &Prober{Run: n, Root: n.root, Binary: n.root + "/qemu", Cache: n.root + "/run/boot-test", BootID: bootID, Timeout: time.Minute}
}

func (n *node) wantBootTests(want int) {
	n.t.Helper()
	text, _ := os.ReadFile(n.root + "/starts")
	if got := strings.Count(string(text), "x"); got != want {
		n.t.Errorf("QEMU ran %d times, want %d", got, want)
	}
}

func (n *node) wantKVM(p *Prober) {
	n.t.Helper()
	if a := p.Ask(n.t.Context()); !a.KVM {
		n.t.Errorf("got %+v, want KVM", a)
	}
}

func (n *node) wantNoKVM(p *Prober, reason string) {
	n.t.Helper()
	if a := p.Ask(n.t.Context()); a.KVM || !strings.Contains(a.Reason, reason) || strings.Contains(a.Reason, "\n") {
		n.t.Errorf("got %+v, want one line with the reason %q", a, reason)
	}
}

// The node has no kernel in /boot, and a boot test would hang.
func TestAMissingDriverIsLoadedAndNeedsNoBootTest(t *testing.T) {
	for flag, driver := range map[string]string{"vmx": "kvm_intel", "svm": "kvm_amd"} {
		n := newNode(t, flag, "exec sleep 600")
		n.modprobe = func(argv string) error {
			if want := "modprobe --use-blacklist " + driver; argv != want {
				t.Errorf("ran %q, want %q", argv, want)
			}
			n.write("sys/module/"+driver+"/initstate", "live\n")
			n.write("dev/kvm", "")
			return nil
		}
		n.wantKVM(n.prober("a"))
		n.wantBootTests(0)
	}
}

func TestKVMIsUsedAsSoonAsItAppears(t *testing.T) {
	n := newNode(t, "svm", "exit 1")
	n.write("run/boot-test", "a\ntcg\na Linux guest hangs under KVM on this node\n")
	n.modprobe = func(string) error { return errors.New("modprobe: ERROR:\nOperation not supported") }
	p := n.prober("a")
	n.wantNoKVM(p, "cannot load kvm_amd: modprobe: ERROR: Operation not supported")
	n.write("sys/module/kvm_amd/initstate", "live\n")
	n.write("dev/kvm", "")
	n.wantKVM(p)
}

func TestNodeWithoutHardwareVirtualization(t *testing.T) {
	n := newNode(t, "svm_lock", boots, "boot/vmlinuz")
	n.wantNoKVM(n.prober("a"), "the node has no /dev/kvm: its CPU has no hardware virtualization")
	n.wantBootTests(0)
}

func TestAnUnknownDriverIsTestedOncePerBoot(t *testing.T) {
	n := newNode(t, "", boots, "dev/kvm")
	n.wantNoKVM(n.prober("a"), "no kernel in /boot")
	n.write("boot/vmlinuz-6", "")
	for _, boot := range []string{"a", "a", "b"} {
		n.wantKVM(n.prober(boot))
	}
	n.wantBootTests(2)
}

func TestProcessesOfOneMachineShareABootTest(t *testing.T) {
	n := newNode(t, "", "sleep 0.2; "+boots, "dev/kvm", "boot/vmlinuz")
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() { n.wantKVM(n.prober("a")) })
	}
	all.Wait()
	n.wantBootTests(1)
}

func TestHangingGuestMeansNoKVM(t *testing.T) {
	for _, c := range []struct {
		script, reason string
		timeout        time.Duration
	}{
		{"exec sleep 600", "hangs", 300 * time.Millisecond},
		{"echo could not access KVM >&2; echo kernel module >&2; exit 1", "could not access", time.Minute},
		{"exit 0", "KVM does not work", time.Minute},
	} {
		n := newNode(t, "", c.script, "dev/kvm", "boot/vmlinuz")
		p := n.prober("a")
		p.Timeout = c.timeout
		n.wantNoKVM(p, c.reason)
	}
}

func TestAFailedBootTestIsRepeatedButNoStartWaitsForIt(t *testing.T) {
	n := newNode(t, "", "exit 1", "dev/kvm", "boot/vmlinuz")
	p := n.prober("a")
	n.wantNoKVM(p, "does not work")
	n.setQEMU(boots)
	long := time.Now().Add(-retestInterval)
	if err := os.Chtimes(p.Cache, long, long); err != nil {
		t.Fatal(err)
	}
	n.wantNoKVM(p, "does not work")
	n.wantBootTests(1)

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	p.Watch(ctx)
	n.wantKVM(p)
	n.wantBootTests(2)
}
