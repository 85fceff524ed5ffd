// Package conf reads, edits and creates guest configuration files.
//
// An edit is applied to the file's content at the moment of the save, so concurrent saves by agents,
// tools, the API and editors on any node are not lost.
package conf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"etcpve/agents/guest/baseline"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// Files are the configurations of one kind of guest on one node. Tree, Node and Kind
// are required.
type Files struct {
	Tree pvefs.Tree // a waiting one for tasks
	Node string
	Kind layout.Kind

	// Locks is where the node's own locks of its guests are. Who has it keeps the
	// node's agent from a guest while its configuration changes; on other nodes, and
	// for the configuration alone, there is no need.
	Locks string

	// Follow lets Load find a configuration that was moved to another node while this one holds
	// the guest. Edit always does, so a task can finish what it has begun.
	Follow bool

	// Admission is asked before a guest starts or arrives. It may be nil.
	Admission Admission
	// Leaves reports whether a guest has to stay off because the node shuts down. It may be nil.
	Leaves func(vmid uint32) bool
	// BeforeEffect is called before a configuration is saved, or a task changes a volume. It may be nil.
	BeforeEffect func()

	LockWait time.Duration // for a lock that another has; default ten seconds

	// CountsHookTime makes the limit of AwaitAgent include a pre-start hookscript, as a user's own timeout does.
	CountsHookTime bool
}

// lockWait is how long another program's lock on a guest is waited for, unless told.
const lockWait = 10 * time.Second

// VMID reads the ID of a task.
func VMID(id string) (uint32, error) {
	vmid, ok := layout.ParseVMID(id)
	if !ok {
		return 0, fmt.Errorf("id: %q is not a valid VMID", id)
	}
	return vmid, nil
}

// Path returns the place of a guest's configuration, relative to the tree.
func (f Files) Path(vmid uint32) string {
	return layout.Guest{VMID: vmid, Node: f.Node, Kind: f.Kind}.Path()
}

// Find returns the guest of a VMID, wherever in the cluster it is.
func (f Files) Find(ctx context.Context, vmid uint32) (g layout.Guest, ok bool, err error) {
	all, err := f.Configurations(ctx)
	for _, path := range all {
		if g, ok := layout.GuestOf(path); ok && g.VMID == vmid {
			return g, true, nil
		}
	}
	return g, false, err
}

// Absent says that a configuration is not there, in the words that users know.
type Absent string

func (path Absent) Error() string { return "Configuration file '" + string(path) + "' does not exist" }

// Is makes it an os.ErrNotExist.
func (path Absent) Is(other error) bool { return other == os.ErrNotExist }

// Load reads the configuration of a guest, with the values of its profile.
func (f Files) Load(ctx context.Context, vmid uint32) (*guest.Config, error) {
	content, err := f.Read(ctx, f.Path(vmid))
	if errors.Is(err, os.ErrNotExist) {
		if moved, ok := f.readMoved(ctx, vmid); ok {
			content, err = moved, nil
		}
	}
	if errors.Is(err, os.ErrNotExist) && !f.Tree.IsUnavailable(err) {
		return nil, Absent(f.Path(vmid))
	}
	if err != nil {
		return nil, f.about(vmid, err)
	}
	return f.Parse(vmid, string(content))
}

// Parse is Load for the content of a guest's file.
func (f Files) Parse(vmid uint32, content string) (*guest.Config, error) {
	c, problems := view.Of(f.Tree).ParseGuest(f.Kind, vmid, content)
	for _, problem := range problems {
		if !problem.IsTolerated() {
			return nil, fmt.Errorf("%s:%d: %s", f.Path(vmid), problem.Place.Line, strings.TrimSpace(problem.Error()))
		}
	}
	return c, nil
}

// Edit changes a configuration in one commit. When somebody else has saved it
// meanwhile, change is asked again, with what is there now: so it has no effect
// beside that on the configuration. Lines that do not change stay as they are, and the
// values of the profile are not written.
func (f Files) Edit(ctx context.Context, vmid uint32, change func(*guest.Config) error) error {
	return f.EditAndNote(ctx, vmid, change)
}

// EditAndNote is Edit with further changes to the guest's inventory record, in the same commit.
func (f Files) EditAndNote(ctx context.Context, vmid uint32, change func(*guest.Config) error, notes ...func(*inventory.Record)) error {
	return f.WithLock(ctx, vmid, func(held Files) error { return held.edit(ctx, vmid, change, notes) })
}

// WithLock does what has to agree with the configuration of a guest while nobody else on
// the node does anything with it. The files it is given do not ask for the node's lock
// again.
func (f Files) WithLock(ctx context.Context, vmid uint32, do func(held Files) error) error {
	unlock, err := f.Lock(ctx, vmid)
	if err != nil {
		return f.about(vmid, err)
	}
	defer unlock()
	f.Locks = ""
	return do(f)
}

func (f Files) edit(ctx context.Context, vmid uint32, change func(*guest.Config) error, notes []func(*inventory.Record)) error {
	var refusal error
	e := pendingEdit{vmid: vmid, path: f.CurrentPath(vmid), notes: notes}
	update := func(content []byte) (updated []byte, _ error) {
		updated, refusal = f.applyChange(&e, content, change)
		return updated, refusal
	}
	save := func(old, content []byte) error { return f.saveWithRecord(ctx, e, old, content) }
	err := f.Tree.Retry(ctx, func() error { return f.Tree.EditBy(ctx, e.path, update, save) })
	if err != nil && refusal == nil {
		err = f.about(vmid, err)
	}
	return err
}

// applyChange returns the text that a change makes of a configuration, and notes its summaries.
func (f Files) applyChange(e *pendingEdit, content []byte, change func(*guest.Config) error) ([]byte, error) {
	if content == nil {
		return nil, cmp.Or(f.Tree.CheckMounted(f.Node), error(Absent(f.Path(e.vmid))))
	}
	c, err := f.Parse(e.vmid, string(content))
	if err != nil {
		return nil, err
	}
	e.before = inventory.Summarize(c)
	old := c.Main.Clone()
	if err := change(c); err != nil {
		return nil, err
	}
	if c.Main.Identity().UID == "" { // a change that replaces all settings leaves the guest its uid
		c.Main.SetIdentity(old.Identity())
	}
	if err := f.reduce(c, old); err != nil {
		return nil, err
	}
	e.after = inventory.Summarize(c)
	updated, err := guest.Update(string(content), c)
	if err == nil {
		err = f.admit(c, string(content), updated)
	}
	if err == nil {
		f.NoteEffect()
	}
	return []byte(updated), err
}

// NoteEffect says that a task has passed its checks, and is about to change something.
func (f Files) NoteEffect() {
	if f.BeforeEffect != nil {
		f.BeforeEffect()
	}
}

// admit returns what the cluster file system would say to a save of c's text over old: from there the
// reason does not come with the error. It vouches for the unknown parts and values that c has brought
// from a backup or another guest.
func (f Files) admit(c *guest.Config, old, content string) error {
	added := guest.Added(f.Kind, c.VMID, content, nil)
	if added == nil {
		return nil
	}
	stock := guest.StockOf(f.Kind, old)
	if added, _ := stock.Excuse(added); added == nil {
		return nil
	}
	stock.Merge(c.Stock())
	added, _ = stock.Excuse(added)
	var errs []error
	for _, refusal := range added {
		errs = append(errs, fmt.Errorf("%s:%w", f.Path(c.VMID), &refusal))
	}
	if errs != nil {
		return errors.Join(errs...)
	}
	return f.Tree.Mount().Vouch([]byte(content))
}

func (f Files) about(vmid uint32, err error) error {
	return fmt.Errorf("%s: %w", guestkit.Label(f.Kind, vmid), err)
}

// CheckFree fails unless a VMID is known to be free, and the option next-id allows it for a new guest.
func (f Files) CheckFree(ctx context.Context, vmid uint32) error {
	g, exists, err := f.Find(ctx, vmid)
	if exists {
		err = fmt.Errorf("%s %d already exists on node '%s'", guestkit.Noun(g.Kind), vmid, g.Node)
	}
	if err == nil {
		err = f.Tree.Retry(ctx, func() error { return view.Of(f.Tree).CheckNewVMID(vmid) })
	}
	if err != nil {
		return fmt.Errorf("unable to create %s %d - %w", guestkit.Noun(f.Kind), vmid, err)
	}
	return nil
}

// Create writes the configuration of a new guest; a VMID that exists is refused.
func (f Files) Create(ctx context.Context, c *guest.Config) error {
	if err := f.CheckFree(ctx, c.VMID); err != nil {
		return err
	}
	name := guestkit.Noun(f.Kind)
	err := f.AwaitRelease(ctx, c.VMID, holding.Record.Runs)
	var text string
	if err == nil {
		text, err = c.Encode()
	}
	var earlier inventory.Record
	if err == nil {
		err = f.Tree.Retry(ctx, func() (err error) { earlier, err = inventory.Load(f.Tree, c.VMID); return err })
	}
	if err == nil {
		err = f.WithLock(ctx, c.VMID, func(held Files) error { return held.make(ctx, f.Path(c.VMID), text) })
	}
	if err == nil {
		f.NoteEffect() // only now: the file of a creation that another task has won looks the same
		err = f.forgetRecords(ctx, c.VMID, func() error { return inventory.Disinherit(ctx, f.Tree, c.VMID, earlier.ID()) })
	}
	if errors.Is(err, os.ErrExist) { // somebody else was quicker
		err = fmt.Errorf("%s %d already exists", name, c.VMID)
	}
	if err != nil {
		return fmt.Errorf("unable to create %s %d - %w", name, c.VMID, err)
	}
	return nil
}

// ForgetVolumes removes the record of what an earlier guest with a VMID had.
func (f Files) ForgetVolumes(ctx context.Context, vmid uint32) error {
	return f.forgetRecords(ctx, vmid, func() error { return inventory.Forget(ctx, f.Tree, vmid) })
}

func (f Files) forgetRecords(ctx context.Context, vmid uint32, forgetInventory func() error) error {
	return f.WithLock(ctx, vmid, func(Files) error {
		return f.Tree.Retry(ctx, func() error {
			return errors.Join(forgetInventory(), baseline.Forget(f.Tree, vmid), replica.Forget(f.Tree, vmid), replica.ForgetPair(f.Tree, vmid))
		})
	})
}

// Said is what the agent of a guest says of it; it is empty where it has said nothing.
func (f Files) Said(vmid uint32) reconcile.Document { return reconcile.Read(f.Tree, f.Path(vmid)) }

// Limits of the wait for an agent.
const (
	catchUpWait = 30 * time.Second
	catchUpPoll = 10 * time.Millisecond
)

// CatchUp gives the agent of a guest time to do what it can of the last change, for a task that
// takes the guest as it runs. After an agent that says nothing of the guest it does not wait.
func (f Files) CatchUp(ctx context.Context, vmid uint32) {
	ctx, cancel := context.WithTimeout(ctx, catchUpWait)
	defer cancel()
	for {
		text, err := f.Read(ctx, f.CurrentPath(vmid))
		if said := f.Said(vmid); err != nil || said.State == "" || said.IsOf(text) {
			return
		}
		if wait.Sleep(ctx, catchUpPoll) != nil {
			return
		}
	}
}

// Lock takes the node's lock of a guest, which its agent, its tasks and the tools of
// Proxmox VE take before they touch it.
func (f Files) Lock(ctx context.Context, vmid uint32) (unlock func(), err error) {
	if f.Locks == "" {
		return func() {}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(f.LockWait, lockWait))
	defer cancel()
	path := filepath.Join(f.Locks, fmt.Sprintf("lock-%d.conf", vmid))
	unlock, err = host.Flock(ctx, path)
	if errors.Is(err, host.ErrLocked) {
		err = fmt.Errorf("can't lock file '%s' - got timeout%s", path, f.hookNote(vmid))
	}
	return unlock, err
}

// EditText changes any text of the tree as Edit does a configuration. A file that is
// not there is nil before.
func (f Files) EditText(ctx context.Context, path string, change func(text []byte) ([]byte, error)) error {
	return f.Tree.Retry(ctx, func() error { return f.Tree.Edit(ctx, path, change) })
}
