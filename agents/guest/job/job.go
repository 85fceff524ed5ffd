// Package job provides the context of one running guest task: its parameters, its log and the
// volumes that it allocates.
//
// It checks the guest's state (unlocked, running, unchanged), and notes new volumes in the task file
// so that a repair can find them after a crash. A Driver supplies the parts that depend on the guest
// type.
package job

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
)

// A Driver answers what work on a guest has to ask of its kind.
type Driver interface {
	// Start lets a guest run, and waits until it does.
	Start(ctx context.Context, vmid uint32) error
	// Stop ends a guest at once. What is done is said.
	Stop(ctx context.Context, vmid uint32, say func(format string, args ...any)) error
	// Running reports whether a guest runs, paused or not.
	Running(ctx context.Context, vmid uint32) (bool, error)
	// Freeze stops all writing in a guest, if it can be asked to, or lets it go on.
	Freeze(ctx context.Context, vmid uint32, thaw bool) error
	// Devices are the volumes that a running guest has open, by their keys.
	Devices(ctx context.Context, vmid uint32) (map[string]string, error)
}

// A Job is one task with the guest it is about.
type Job struct {
	conf.Files
	Catalog storage.Catalog
	Guest   Driver
	VMID    uint32
	Params  map[string]string
	Log     *task.Log

	LiveCopier LiveCopier // nil if running guests of this kind cannot copy their disks
}

// Name is what messages call the guest: "VM 100".
func (j Job) Name() string { return fmt.Sprintf("%s %d", guestkit.Noun(j.Kind), j.VMID) }

// Text returns a parameter, or "".
func (j Job) Text(name string) string { return j.Params[name] }

// Bool returns a parameter that is a boolean, false if it is not given.
func (j Job) Bool(name string) bool {
	truth, _ := schema.ParseBool(j.Params[name])
	return truth
}

// Seconds reads a time-out.
func (j Job) Seconds(name string, otherwise time.Duration) time.Duration {
	if n, err := strconv.Atoi(j.Params[name]); err == nil && n >= 0 {
		return time.Duration(n) * time.Second
	}
	return otherwise
}

// List reads a parameter that is a list.
func (j Job) List(name string) []string { return schema.SplitList(j.Text(name)) }

// Unlocked reads the configuration of a guest that is not locked, or whose lock is to
// be ignored.
func (j Job) Unlocked(ctx context.Context) (*guest.Config, error) {
	c, err := j.Load(ctx, j.VMID)
	if err == nil && !j.Bool("skiplock") {
		err = guestkit.CheckLock(c)
	}
	return c, err
}

// Running reports whether a guest runs, paused or not. It fails for one that another node holds.
func (j Job) Running(ctx context.Context, vmid uint32) (bool, error) {
	running, err := j.Guest.Running(ctx, vmid)
	if err == nil && !running {
		err = j.RefuseHeldElsewhere(ctx, vmid)
	}
	return running, err
}

// Open returns the key under which a running guest has a volume.
func (j Job) Open(ctx context.Context, volume string) (key string, ok bool, err error) {
	devices, err := j.Guest.Devices(ctx, j.VMID)
	for key, has := range devices {
		if has == volume && volume != "" {
			return key, true, err
		}
	}
	return "", false, err
}

// InUse reports whether a running guest has a volume, under a key or after it was detached.
func (j Job) InUse(ctx context.Context, volume string) (bool, error) {
	if _, open, err := j.Open(ctx, volume); err != nil || open {
		return open, err
	}
	if driver, ok := j.Guest.(interface {
		HasMounted(vmid uint32, volume string) (bool, error)
	}); ok {
		return driver.HasMounted(j.VMID, volume)
	}
	return false, nil
}

// Live returns the configuration of a guest that runs and is not locked.
func (j Job) Live(ctx context.Context) (*guest.Config, error) {
	c, err := j.Unlocked(ctx)
	if err != nil {
		return nil, err
	}
	running, err := j.Running(ctx, j.VMID)
	if err == nil && !running {
		err = fmt.Errorf("%s not running", j.Name())
	}
	return c, err
}

// Fresh refuses a configuration that somebody else has saved since.
func (j Job) Fresh(c *guest.Config) error {
	if digest := j.Text("digest"); digest != "" && digest != c.Digest {
		return ErrModified
	}
	return nil
}

// A Wording is an error in the words that users and scripts know.
type Wording string

func (w Wording) Error() string { return string(w) }

// ErrModified refuses what was decided on an older configuration.
const ErrModified = Wording("detected modified configuration - file changed by other user? Try again.")

// CheckText refuses what the file system would refuse, with its place.
func CheckText(c *guest.Config) error {
	text, err := c.Encode()
	if err != nil {
		return err
	}
	var errs []error
	for _, refusal := range guest.Added(c.Kind, c.VMID, text, c.Stock()) {
		errs = append(errs, &refusal)
	}
	return errors.Join(errs...)
}

// Gone forgives a guest that is not there: nothing of it can be repaired.
func Gone(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}
