package job

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"os"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
)

// A Hooked driver has guests whose agent runs hookscripts.
type Hooked interface {
	HookOutput() guestkit.HookOutput
}

// WithHookOutput changes the power state of a guest by do, and logs what its hookscript prints
// meanwhile. After a start it waits for post-start, which is killed if the task is stopped.
func (j Job) WithHookOutput(ctx context.Context, do func() error) error {
	driver, runsHooks := j.Guest.(Hooked)
	c, err := j.Load(ctx, j.VMID)
	if err != nil || !runsHooks || !c.Main.Has("hookscript") {
		return do()
	}
	if guestkit.PostStart.IsAwaited(j.Said(j.VMID)) { // it belongs to another task, and may have asked for this one
		return do()
	}
	output := driver.HookOutput()
	output.Take(j.VMID) // of earlier starts and stops
	err = do()
	// The agent holds the lock while it runs a script. A VM's slow post-stop is not waited for.
	isRunning, _ := j.Running(ctx, j.VMID) // do has reported that error
	awaitsPostStart := isRunning && err == nil
	if awaitsPostStart {
		j.LockWait = math.MaxInt64
	}
	if unlock, err := j.Lock(ctx, j.VMID); err == nil {
		unlock()
	}
	for _, line := range output.Take(j.VMID) {
		j.Log.Printf("%s", line)
	}
	if awaitsPostStart && output.EndPostStart(j.VMID) {
		j.Log.Printf("warning: hookscript: post-start: it has not finished, because this task or pveagent was stopped")
		return ctx.Err()
	}
	return err
}

// StartWithHooks starts the guest as a task of the type start does.
func (j Job) StartWithHooks(ctx context.Context) error {
	return j.WithHookOutput(ctx, func() error {
		return j.StartUnlessInterrupted(ctx, func() error { return j.Guest.Start(ctx, j.VMID) })
	})
}

// Hooks runs the hookscripts on a node's storages.
func Hooks(c storage.Catalog, runDir string, log *slog.Logger) guestkit.Hooks {
	return guestkit.Hooks{Run: host.System{}.Run, Log: log, Output: guestkit.HookOutput(runDir), Path: c.ReadableProgram}
}

// RunPreStop runs the hookscript of a guest that a task is about to kill, in place of a post-start
// that has not finished. A failure is only logged.
func RunPreStop(ctx context.Context, c storage.Catalog, runDir string, vmid uint32, script string, say func(format string, args ...any)) {
	guestkit.HookOutput(runDir).EndPostStart(vmid)
	if err := Hooks(c, runDir, slog.New(slog.DiscardHandler)).Ask(ctx, vmid, script, guestkit.PreStop); err != nil {
		say("hookscript: %s", err)
	}
}

// CheckHook refuses a hookscript that cannot be run.
func CheckHook(c storage.Catalog, volume string) error {
	at, err := c.Locate(volume)
	if err == nil && at.Volume.Content != storage.Snippets {
		err = fmt.Errorf("hook script '%s' is not in a storage's snippets directory", volume)
	}
	if err != nil {
		return err
	}
	path, err := c.Path(volume)
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	switch {
	case err != nil || !info.Mode().IsRegular():
		return fmt.Errorf("script '%s' does not exist", volume)
	case info.Mode().Perm()&0o111 == 0:
		return fmt.Errorf("script '%s' is not executable", volume)
	}
	return nil
}
