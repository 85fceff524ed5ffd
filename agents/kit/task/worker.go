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
	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/layout/statefile"
)

// Workers describe the processes in which long tasks run. Such a task goes on while the agent is
// restarted, and its crash ends nothing else. With the zero Workers, all tasks run in the agent.
type Workers struct {
	Argv        []string // calls Work with the UPID on its standard input
	Dir         string   // has a file for each worker, with its PID and start time
	IsLong      func(Request) bool
	MemoryLimit uint64 // bytes
	// IsQuick reports whether a long task has little to do as the tree is now. It then runs in the agent. It may be nil.
	IsQuick func(Request) bool

	// Hung names a storage that the calling worker has used and that does not answer, without waiting. It may be nil.
	Hung func() error

	// NodeGoesDown reports whether the agent is stopped for a shutdown or a reboot.
	NodeGoesDown func(context.Context) bool
}

// workerStopTimeout is how long workers may clean up when the node goes down.
const workerStopTimeout = time.Minute

// hungStopTimeout is how long a stopped task may take to end while one of its storages hangs.
const hungStopTimeout = 5 * time.Second

// workerFormat is the number of the format of a worker's file.
const workerFormat = 1

// takes reports whether a task that begins now gets a process of its own.
func (w Workers) takes(r Request) bool {
	isQuick := w.IsQuick != nil && w.IsQuick(r)
	return w.IsLong != nil && w.IsLong(r) && !isQuick
}

// register writes the file of a worker, unless it is intact.
func (w Workers) register(name string, self host.Process) error {
	if p, _ := w.find(name); p == self {
		return nil
	}
	return statefile.Save(filepath.Join(w.Dir, name), workerFormat, self)
}

// find returns the running process of a task.
func (w Workers) find(name string) (p host.Process, isAlive bool) {
	if w.Dir == "" {
		return p, false
	}
	err := statefile.Load(filepath.Join(w.Dir, name), workerFormat, &p) // most tasks have none
	return p, err == nil && host.Proc.Alive(p) && !host.Proc.IsDying(p)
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
	if err = a.Workers.awaitExit(ctx, f.Name, exited); err == nil {
		return nil
	}
	a.Log.Warn("the process of a task has failed", "upid", f.Name, "err", err)
	if now, _ := Named(a.Tree, a.Node, f.Name); now.IsUnfinished() {
		a.logLine(f.UPID, "ERROR: the task's process has ended: "+err.Error())
	}
	return nil
}

// awaitExit returns how a worker has ended, or nil when ctx ends first. One that cannot finish its exit counts as ended.
func (w Workers) awaitExit(ctx context.Context, name string, exited <-chan error) error {
	poll := time.NewTicker(time.Second)
	defer poll.Stop()
	for wasDead := false; ; {
		select {
		case err := <-exited:
			return err
		case <-ctx.Done():
			return nil
		case <-poll.C:
		}
		if wasDead {
			return errors.New("it remains in the process table until its storage responds")
		}
		p, isAlive := w.find(name)
		wasDead = p.PID != 0 && !isAlive
	}
}

// logLine adds a line to the log of a task, if that can be written.
func (a *Agent) logLine(id upid.UPID, text string) {
	if log, err := openLog(a.LogDir, id); err == nil {
		log.Printf("%s", text)
		log.file.Close()
	}
}

// Work runs the task called name in this process, which has to exit when it returns. The agent's tree should be a waiting one.
func (a *Agent) Work(ctx context.Context, name string) error {
	id, err := upid.Parse(name)
	if err == nil {
		err = a.Workers.register(name, a.self)
	}
	if err != nil {
		return err
	}
	// Another agent looks for the claimant first and then for the file. So if the claimant is still
	// alive now, no agent has taken the task for interrupted, or will.
	if !host.Proc.Alive(claimant(id)) {
		return errors.New("the agent has ended before the task began")
	}
	f, err := Asking{Tree: a.Tree, Node: a.Node}.look(ctx, a.Tree.Waiting(ctx, pvefs.RestartTimeout), "", name)
	if err != nil {
		return err
	}
	if log, err := openLog(a.LogDir, id); err == nil {
		_ = debug.SetCrashOutput(log.file, debug.CrashOptions{}) // else the stack is only in the node's log
		log.file.Close()
	}
	done := make(chan error, 1)
	go func() { done <- a.runAndRecord(ctx, f) }()
	if err = a.superviseSelf(id, done); err != nil {
		host.ReleaseBeforeExit()
		return err
	}
	a.Workers.forget(name)
	return nil
}

// superviseSelf waits for the task of this worker. It returns early, and leaves the task to its repair, if the task
// uses too much memory, or was stopped and waits for a hung storage: no context interrupts such a system call.
func (a *Agent) superviseSelf(id upid.UPID, done <-chan error) error {
	var hung error
	for poll := time.Tick(stopPoll); ; {
		_ = a.Workers.register(id.String(), a.self) // without the file, the next agent would undo the running task
		var fatal error
		if used, err := host.Proc.Usage(a.self); err == nil && used.RSS > a.Workers.MemoryLimit {
			fatal = fmt.Errorf("the task has exceeded its memory limit of %d MiB", a.Workers.MemoryLimit>>20)
		}
		hung = a.logHang(id, hung)
		if stopped := a.stoppedAt.Load(); hung != nil && stopped != nil && time.Since(*stopped) > hungStopTimeout {
			fatal = fmt.Errorf("the task is abandoned: %w", hung)
		}
		if fatal != nil {
			a.logLine(id, "ERROR: "+fatal.Error())
			return fatal
		}
		select {
		case err := <-done:
			return err
		case <-poll:
		}
	}
}

// logHang returns which storage of this worker hangs, and logs it if that has changed.
func (a *Agent) logHang(id upid.UPID, before error) (now error) {
	if a.Workers.Hung != nil {
		now = a.Workers.Hung()
	}
	switch {
	case now != nil && before == nil:
		a.logLine(id, now.Error()+"; if this task cannot go on without it, it waits until you stop it")
	case now == nil && before != nil:
		a.logLine(id, "the storage responds again")
	}
	return now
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
