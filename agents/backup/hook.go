package backup

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/task"
	"etcpve/agents/kit/wait"
	"etcpve/agents/storage/datastore"
	"etcpve/cfs/format/tasks"
)

// A guestRun is the state of one guest's backup that the hook script and the logs need.
type guestRun struct {
	mode     string // the one that is really used
	vmid     uint32
	env      []string // variables of the hook script
	log      guestLog
	snapshot *datastore.Snapshot // that was completed, nil for archives

	incomplete     error // why the backup lacks files
	recordingError error // of an entry for the list of failed backups
}

// cleanupGrace is how long a hook may still run to clean up after the task was stopped.
const cleanupGrace = 30 * time.Second

// hook runs the hook script for a phase, and logs its output as it comes. The script has no time
// limit while the task runs.
func (o options) hook(ctx context.Context, log *task.Log, phase string) error {
	if o.script == "" {
		return nil
	}
	if !filepath.IsAbs(o.script) {
		return fmt.Errorf("script: '%s' is not an absolute path", o.script)
	}
	if _, err := o.catalog.ReadableProgram(ctx, o.script); err != nil {
		return fmt.Errorf("%s: %w", phase, err)
	}
	output := &lineWriter{log: log}
	c := host.Command{Argv: []string{o.script, phase}, Foreign: true, CleanEnv: true, Output: output, MergeStderr: true}
	if o.storage != "" {
		c.Env = append(c.Env, "STOREID="+o.storage)
	}
	if o.dumpDir != "" {
		c.Env = append(c.Env, "DUMPDIR="+o.dumpDir)
	}
	if g := o.guest; g != nil {
		c.Argv, c.Env = append(c.Argv, g.mode, fmt.Sprint(g.vmid)), append(c.Env, g.env...)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go o.cancelAfterGrace(ctx, cancel)
	_, err := host.System{}.Run(ctx, c)
	if output.flush(); err != nil {
		return fmt.Errorf("%s: %w", phase, err)
	}
	return nil
}

// cancelAfterGrace ends a hook that outlasts its task. It returns when ctx ends.
func (o options) cancelAfterGrace(ctx context.Context, cancel func()) {
	select {
	case <-ctx.Done():
		return
	case <-o.stopped:
	}
	if wait.Sleep(ctx, cleanupGrace) == nil {
		cancel()
	}
}

// finalHook runs a phase that follows the outcome: also in a stopped task, and its failure is only a warning.
func (o options) finalHook(ctx context.Context, log *task.Log, phase string) {
	if err := o.hook(context.WithoutCancel(ctx), log, phase); err != nil {
		log.Warnf("%s", err)
	}
}

// jobHooks is the value of hooksKey between two guests. During a guest's backup it is the mode in use.
const jobHooks = "job"

// noteHooks records what the hook script is owed if this process dies: "" for nothing.
func (o options) noteHooks(log *task.Log, owed string) {
	if o.script != "" {
		_ = log.Keep(hooksKey, owed) // at worst the repair omits or repeats a phase
	}
}

// runAbortHooks tells the hook script that the process of its run has died, so that it undoes what job-start has done.
func (b Backups) runAbortHooks(ctx context.Context, params map[string]string, log *task.Log) {
	owed := params[hooksKey]
	if owed == "" {
		return
	}
	o, err := b.options(params)
	if err != nil {
		log.Warnf("the hook script is not told of the abort: %s", err)
		return
	}
	stopped := make(chan struct{})
	close(stopped) // each phase gets cleanupGrace
	o.stopped, log = stopped, log.Beside("INFO: ", nil)
	o.noteHooks(log, "")
	if dir, err := b.archiveDir(o); err == nil && o.pipe == "" && !b.isDatastore(o.storage) {
		o.dumpDir = dir
	}
	kind, number, _ := strings.Cut(params[tasks.BackupGuestKey], " ")
	if vmid, err := strconv.ParseUint(number, 10, 32); err == nil && owed != jobHooks {
		inGuest := o
		inGuest.guest = &guestRun{mode: owed, vmid: uint32(vmid), env: []string{"VMTYPE=" + kind}}
		inGuest.finalHook(ctx, log, "backup-abort")
	}
	o.finalHook(ctx, log, "job-abort")
}

// maxLine is the length in bytes at which a line of a script's output is broken.
const maxLine = 64 << 10

// A lineWriter logs each line that is written to it. A carriage return, as in progress bars, ends one too.
type lineWriter struct {
	log  *task.Log
	line bytes.Buffer
}

func (w *lineWriter) Write(p []byte) (int, error) {
	for _, c := range p {
		end := c == '\n' || c == '\r'
		if !end {
			w.line.WriteByte(c)
		}
		if end || w.line.Len() >= maxLine {
			w.flush()
		}
	}
	return len(p), nil
}

func (w *lineWriter) flush() {
	if w.line.Len() > 0 {
		w.log.Printf("%s", w.line.Bytes())
		w.line.Reset()
	}
}
