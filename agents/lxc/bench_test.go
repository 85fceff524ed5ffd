package lxc

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"etcpve/agents/guest/power"
)

// crowd is how many containers are started of each kind, unless CROWD says so.
const crowd = 200

// BenchmarkCrowd starts many containers, each beside one that plain lxc-start has with the same
// settings, then looks at what they take, and changes one of them.
func BenchmarkCrowd(b *testing.B) {
	n := newNode(b)
	root := n.busybox("box", true)
	count := crowd
	if c, err := strconv.Atoi(os.Getenv("CROWD")); err == nil {
		count = c
	}
	bridge, boot := n.bridge(), n.stopwatch(root)
	hideMapHelpers(b)
	var ours, plain times
	var memory, plainMemory int
	first := n.vmid
	for i := range count {
		n.vmid = first + 8*uint32(i)
		n.conf(fmt.Sprintf("memory: 64\nostype: unmanaged\nrootfs: %s\nunprivileged: 1\nnet0: name=eth0,bridge=%s,hwaddr=BC:24:11:00:%02X:%02X\n", root, bridge, i>>8, i&255))
		n.await("guest: stopped")
		ours = append(ours, boot(func() { n.power(power.Running) }))
		n.await("guest: running")
		plain = append(plain, boot(n.plainly(root, bridge)))
	}
	for i := range count {
		n.vmid = first + 8*uint32(i)
		r := n.record()
		memory += pss(b, r.Holder.PID) + pss(b, r.Init.PID)
		holder := n.plainHolder()
		plainMemory += pss(b, holder) + pss(b, childOf(b, holder))
	}
	before := cpu(b)
	const rest = 60 * time.Second // in which the agent looks at each container once
	time.Sleep(rest)
	b.ReportMetric(float64((cpu(b)-before).Microseconds())/rest.Seconds(), "µs-at-rest/s")
	b.ReportMetric(ours.at(50), "ms/start")
	b.ReportMetric(plain.at(50), "plain-ms/start")
	b.ReportMetric(ours.at(50)/plain.at(50), "start/plain")
	b.ReportMetric(float64(memory)/float64(count), "KiB")
	b.ReportMetric(float64(plainMemory)/float64(count), "plain-KiB")
	changes := n.changes(root)
	b.ReportMetric(changes.at(50), "change-p50-ms")
	b.ReportMetric(changes.at(99), "change-p99-ms")
}

// times are how long things took.
type times []time.Duration

// at is a percentile in milliseconds.
func (t times) at(percent int) float64 {
	slices.Sort(t)
	return float64(t[(len(t)-1)*percent/100].Microseconds()) / 1000
}

// stopwatch returns a function that measures a start until the container's init has run its first
// command, which writes to a pipe in the root.
func (n *node) stopwatch(root string) func(start func()) time.Duration {
	name := filepath.Join(root, "booted")
	n.must(errors.Join(syscall.Mkfifo(name, 0), os.Chmod(name, 0o666), os.WriteFile(filepath.Join(root, "etc/inittab"), []byte("::sysinit:/bin/sh -c 'echo >/booted'\n"), 0o644)))
	pipe, err := os.OpenFile(name, os.O_RDWR, 0)
	n.must(err)
	n.Cleanup(func() { pipe.Close() })
	return func(start func()) time.Duration {
		// The kernel makes the first move between control groups after a pause wait for a grace period.
		// Both kinds get the same pause, which does not keep step with the kernel's ticks.
		time.Sleep(100*time.Millisecond + rand.N(10*time.Millisecond))
		n.must(pipe.SetReadDeadline(time.Now().Add(time.Minute)))
		began := time.Now()
		start()
		_, err := pipe.Read(make([]byte, 1))
		n.must(err)
		return time.Since(began)
	}
}

// hideMapHelpers lets the programs of the calling goroutine map users without /etc/subuid, as holders do.
func hideMapHelpers(b *testing.B) {
	runtime.LockOSThread()
	err := syscall.Unshare(syscall.CLONE_NEWNS)
	if err == nil {
		err = syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_SLAVE, "")
	}
	for _, path := range []string{"/usr/bin/newuidmap", "/usr/bin/newgidmap"} {
		if err == nil && isThere(path) {
			err = syscall.Mount("/dev/null", path, "", syscall.MS_BIND, "")
		}
	}
	if err != nil {
		b.Fatal(err)
	}
}

// plainly returns the start of a container like the node's own, without anything of the agent's.
func (n *node) plainly(root, bridge string) (start func()) {
	n.Helper()
	path := filepath.Join(n.run, "lxc")
	text, err := os.ReadFile(filepath.Join(path, fmt.Sprint(n.vmid), "config"))
	n.must(err)
	var config strings.Builder
	for line := range strings.Lines(string(text)) {
		switch {
		case strings.HasPrefix(line, "lxc.hook."):
		case strings.HasPrefix(line, "lxc.rootfs.path"):
			fmt.Fprintf(&config, "lxc.rootfs.path = dir:%s\n", root)
		case strings.HasPrefix(line, "lxc.net.0.type"):
			fmt.Fprintf(&config, "lxc.net.0.type = veth\nlxc.net.0.link = %s\n", bridge)
		default:
			config.WriteString(strings.ReplaceAll(line, fmt.Sprintf("/%d\n", n.vmid), fmt.Sprintf("/p%d\n", n.vmid)))
		}
	}
	file := filepath.Join(path, fmt.Sprintf("p%d.config", n.vmid))
	n.must(os.WriteFile(file, []byte(config.String()), 0o600))
	name := fmt.Sprintf("p%d", n.vmid)
	n.Cleanup(func() {
		_ = exec.Command("lxc-stop", "--kill", "--lxcpath", path, "--name", name).Run() // with all that it has
	})
	return func() {
		cmd := exec.Command("lxc-start", "--lxcpath", path, "--name", name, "--rcfile", file, "--pidfile", filepath.Join(n.run, name+".pid"))
		if out, err := cmd.CombinedOutput(); err != nil {
			n.Fatalf("lxc-start: %v: %s", err, out)
		}
	}
}

// plainHolder is the process behind such a container.
func (n *node) plainHolder() int {
	n.Helper()
	text, err := os.ReadFile(filepath.Join(n.run, fmt.Sprintf("p%d.pid", n.vmid)))
	n.must(err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	n.must(err)
	return pid
}

func childOf(t testing.TB, pid int) int {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", pid, pid))
	child, err2 := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil || err2 != nil {
		t.Fatalf("process %d: children: %q, %v", pid, text, err)
	}
	return child
}

// pss is a process's share of the memory, in KiB.
func pss(t testing.TB, pid int) int {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", pid))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := bytes.Cut(text, []byte("\nPss:"))
	kib, err := strconv.Atoi(string(bytes.Fields(rest)[0]))
	if err != nil {
		t.Fatal(err)
	}
	return kib
}

// cpu is what this process has taken, in which the agent is.
func cpu(t testing.TB) time.Duration {
	t.Helper()
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		t.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// changes are how long it takes from a save until the container has what was saved.
func (n *node) changes(root string) (all times) {
	n.Helper()
	limit := ""
	for _, name := range []string{"memory/lxc/%d/memory.limit_in_bytes", "lxc/%d/memory.max"} {
		if path := filepath.Join("/sys/fs/cgroup", fmt.Sprintf(name, n.vmid)); isThere(path) {
			limit = path
		}
	}
	for i := range 200 {
		mib := 65 + i
		began := time.Now()
		n.conf(fmt.Sprintf("memory: %d\nostype: unmanaged\nrootfs: %s\nunprivileged: 1\n", mib, root))
		want := strconv.Itoa(mib << 20)
		for {
			if text, err := os.ReadFile(limit); err == nil && strings.TrimSpace(string(text)) == want {
				break
			}
			if time.Since(began) > time.Minute {
				n.Fatalf("memory: %d is not in effect: %s", mib, n.status())
			}
			time.Sleep(100 * time.Microsecond)
		}
		all = append(all, time.Since(began))
	}
	return all
}
