// Package backup makes backups of the guests of a node.
//
// It owns a run: which guests it is for, in which order, what an archive is called and
// how it is compressed, what is said in the log, which older backups go, and that one
// guest's failure stops no other. A kind of guest writes its archive itself. It never
// decides when a backup is made, and never reads an archive.
package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"etcpve/agents/backup/jobs"
	"etcpve/agents/backup/trial"
	"etcpve/agents/guest"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/power"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/agents/storage/datastore"
	config "etcpve/cfs/format/guest"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout"
)

// Task is the type of a run, as Proxmox VE calls it.
const Task = "vzdump"

// PrivilegedKey is the parameter of a task whose user may change its storage's settings.
const PrivilegedKey = "privileged"

// A Kind of guest can be backed up.
type Kind struct {
	Job    func(vmid uint32, params map[string]string, log *task.Log) job.Job
	Form   string // of its archives: vma, tar
	Write  func(ctx context.Context, j job.Job, how job.Backup, to io.Writer) error
	Repair func(ctx context.Context, j job.Job) error // takes back what a dead agent has done to a guest

	// Store writes into a snapshot of a datastore. It is nil where that cannot be done.
	Store func(ctx context.Context, j job.Job, how job.Backup, to *datastore.Backup) error
}

// Backups are those of a node. All is required but Defaults and Tell; Trials and Tried are
// for backups that are to be tried.
type Backups struct {
	Tree, Node string
	Catalog    storage.Catalog
	Kinds      map[layout.Kind]Kind
	Defaults   string // file with the node's own settings, as /etc/vzdump.conf
	Lock       string // file that lets one run do its work at a time

	// Tell says how a run has ended: by mail, or to whoever wants to know. It may be nil.
	Tell func(ctx context.Context, to []string, n News) error

	Trials trial.Trials // of backups
	Tried  Tried
}

// Handlers returns the tasks there are.
func (b Backups) Handlers() map[string]task.Handler {
	return map[string]task.Handler{Task: b.run, VerifyTask: b.verify}
}

// Repairs returns what cleans up after a run whose agent died.
func (b Backups) Repairs() map[string]task.Handler {
	return map[string]task.Handler{Task: b.repair, VerifyTask: b.repairVerify}
}

// run backs up all guests that a task is for, one after the other.
func (b Backups) run(ctx context.Context, r task.Request, log *task.Log) error {
	o, err := b.options(r.Params)
	if err != nil {
		return err
	}
	guests, err := b.chosen(r.Params)
	if err != nil {
		return err
	}
	log = log.Beside("INFO: ", nil)
	log.Printf("starting new backup job: vzdump %s", o.command(r.Params))
	o.remark(log)
	said := newReport(b.Node)
	o.report, log = said, log.Beside("", said.line)
	o.privileged = r.User == user.Root || r.Params[PrivilegedKey] == "1"
	err = b.alone(ctx, &o, log, func() { b.each(ctx, o, guests, r.Params, said, log) })
	b.tell(context.WithoutCancel(ctx), o, said, err, log)
	switch {
	case err != nil:
		return err
	case said.failed > 0:
		log.Printf("Backup job finished with errors")
		return errors.New("job errors")
	}
	log.Printf("Backup job finished successfully")
	return nil
}

// alone makes the target ready and calls work, between the hooks of a job, while no other run does.
func (b Backups) alone(ctx context.Context, o *options, log *task.Log, work func()) (err error) {
	wait, cancel := context.WithTimeout(ctx, o.lockWait)
	unlock, err := host.Flock(wait, b.Lock)
	cancel()
	if err != nil {
		return fmt.Errorf("another backup runs on this node: %w", err)
	}
	defer unlock()
	defer func() {
		if err != nil {
			_ = o.hook(context.WithoutCancel(ctx), log, "job-abort") // there is an error already
		}
	}()
	if err := o.hook(ctx, log, "job-init"); err != nil {
		return err
	}
	if err := b.activate(ctx, o); err != nil {
		return err
	}
	if o.fleece, err = b.aside(ctx, *o, log); err != nil {
		return err
	}
	if err := o.hook(ctx, log, "job-start"); err != nil {
		return err
	}
	if work(); ctx.Err() != nil {
		return ctx.Err()
	}
	return o.hook(ctx, log, "job-end")
}

// activate finds the datastore or the directory that backups go to.
func (b Backups) activate(ctx context.Context, o *options) (err error) {
	if o.pipe != "" {
		return nil
	}
	if err := b.target(ctx, *o); err != nil {
		return err
	}
	if o.depot, err = b.depot(ctx, *o); err != nil || o.depot != nil {
		return err
	}
	sample, err := b.path(*o, "vzdump-qemu-100-2000_01_01-00_00_00.vma") // storages know the paths of volumes only
	o.dumpDir = filepath.Dir(sample)
	return err
}

// each backs up guests, one after the other.
func (b Backups) each(ctx context.Context, o options, guests []layout.Guest, params map[string]string, said *report, log *task.Log) {
	// Backups are named by the second. The lock file has the time of the last one, which may have
	// been of the same guest.
	if last, err := os.Stat(b.Lock); err == nil {
		select {
		case <-time.After(min(time.Until(last.ModTime().Truncate(time.Second).Add(time.Second)), time.Second)):
		case <-ctx.Done():
		}
	}
	for _, g := range guests {
		if ctx.Err() != nil {
			return
		}
		said.began(g)
		said.ended(b.one(ctx, o, g, params, log))
	}
}

// chosen returns the guests of this node that are to be backed up, by their VMIDs. One
// that is named and nowhere is tried, so that somebody hears of it.
func (b Backups) chosen(params map[string]string) (chosen []layout.Guest, err error) {
	all, err := guest.All(b.Tree)
	if err != nil {
		return nil, err
	}
	byNode, err := jobs.Guests(params, all, nil)
	if err != nil {
		return nil, err
	}
	for _, vmid := range slices.Sorted(slices.Values(slices.Concat(byNode[b.Node], byNode[""]))) {
		g := layout.Guest{Node: b.Node, VMID: vmid, Kind: layout.QEMU}
		if i := slices.IndexFunc(all, func(g layout.Guest) bool { return g.VMID == vmid }); i >= 0 {
			g = all[i]
		}
		chosen = append(chosen, g)
	}
	return chosen, nil
}

// What a task notes while it has a guest.
const (
	guestKey   = "guest"   // its kind and VMID
	archiveKey = "archive" // the file that is being written
)

// one backs up a guest, and says in the log what became of it.
func (b Backups) one(ctx context.Context, o options, g layout.Guest, params map[string]string, log *task.Log) (err error) {
	began := time.Now()
	_ = os.Chtimes(b.Lock, began, began) // the run holds that file
	const noun = "VM"                    // of containers too: programs that watch backups look for these lines
	if g.Kind == layout.QEMU {
		o.Scratch = o.fleece
	} else {
		o.frames = 0 // a tar has no index to seek by
	}
	log.Printf("Starting Backup of %s %d (%s)", noun, g.VMID, string(g.Kind))
	log.Printf("Backup started at %s", began.Format(time.DateTime))
	if kind, ok := b.Kinds[g.Kind]; ok {
		err = b.backUp(ctx, o, kind.Job(g.VMID, params, log), kind, began)
	} else {
		err = errors.New("there are no backups of this kind of guest here")
	}
	if err != nil {
		log.Errorf("Backup of %s %d failed - %s", noun, g.VMID, err)
		log.Printf("Failed at %s", time.Now().Format(time.DateTime))
		return err
	}
	took := time.Since(began).Round(time.Second)
	log.Printf("Finished Backup of %s %d (%02d:%02d:%02d)", noun, g.VMID, int(took.Hours()), int(took.Minutes())%60, int(took.Seconds())%60)
	log.Printf("Backup finished at %s", time.Now().Format(time.DateTime))
	return nil
}

// backUp makes the backup where the run has its backups go.
func (b Backups) backUp(ctx context.Context, o options, j job.Job, kind Kind, began time.Time) error {
	if c, err := j.Load(ctx, j.VMID); err == nil { // else the backup fails, and says why
		o.report.row()["name"] = guestName(j, c)
	}
	if err := b.mayStop(ctx, o, j); err != nil {
		return err
	}
	j.LockWait = power.StartTimeout // the guest's agent has the lock while it starts it
	switch {
	case o.pipe != "":
		return b.stream(ctx, o, j, kind)
	case o.depot != nil:
		return b.store(ctx, o, j, kind, began)
	}
	return b.archive(ctx, o, j, kind, began)
}

// mayStop refuses mode stop for a running guest that HA would start again under the backup.
func (b Backups) mayStop(ctx context.Context, o options, j job.Job) error {
	text, _ := os.ReadFile(filepath.Join(b.Tree, resources.File)) // none without HA
	if o.Mode != "stop" || !resources.Parse(string(text)).Managed(resources.ID(j.Kind, j.VMID)) {
		return nil
	}
	if running, err := j.Running(ctx, j.VMID); err != nil || !running {
		return err
	}
	return errors.New("cannot execute a backup with stop mode on a HA managed and enabled service: use snapshot mode or disable the service")
}

// phases has a backup written under the guest's lock and then finished, between the hooks of a
// guest. Env are further variables of the script.
func (o options) phases(ctx context.Context, j job.Job, write func(options) error, finish func() error, env ...string) (err error) {
	about := append([]string{o.Mode, fmt.Sprint(j.VMID), "VMTYPE=" + string(j.Kind)}, env...)
	hook := func(ctx context.Context, phase string) error { return o.hook(ctx, j.Log, phase, about...) }
	if o.script != "" {
		o.Hook = hook
	}
	last := func(phase string) {
		if err := hook(context.WithoutCancel(ctx), phase); err != nil {
			j.Log.Warnf("%s", err)
		}
	}
	defer func() {
		if err != nil {
			last("backup-abort")
		}
		last("log-end")
	}()
	c, err := j.Load(ctx, j.VMID)
	if err != nil {
		return err
	}
	about = append(about, "HOSTNAME="+guestName(j, c))
	err = locked(ctx, j, func() error {
		if err := hook(ctx, "backup-start"); err != nil {
			return err
		}
		return write(o)
	})
	if err != nil {
		return err
	}
	if err := finish(); err != nil {
		return err
	}
	return errors.Join(hook(ctx, "backup-end"), j.Log.Keep(guestKey, ""))
}

// locked does something while the guest has its lock "backup".
func locked(ctx context.Context, j job.Job, do func() error) (err error) {
	err = j.Edit(ctx, j.VMID, func(c *config.Config) error {
		if err := guest.CheckLock(c); err != nil {
			return err
		}
		c.Main.Set("lock", guest.LockBackup)
		return j.Log.Keep(guestKey, fmt.Sprintf("%s %d", j.Kind, j.VMID)) // first, or a crash would leave a lock that nobody repairs
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, unlock(context.WithoutCancel(ctx), j)) }()
	return do()
}

func unlock(ctx context.Context, j job.Job) error {
	return job.Gone(j.Edit(ctx, j.VMID, func(c *config.Config) error {
		if c.Main.Get("lock") == guest.LockBackup {
			c.Main.Delete("lock")
		}
		return nil
	}))
}

// repair takes back what a dead agent has done to the guest that it was at.
func (b Backups) repair(ctx context.Context, r task.Request, log *task.Log) error {
	if err := b.repairVerify(ctx, r, log); err != nil {
		return err
	}
	name, number, _ := strings.Cut(r.Params[guestKey], " ")
	vmid, err := strconv.ParseUint(number, 10, 32)
	if err != nil {
		return nil // it had none
	}
	for kind, k := range b.Kinds {
		if string(kind) != name {
			continue
		}
		j := k.Job(uint32(vmid), r.Params, log)
		err = errors.Join(k.Repair(ctx, j), unlock(ctx, j))
	}
	if path := r.Params[archiveKey]; filepath.IsAbs(path) && strings.HasSuffix(path, unfinished) {
		if e := os.Remove(path); !errors.Is(e, os.ErrNotExist) {
			err = errors.Join(err, e)
		}
	}
	return err
}
