package power

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/cfs/format/maintenance"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// TestAGuestThatHAIgnoresStartsWithItsNode: nobody else would start it.
func TestAGuestThatHAIgnoresStartsWithItsNode(t *testing.T) {
	tree := pvefs.At(t.TempDir())
	for path, content := range map[string]string{
		"ha/resources.cfg":              "\ufeffvm: 100\n\tstate ignored\n\nvm: 101\n\tstate stopped\n",
		"nodes/n1/qemu-server/100.conf": "onboot: Yes\n",
		"nodes/n1/qemu-server/101.conf": "onboot: 1\n",
		"datacenter.cfg":                "\ufeffrestore-power: On\r\n",
	} {
		path = tree.Path(path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	b := Boot{Tree: tree, Node: "n1", Kind: layout.QEMU, Kinds: []layout.Kind{layout.QEMU}}
	all, err := b.starters()
	if err != nil || len(all) != 1 || all[0].Config.VMID != 100 || !StartsAtBoot(all[0].Config) {
		t.Errorf("%+v, %v; want guest 100 alone", all, err)
	}
	if !b.restorePower() {
		t.Error("restore-power was not read")
	}
}

func TestBootWaitsForTheDelayOfTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &Boot{Tree: pvefs.At(t.TempDir()), Node: "n1", Began: time.Now()}
		node := b.Tree.Path("nodes/n1")
		err := errors.Join(os.MkdirAll(node, 0o755), os.WriteFile(node+"/config", []byte("startall-onboot-delay: 30\n"), 0o600), b.writePowers(t.Context()))
		if waited := time.Since(b.Began); err != nil || waited != 30*time.Second {
			t.Errorf("waited %s, %v", waited, err)
		}
	})
}

// The rolling update ends the drain while the node still waits for its delay.
func TestADrainedNodeStartsNoGuestThatWasOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, isDrained := range []bool{true, false} {
			b := newBoot(t, map[string]string{"100": "onboot: 1\n"})
			record := maintenance.RecordPath("n1")
			must(t, errors.Join(writeTree(b, "nodes/n1/config", "startall-onboot-delay: 30\n"), writeTree(b, record, string(maintenance.Record{Draining: isDrained}.Encode()))))
			time.AfterFunc(time.Second, func() { must(t, writeTree(b, record, "")) })
			b.Run(t.Context(), func(uint32) error { return nil })
			if got, err := b.Asks(100); (got == Running) == isDrained || err != nil {
				t.Errorf("drained %t: the guest is to be %q, %v", isDrained, got, err)
			}
		}
	})
}

func TestADamagedBootIDStopsNoGuest(t *testing.T) {
	for _, damage := range []string{"", "\x00\x00\x00\x00"} {
		b := newBoot(t, map[string]string{"100": "name: running\n"})
		must(t, errors.Join(Write(b.Tree, 100, Running), os.WriteFile(b.File, []byte(damage), 0o600)))
		b.Began = time.Now().Add(time.Minute)
		b.Run(t.Context(), func(uint32) error { return nil })
		if got, err := b.Asks(100); got != Running || err != nil || !b.bootDone() {
			t.Errorf("after %q: got %q, %v, file rewritten: %t; want running", damage, got, err, b.bootDone())
		}
	}
}

// fakeAgent reports each guest as started or failed some time after its power file was written.
// It returns when each file was written, in seconds.
func fakeAgent(t *testing.T, b *Boot, takes map[uint32]time.Duration, failing uint32) (written func() map[uint32]int) {
	var mu sync.Mutex
	seconds := map[uint32]int{}
	must(t, os.RemoveAll(b.Tree.Path(".status")))
	must(t, os.MkdirAll(b.Tree.Path(".status/nodes/n1/qemu-server"), 0o755))
	for vmid, duration := range takes {
		go func() {
			for state, _ := b.Asks(vmid); state != Running; state, _ = b.Asks(vmid) {
				time.Sleep(startPoll)
			}
			mu.Lock()
			seconds[vmid] = int(time.Since(b.Began).Seconds())
			mu.Unlock()
			time.Sleep(duration)
			status := "state: applied\nguest: running\n"
			if vmid == failing {
				status = "state: failed\nguest: stopped\ntime: " + time.Now().Format(time.RFC3339Nano) + "\n"
			}
			must(t, writeTree(b, fmt.Sprintf(".status/nodes/n1/qemu-server/%d.conf", vmid), status))
		}()
	}
	return func() map[uint32]int {
		time.Sleep(time.Hour)
		mu.Lock()
		defer mu.Unlock()
		return seconds
	}
}

func TestEachOrderWaitsForTheOneBefore(t *testing.T) {
	for _, setting := range []string{"onboot: 1\n", ""} { // without onboot, restore-power starts them
		synctest.Test(t, func(t *testing.T) {
			b := newBoot(t, map[string]string{
				"100": setting + "startup: order=1,up=5\n", "101": setting + "startup: order=2\n", "102": setting + "startup: order=2\n",
				"103": setting + "startup: order=3\n", "104": setting,
			})
			must(t, os.WriteFile(b.File, []byte("before\n"), 0o600))
			takes := map[uint32]time.Duration{100: 15 * time.Second, 101: 10 * time.Second, 102: 3 * time.Second, 103: 30 * time.Minute, 104: 0}
			if setting == "" {
				must(t, writeTree(b, "datacenter.cfg", "restore-power: 1\n"))
				for vmid := range takes {
					must(t, errors.Join(Write(b.Tree, vmid, Running), os.Chtimes(b.Tree.Path(layout.PowerPath(vmid)), time.Time{}, b.Began.Add(-time.Hour))))
				}
			}
			written := fakeAgent(t, b, takes, 101)
			b.Run(t.Context(), func(uint32) error { return nil })
			if got, want := written(), map[uint32]int{100: 0, 101: 20, 102: 20, 103: 30, 104: 120}; !maps.Equal(got, want) {
				t.Errorf("with %q, the guests were started after %v seconds, want %v", setting, got, want)
			}
		})
	}
}

func TestALaterAgentActsOnWhatTheFirstHasWritten(t *testing.T) {
	first := newBoot(t, map[string]string{"100": "onboot: 1\n", "101": "onboot: 1\n"})
	must(t, os.WriteFile(first.File, []byte("before\n"), 0o600))
	first.Began = first.Began.Add(-time.Minute)
	later := &Boot{Tree: first.Tree, Node: "n1", Kind: layout.QEMU, File: first.File, ID: first.ID, Began: time.Now().Add(time.Minute)}
	var got State
	first.AwaitStorage = func(context.Context, uint32) { got, _ = later.Asks(100) }
	if first.Run(t.Context(), func(uint32) error { return nil }); got != Running {
		t.Errorf("before the second guest starts, the first is to be %q; want running", got)
	}
}

func TestANodeThatIsAContainerBootsAfterItsKernel(t *testing.T) {
	if os.Getpid() == 1 {
		must(t, syscall.Mount("proc", "/proc", "proc", 0, ""))
		b := newBoot(t, map[string]string{"100": ""})
		must(t, errors.Join(Write(b.Tree, 100, Running), os.Chtimes(b.Tree.Path(layout.PowerPath(100)), time.Time{}, kernelStart().Add(time.Second))))
		b.Run(t.Context(), func(uint32) error { return nil })
		if got, err := b.Asks(100); got != Stopped {
			t.Errorf("a guest without onboot that ran before the boot is to be %q (%v), want stopped", got, err)
		}
		return
	}
	if os.Geteuid() != 0 {
		t.Skip("namespaces need root")
	}
	node := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	node.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS}
	if out, err := node.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

func TestABootWithTheClockBehindStartsOnlyOnbootGuests(t *testing.T) {
	b := newBoot(t, map[string]string{"100": "", "101": "onboot: 1\n", "102": ""})
	ahead := time.Now().Add(time.Hour)
	for vmid, state := range map[uint32]State{100: Running, 101: Stopped, 102: Stopped} {
		must(t, errors.Join(Write(b.Tree, vmid, state), os.Chtimes(b.Tree.Path(layout.PowerPath(vmid)), time.Time{}, ahead)))
	}
	if got, err := b.Asks(100); got != Unsaid {
		t.Errorf("before the order is through, guest 100 is to be %q (%v), want nothing", got, err)
	}
	b.Run(t.Context(), func(uint32) error { return nil })
	for vmid, want := range map[uint32]State{100: Stopped, 101: Running} {
		if got, err := b.Asks(vmid); got != want {
			t.Errorf("guest %d is to be %q (%v), want %s", vmid, got, err, want)
		}
	}
}
