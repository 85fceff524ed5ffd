// Package trial tests a backup by restoring it, booting the guest and deleting it again.
//
// The test runs on a private node: a directory with a pmxcfs and agents of its
// own. So the normal restore and start code is used, and the cluster never sees the guest.
package trial

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/kinds"
	"etcpve/agents/kit/fileflags"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/task"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A Kind is what a kind of guest knows of being tried.
type Kind struct {
	Restore string // the type of the task that makes a guest of an archive

	// Seal takes from the settings of a guest what would lead out of it, and names that.
	Seal func(c *guest.Config, memory int) (left []string)
	// Sign waits until a guest shows that it has booted, and says how.
	Sign func(ctx context.Context, vmid uint32) (sign string, err error)
}

// A Node is one that lies in a directory.
type Node struct {
	Tree    pvefs.Tree
	Name    string
	Logs    string // of tasks
	Passage string // directory above what the root of a container has to reach
	Guests  kinds.Table
	Trials  map[layout.Kind]Kind
	Run     func(ctx context.Context) error // its agents
}

// Trials are those of a node, one at a time.
type Trials struct {
	Tree pvefs.Tree // the cluster file system, with the storages that have backups
	Dir  string     // for the node of a trial; short, as it is part of the names of sockets
	Node func(dir string) (Node, error)

	Pmxcfs string // the program
}

// Limits are what a trial may take.
type Limits struct {
	Memory  int // MiB
	Time    time.Duration
	Scratch string // directory for the disks
}

// volumes is the storage that a node of this kind has.
const volumes = "vzdump-trial"

// ScratchKey is where a task notes the directory with the disks.
const ScratchKey = "trial"

// scratchName begins the name of that directory.
const scratchName = "vzdump-trial-"

// Try tries a backup, a volume or a file, and says by which sign the guest showed that it
// has booted.
func (t Trials) Try(ctx context.Context, archive string, kind layout.Kind, l Limits, log *task.Log) (sign string, err error) {
	if err := os.MkdirAll(filepath.Dir(t.Dir), 0o755); err != nil {
		return "", err
	}
	unlock, err := host.Flock(ctx, t.Dir+".lock")
	if err != nil {
		return "", err
	}
	defer unlock()
	if err := t.clear(ctx, ""); err != nil { // of one that nobody could clear away
		return "", err
	}
	scratch, err := os.MkdirTemp(l.Scratch, scratchName)
	if err != nil {
		return "", err
	}
	defer func() {
		err = errors.Join(err, t.clear(context.WithoutCancel(ctx), scratch), log.Keep(ScratchKey, ""))
	}()
	if err := log.Keep(ScratchKey, scratch); err != nil {
		return "", err
	}
	n, err := t.Node(t.Dir)
	if err != nil {
		return "", err
	}
	for _, dir := range []string{t.Dir, n.Passage, scratch} {
		if err := errors.Join(os.MkdirAll(dir, 0o711), os.Chmod(dir, 0o711)); err != nil {
			return "", err
		}
	}
	err = t.whileMounted(ctx, n, func() error {
		if err := t.populate(n, scratch, archive); err != nil {
			return err
		}
		return n.during(ctx, func(ctx context.Context) (err error) {
			ctx, cancel := context.WithTimeout(ctx, l.Time)
			defer cancel()
			if sign, err = n.boot(ctx, archive, kind, l, log); err != nil {
				return BootError{err}
			}
			return nil
		})
	})
	return sign, err
}

// A BootError says that a backup could not be restored or booted. Other errors of Try say nothing about the backup.
type BootError struct{ Cause error }

func (e BootError) Error() string { return e.Cause.Error() }

// Unwrap returns the cause.
func (e BootError) Unwrap() error { return e.Cause }

// Repair throws away what a dead agent was trying.
func (t Trials) Repair(ctx context.Context, scratch string) error {
	unlock, err := host.Flock(ctx, t.Dir+".lock")
	if err != nil {
		return err
	}
	defer unlock()
	return t.clear(ctx, scratch)
}

// during does something while the node's agents work.
func (n Node) during(ctx context.Context, do func(ctx context.Context) error) error {
	working, stop := context.WithCancel(context.WithoutCancel(ctx))
	ended := make(chan error, 1)
	go func() { ended <- n.Run(working) }()
	err := do(ctx)
	stop()
	return errors.Join(err, <-ended)
}

// vmid is the number of the guest: that of no other on this machine, where control groups
// are named by it.
func vmid() uint32 { return 999_000_000 + uint32(os.Getpid()%1_000_000) }

// boot restores the guest and lets it run until there is a sign of it.
func (n Node) boot(ctx context.Context, archive string, kind layout.Kind, l Limits, log *task.Log) (sign string, err error) {
	id, how := vmid(), n.Trials[kind]
	params := map[string]string{"archive": archive, "storage": volumes, "template": "0"} // a template's disks would be read-only
	r := task.Request{Type: how.Restore, ID: fmt.Sprint(id), Params: params}
	asking := task.Asking{Tree: n.Tree, Node: n.Name, LogDir: n.Logs, Line: func(line string) { log.Printf("%s", line) }}
	if err := asking.Do(ctx, r); err != nil {
		return "", fmt.Errorf("the backup cannot be restored: %w", err)
	}
	var left []string
	err = conf.Files{Tree: n.Tree, Node: n.Name, Kind: kind}.Edit(ctx, id, func(c *guest.Config) error {
		c.Main.Delete("lock") // for lost firewall rules, which do not matter without a network
		left = how.Seal(c, l.Memory)
		return nil
	})
	if err != nil {
		return "", err
	}
	for _, setting := range left {
		log.Printf("the backup is tried without %s", setting)
	}
	log.Printf("starting the restored %s in isolation", guestkit.Noun(kind))
	if err := n.Guests[kind].Driver().Start(ctx, id); err != nil {
		return "", err
	}
	return how.Sign(ctx, id)
}

// clear ends whatever is left of a trial, and removes its files.
func (t Trials) clear(ctx context.Context, scratch string) error {
	if _, err := os.Stat(t.Dir); err == nil {
		n, err := t.Node(t.Dir)
		if err == nil { // a new pmxcfs has no status, so any that it shows is from the new agents
			err = t.whileMounted(ctx, n, func() error { return n.during(ctx, n.end) })
		}
		if err == nil {
			err = os.RemoveAll(t.Dir)
		}
		if err != nil {
			return fmt.Errorf("cannot remove the temporary guest after the backup's boot test: %w", err)
		}
	}
	if !strings.HasPrefix(filepath.Base(scratch), scratchName) {
		return nil
	}
	return fileflags.RemoveAll(scratch)
}

const (
	endPoll = 20 * time.Millisecond
	endWait = 2 * time.Minute
)

// end ends the node's tasks, which take back what they had not completed, and its guests.
func (n Node) end(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, endWait)
	defer cancel()
	for _, kind := range n.Trials {
		if _, err := task.StopAllOf(ctx, n.Tree, n.Name, kind.Restore); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	all, err := guestkit.All(n.Tree)
	for _, g := range all {
		// Its agent finds a guest that it was starting when it died.
		for files := (conf.Files{Tree: n.Tree, Node: n.Name, Kind: g.Kind}); !hasReported(files.Said(g.VMID)); {
			if err := wait.Sleep(ctx, endPoll); err != nil {
				return err
			}
		}
		if kind := n.Guests[g.Kind]; kind != nil {
			err = errors.Join(err, kind.Driver().Stop(ctx, g.VMID, func(string, ...any) {}))
		}
	}
	return errors.Join(err, n.killStrays())
}

// hasReported reports whether a status is from an agent. Until then, pmxcfs shows its own warnings with the state unknown.
func hasReported(status reconcile.Document) bool {
	return status.State != "" && status.State != reconcile.Unknown
}

// killStrays kills the guests that run without a file in the node's database, such as that of
// a test which an earlier release has begun.
func (n Node) killStrays() (err error) {
	for _, runner := range n.Guests.Runners() {
		vmids, failure := runner.Started()
		err = errors.Join(err, failure)
		for _, vmid := range vmids {
			err = errors.Join(err, runner.Kill(vmid))
		}
	}
	return err
}
