package hold

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// SetsGroups reports whether Order.Groups is supported on this processor.
const SetsGroups = true

const (
	redZone       = 128 // bytes below the stack pointer that a program may still be using
	syscallLength = 2   // bytes of the instruction that makes a system call
)

// setGroups gives a container's first process its supplementary groups, before liblxc switches it
// to its user and runs the entrypoint. liblxc ignores lxc.init.groups if there is an ID map, and
// only the process itself can call setgroups(2), so this traces it and makes that call in its name.
// The calling goroutine must be locked to its thread.
func setGroups(ctx context.Context, pid int, groups []uint32) (err error) {
	if err := unix.PtraceSeize(pid); err != nil {
		return fmt.Errorf("ptrace: %w", err)
	}
	// Detaching needs a stopped process. Otherwise the end of this thread does it.
	defer func() { err = errors.Join(err, unix.PtraceDetach(pid)) }()
	if err := unix.PtraceInterrupt(pid); err != nil {
		return err
	}
	if err := awaitStop(ctx, pid, unix.SIGTRAP); err != nil {
		return err
	}
	if err := unix.PtraceSetOptions(pid, unix.PTRACE_O_TRACESYSGOOD); err != nil {
		return err
	}
	// The process is waiting for liblxc's parent in a system call, or is about to.
	if err := nextSyscallStop(ctx, pid); err != nil {
		return err
	}
	var saved unix.PtraceRegs
	if err := unix.PtraceGetRegs(pid, &saved); err != nil {
		return err
	}
	var list []byte
	for _, gid := range groups {
		list = binary.NativeEndian.AppendUint32(list, gid)
	}
	address := (saved.Rsp - redZone - uint64(len(list))) &^ 15
	if _, err := unix.PtracePokeData(pid, uintptr(address), list); err != nil {
		return err
	}
	call := saved
	call.Orig_rax, call.Rdi, call.Rsi = unix.SYS_SETGROUPS, uint64(len(groups)), address
	if err := unix.PtraceSetRegs(pid, &call); err != nil {
		return err
	}
	if err := nextSyscallStop(ctx, pid); err != nil {
		return err
	}
	if err := unix.PtraceGetRegs(pid, &call); err != nil {
		return err
	}
	saved.Rax, saved.Rip = saved.Orig_rax, saved.Rip-syscallLength // the replaced call is made again
	if err := unix.PtraceSetRegs(pid, &saved); err != nil {
		return err
	}
	switch errno := syscall.Errno(-call.Rax); errno {
	case 0:
		return nil
	case unix.EINVAL:
		return fmt.Errorf("not all of the groups %v are in the container's ID map", groups)
	default:
		return fmt.Errorf("setgroups: %w", errno)
	}
}

// nextSyscallStop lets a traced process run until it enters or leaves a system call.
func nextSyscallStop(ctx context.Context, pid int) error {
	if err := unix.PtraceSyscall(pid, 0); err != nil {
		return err
	}
	return awaitStop(ctx, pid, unix.SIGTRAP|0x80)
}

// awaitStop waits until a traced process has stopped with the expected signal.
func awaitStop(ctx context.Context, pid int, want syscall.Signal) error {
	poll := time.NewTicker(startPoll)
	defer poll.Stop()
	for {
		var status unix.WaitStatus
		switch changed, err := unix.Wait4(pid, &status, unix.WALL|unix.WNOHANG, nil); {
		case err != nil:
			return err
		case changed != 0 && status.StopSignal() == want:
			return nil
		case changed != 0:
			return fmt.Errorf("the container's first process was interrupted (wait status %#x)", uint32(status))
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
