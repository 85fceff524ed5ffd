// Package probe finds out whether guests can run under KVM on this node.
//
// With Intel's or AMD's driver, KVM is used as soon as /dev/kvm opens, and the driver is loaded if
// udev has not done so yet. That check is repeated for each start, so no wrong answer can last.
// Other drivers get a boot test, because there are machines whose /dev/kvm opens and runs firmware,
// but on which every Linux guest hangs. The package never starts a guest of the operator's.
package probe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/wait"
)

// A Runner runs programs.
type Runner interface {
	Run(ctx context.Context, c host.Command) ([]byte, error)
}

// A Prober checks KVM. It is safe for concurrent use.
type Prober struct {
	Run    Runner // for modprobe
	Root   string // contains dev, proc, sys and boot; default /
	Binary string // QEMU

	Cache   string        // file that keeps the result of the boot test
	BootID  string        // of the node, which that result holds for
	Timeout time.Duration // after which the boot test has failed; default 10 s
}

// New returns a prober that shares the result of its boot test with all others on the machine. The nodes
// of a lab share it too, as they share KVM.
func New(binary, bootID string) *Prober {
	return &Prober{Run: host.System{}, Binary: binary, Cache: "/run/etcpve-kvm/boot-test", BootID: bootID}
}

// An Answer says whether KVM can be used, and if not, why.
type Answer struct {
	KVM    bool
	Reason string
}

// drivers are the kernel modules for hardware virtualization, by the CPU flag that they need.
var drivers = map[string]string{"vmx": "kvm_intel", "svm": "kvm_amd"}

// modprobeTimeout limits the loading of a driver.
const modprobeTimeout = time.Minute

// Ask returns whether a guest that starts now can use KVM.
func (p *Prober) Ask(ctx context.Context) Answer { return p.ask(ctx, false) }

// Watch prepares the answer, so that the first guest does not wait for it, and repeats a failed
// boot test from time to time. It returns when KVM works or ctx ends.
func (p *Prober) Watch(ctx context.Context) {
	for !p.ask(ctx, true).KVM {
		if wait.Sleep(ctx, retestInterval) != nil {
			return
		}
	}
}

func (p *Prober) ask(ctx context.Context, retest bool) Answer {
	err := p.openDevice()
	if errors.Is(err, os.ErrNotExist) {
		if err := p.loadDriver(ctx); err != nil {
			return Answer{Reason: "the node has no /dev/kvm: " + oneLine(err)}
		}
		err = p.openDevice()
	}
	switch {
	case errors.Is(err, os.ErrNotExist):
		return Answer{Reason: "the node has no /dev/kvm"}
	case err != nil:
		return Answer{Reason: err.Error()}
	case p.hasHardwareDriver():
		return Answer{KVM: true}
	}
	return p.bootTestResult(ctx, retest)
}

func (p *Prober) path(name string) string { return filepath.Join(cmp.Or(p.Root, "/"), name) }

func (p *Prober) openDevice() error {
	f, err := os.OpenFile(p.path("dev/kvm"), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return f.Close()
}

// loadDriver loads the driver for the node's CPU, unless the administrator has blacklisted it.
// If udev is loading it at this moment, modprobe waits for that.
func (p *Prober) loadDriver(ctx context.Context) error {
	cpuinfo, err := os.ReadFile(p.path("proc/cpuinfo"))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, modprobeTimeout)
	defer cancel()
	words := strings.Fields(string(cpuinfo))
	for flag, driver := range drivers {
		if !slices.Contains(words, flag) {
			continue
		}
		if _, err := p.Run.Run(ctx, host.Command{Argv: []string{"modprobe", "--use-blacklist", driver}}); err != nil {
			return fmt.Errorf("cannot load %s: %w", driver, err)
		}
		return nil
	}
	return errors.New("its CPU has no hardware virtualization, or the firmware has disabled it")
}

func (p *Prober) hasHardwareDriver() bool {
	for _, driver := range drivers {
		if _, err := os.Stat(p.path("sys/module/" + driver)); err == nil {
			return true
		}
	}
	return false
}

// oneLine returns an error's text for a line of a status.
func oneLine(err error) string { return strings.Join(strings.Fields(err.Error()), " ") }
