package task

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"syscall"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/upid"
	"etcpve/cfs/layout/treefile"
)

// Workers describe the processes in which long tasks run. Such a task goes on while the agent is
// restarted, and its crash ends nothing else. With the zero Workers, all tasks run in the agent.
type Workers struct {
	Argv        []string // calls Work with the UPID on its standard input
	Dir         string   // has a file for each worker, with its PID and start time
	IsLong      func(Request) bool
	MemoryLimit uint64 // bytes

	// NodeGoesDown reports whether the agent is stopped for a shutdown or a reboot.
	NodeGoesDown func(context.Context) bool
}

// workerStopTimeout is how long workers may clean up when the node goes down.
const workerStopTimeout = time.Minute

// find returns the running process of a task.
func (w Workers) find(name string) (p host.Process, isAlive bool) {
	if w.Dir == "" {
		return p, false
	}
	text, _ := os.ReadFile(filepath.Join(w.Dir, name)) // most tasks have none
	_, err := fmt.Sscan(string(text), &p.PID, &p.Start)
	return p, err == nil && host.Proc.Alive(p)
}

// forget removes the file of a worker that has ended.
func (w Workers) forget(name string) {
	if w.Dir != "" {
		_ = os.Remove(filepath.Join(w.Dir, name)) // one that stays names no running process
	}
}

// delegate runs a task in a worker, and waits for that or for the end of ctx. If the worker ends
// without having recorded a result, the next plan repairs the task.
func (a *Agent) delegate(ctx context.Context, f File) error {
	a.mu.Lock()
	a.seen[f.Name], a.delegated[f.Name] = true, true
	a.mu.Unlock()
	worker, err := host.StartWorker(append(slices.Clone(a.Workers.Argv), f.Request.Type), f.Name, a.Workers.MemoryLimit)
	if err != nil {
		return a.end(f, "cannot start the task's process: "+err.Error())
	}
	exited := make(chan error, 1)
	go func() { exited <- worker.Wait() }() // it may outlast the agent
	select {
	case err = <-exited:
	case <-ctx.Done():
	}
	if err == nil {
		return nil
	}
	a.Log.Warn("the process of a task has failed", "upid", f.Name, "err", err)
	if now, _ := Named(a.Tree, a.Node, f.Name); now.IsUnfinished() {
		a.logLine(f.UPID, "the task's process has ended: "+err.Error())
	}
	return nil
}

// logLine adds an error to the log of a task, if that can be written.
func (a *Agent) logLine(id upid.UPID, text string) {
	if log, err := openLog(a.LogDir, id); err == nil {
		log.Errorf("%s", text)
		log.file.Close()
	}
}

// Work runs the task called name in this process, which has to exit when it returns.
func (a *Agent) Work(ctx context.Context, name string) error {
	id, err := upid.Parse(name)
	if err == nil {
		err = os.MkdirAll(a.Workers.Dir, 0o755)
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(a.Workers.Dir, name), []byte(a.self.String()+"\n"), 0o600)
	}
	if err != nil {
		return err
	}
	// Another agent looks for the claimant first and then for the file. So if the claimant is still
	// alive now, no agent has taken the task for interrupted, or will.
	if !host.Proc.Alive(claimant(id)) {
		return errors.New("the agent has ended before the task began")
	}
	f, err := Asking{Tree: a.Tree, Node: a.Node}.look(ctx, "", name)
	if err != nil {
		return err
	}
	if log, err := openLog(a.LogDir, id); err == nil {
		_ = debug.SetCrashOutput(log.file, debug.CrashOptions{}) // else the stack is only in the node's log
		log.file.Close()
	}
	treefile.OutlastRestarts(ctx, a.Tree)
	done := make(chan error, 1)
	go func() { done <- a.runAndRecord(ctx, f) }()
	for poll := time.Tick(stopPoll); ; {
		if used, err := host.Proc.Usage(a.self); err == nil && used.RSS > a.Workers.MemoryLimit {
			err := fmt.Errorf("the task has exceeded its memory limit of %d MiB", a.Workers.MemoryLimit>>20)
			a.logLine(id, err.Error())
			return err
		}
		select {
		case err := <-done:
			return err
		case <-poll:
		}
	}
}

// runAndRecord runs a task, and keeps trying to record its result while the tree is away or its cleanup fails.
func (a *Agent) runAndRecord(ctx context.Context, f File) error {
	err := a.begin(ctx, f)
	delays := wait.Doubling(askPoll, 10*time.Second)
	for deadline := time.Now().Add(keepEnded); err != nil && time.Now().Before(deadline); {
		if delays.Sleep(ctx) != nil || a.isFinished(f.Name) {
			break
		}
		err = a.record(ctx, f)
	}
	if err == nil {
		a.Workers.forget(f.Name)
	}
	return err
}

// isFinished reports whether the file of a task has its result by now.
func (a *Agent) isFinished(name string) bool {
	f, err := Named(a.Tree, a.Node, name)
	return err == nil && !f.IsUnfinished()
}

// Leave stops the workers if the node goes down, while they can still clean up. Otherwise they go on.
func (a *Agent) Leave(ctx context.Context) error {
	entries, _ := os.ReadDir(a.Workers.Dir) // none has ever run
	if len(entries) == 0 || !a.Workers.NodeGoesDown(ctx) {
		return nil
	}
	var stopping []host.Process
	for _, e := range entries {
		if p, isAlive := a.Workers.find(e.Name()); isAlive && host.Proc.Signal(p, syscall.SIGTERM) == nil {
			stopping = append(stopping, p)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, workerStopTimeout)
	defer cancel()
	for _, p := range stopping {
		if err := host.Proc.WaitExit(ctx, p); err != nil {
			return fmt.Errorf("a task has not stopped: %w", err)
		}
	}
	return nil
}
