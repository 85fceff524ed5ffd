package block

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/wait"
	"etcpve/agents/storage"
)

// Users names the processes that have a device or one of its partitions open, and the mounts
// and mapped devices on top of it. It asks by commands, because the device may be on another machine.
func Users(ctx context.Context, run storage.Runner, device string) (string, error) {
	users, nodes, err := stackedOn(ctx, run, device)
	if err != nil {
		return "", err
	}
	processes, err := openers(ctx, run, nodes, false)
	return strings.Join(append(users, processes...), ", "), err
}

// After a device was written and closed, udev keeps it open for a moment.
const (
	closePause = 500 * time.Millisecond
	closeTries = 10
)

// CheckUnused refuses a device that has Users. With guestRuns, the programs that run guests do not count.
func CheckUnused(ctx context.Context, run storage.Runner, device string, guestRuns bool) error {
	stacked, nodes, err := stackedOn(ctx, run, device)
	if err != nil {
		return err
	}
	if len(stacked) > 0 {
		return fmt.Errorf("%s is in use by %s; release it first, as with 'umount' or 'kpartx -d'", device, strings.Join(stacked, ", "))
	}
	if err := checkNoLoops(ctx, run, nodes); err != nil {
		return err
	}
	return AwaitClosed(ctx, device, func() (string, error) {
		processes, err := openers(ctx, run, nodes, guestRuns)
		return strings.Join(processes, ", "), err
	})
}

// checkNoLoops refuses device nodes of which one backs a loop device. lsblk does not show that as stacked.
func checkNoLoops(ctx context.Context, run storage.Runner, nodes []string) error {
	if len(nodes) == 0 {
		return nil
	}
	out, err := run.Run(ctx, host.Command{Argv: []string{"losetup", "--list", "--raw", "--noheadings", "--output=NAME,BACK-FILE"}})
	for line := range strings.Lines(string(out)) {
		if loop, backing, _ := strings.Cut(strings.TrimSpace(line), " "); slices.Contains(nodes, backing) {
			return fmt.Errorf("%s is in use by the loop device %s; release it first with 'losetup -d %[2]s'", backing, loop)
		}
	}
	return err
}

// AwaitClosed refuses a device for which users names somebody for several seconds.
func AwaitClosed(ctx context.Context, device string, users func() (string, error)) error {
	for try := 1; ; try++ {
		names, err := users()
		switch {
		case err != nil:
			return err
		case names == "":
			return nil
		case try == closeTries:
			return fmt.Errorf("%s is in use by %s; release it first", device, names)
		}
		if err := wait.Sleep(ctx, closePause); err != nil {
			return err
		}
	}
}

// lsblkNotFound is the exit status of lsblk for a device that does not exist.
const lsblkNotFound = 32

// stackedOn names the mounts and mapped devices on top of a device. Nodes are the device and all that are on it.
func stackedOn(ctx context.Context, run storage.Runner, device string) (users, nodes []string, _ error) {
	out, err := run.Run(ctx, host.Command{Argv: []string{"lsblk", "--raw", "--noheadings", "--paths", "--output=KNAME,NAME,TYPE,MOUNTPOINT", device}})
	if exit, ok := errors.AsType[*host.ExitError](err); ok && exit.Code == lsblkNotFound {
		return nil, nil, nil
	}
	for line := range strings.Lines(string(out)) {
		f := strings.Fields(line)
		if len(f) < 3 {
			continue
		}
		isKernelPartition := f[2] == "part" && !strings.HasPrefix(f[0], "/dev/dm-") // those of kpartx are mapped devices
		switch {
		case len(f) > 3:
			users = append(users, "the mount "+f[3])
		case nodes != nil && !isKernelPartition:
			users = append(users, "the "+f[2]+" device "+f[1])
		}
		nodes = append(nodes, f[0])
	}
	return users, nodes, err
}

// openers names the processes that have one of some device nodes open.
func openers(ctx context.Context, run storage.Runner, nodes []string, exceptGuests bool) (processes []string, _ error) {
	if len(nodes) == 0 {
		return nil, nil
	}
	find := []string{"find", "/proc", "-maxdepth", "3", "-path", "/proc/[0-9]*/fd/*", "(", "-lname", nodes[0]}
	for _, node := range nodes[1:] {
		find = append(find, "-o", "-lname", node)
	}
	descriptors, err := run.Run(ctx, host.Command{Argv: append(find, ")")})
	if _, hasRun := errors.AsType[*host.ExitError](err); hasRun { // it fails for each process that ends meanwhile
		err = nil
	}
	seen := map[string]bool{}
	for path := range strings.FieldsSeq(string(descriptors)) {
		pid, _, _ := strings.Cut(strings.TrimPrefix(path, "/proc/"), "/")
		if seen[pid] {
			continue
		}
		seen[pid] = true
		if exceptGuests && runsGuest(ctx, run, pid) {
			continue
		}
		name, _ := run.Run(ctx, host.Command{Argv: []string{"cat", "/proc/" + pid + "/comm"}}) // it may have ended
		processes = append(processes, fmt.Sprintf("process %s (%s)", pid, strings.TrimSpace(string(name))))
	}
	return processes, err
}

// guestPrograms begin the names of the programs that have the volumes of a running guest open.
var guestPrograms = []string{"qemu-system-", "kvm", "swtpm", "pveagent", "pvecontainer"}

// runsGuest reports whether a process is one of those programs. It may be another guest's, which shows once this one has stopped.
func runsGuest(ctx context.Context, run storage.Runner, pid string) bool {
	program, _ := run.Run(ctx, host.Command{Argv: []string{"readlink", "/proc/" + pid + "/exe"}}) // it may have ended
	return slices.ContainsFunc(guestPrograms, func(name string) bool { return strings.HasPrefix(filepath.Base(string(program)), name) })
}
