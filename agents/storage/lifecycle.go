package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/progress"
	"etcpve/agents/storage/image"
	"etcpve/agents/storage/space"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/rules/quota"
	"etcpve/cfs/layout"
)

// ActivateVolumes makes the paths of volumes, or of a snapshot of them, exist.
func (c Catalog) ActivateVolumes(ctx context.Context, snapshot string, volumes ...string) error {
	for _, text := range volumes {
		at, err := c.Locate(text)
		if err == nil {
			err = c.reach(ctx, at, snapshot)
		}
		if err != nil {
			return err
		}
		if err := c.activate(ctx, at, snapshot); err != nil {
			return fmt.Errorf("volume '%s': activate: %w", at.ID, err)
		}
	}
	return nil
}

func (c Catalog) activate(ctx context.Context, at Located, snapshot string) error {
	p, ok := at.Plugin.(VolumeActivator)
	if !ok {
		return nil
	}
	if err := p.ActivateVolume(ctx, at.Config, at.Volume, snapshot); !errors.Is(err, ErrInterrupted) {
		return err
	}
	// With a short lease, HA starts the VM of a dead node before that node's lock of the storage expires.
	if err := c.lockedWithin(ctx, layout.LockLifetime+lockWait, at.Config, at.recoverChain); err != nil {
		return err
	}
	return p.ActivateVolume(ctx, at.Config, at.Volume, snapshot)
}

// reach makes the storage of a volume usable for work with it.
func (c Catalog) reach(ctx context.Context, at Located, snapshot string) error {
	if err := at.activateOnce(ctx); err != nil {
		return err
	}
	return c.use(ctx, at, snapshot)
}

// ActivePath activates a volume, or a snapshot of it, and returns its path, to be mounted or
// written as it is. It refuses volumes that are no raw disks or directories of guests.
func (c Catalog) ActivePath(ctx context.Context, text, snapshot string) (string, error) {
	if err := c.CheckDrive(guest.Volume{Kind: layout.LXC, Volume: text}); err != nil {
		return "", err
	}
	if snapshot == "" && c.Guest != 0 {
		// Volumes that the guest does not name are those that its task is creating, or has checked.
		u, err := c.usageNow(ctx, text, Write)
		if _, named := u.claimantOf(c.Guest); err == nil && named {
			err = c.decide(u, Write)
		}
		if err != nil {
			return "", fmt.Errorf("volume '%s': %w", text, err)
		}
	}
	if err := c.ActivateVolumes(ctx, snapshot, text); err != nil {
		return "", err
	}
	return c.SnapshotPath(text, snapshot)
}

// DeactivateVolumes gives them up again; all are tried.
func (c Catalog) DeactivateVolumes(ctx context.Context, snapshot string, volumes ...string) (failures error) {
	for _, text := range volumes {
		at, err := c.Locate(text)
		if err == nil {
			err = at.deactivate(ctx, snapshot)
		}
		failures = errors.Join(failures, err)
	}
	return failures
}

func (at Located) deactivate(ctx context.Context, snapshot string) error {
	if p, ok := at.Plugin.(VolumeActivator); ok {
		if err := p.DeactivateVolume(ctx, at.Config, at.Volume, snapshot); err != nil {
			return fmt.Errorf("volume '%s': deactivate: %w", at.ID, err)
		}
	}
	return nil
}

// with calls f, under the lock of its storage, with a volume whose plugin has
// an ability; what is its name in errors.
func with[Ability any](ctx context.Context, c Catalog, text, what string, f func(context.Context, Located, Ability) error) error {
	at, err := c.Locate(text)
	if err != nil {
		return err
	}
	able, ok := at.Plugin.(Ability)
	if !ok {
		return at.unsupported(what)
	}
	if err := c.reach(ctx, at, ""); err != nil {
		return err
	}
	return c.locked(ctx, at.Config, func(ctx context.Context) error {
		err := at.recoverChain(ctx)
		if err == nil {
			err = f(ctx, at, able)
		}
		if err != nil {
			return fmt.Errorf("volume '%s': %w", at.ID, err)
		}
		return at.sync()
	})
}

// Snapshot keeps the state of a volume under a name. While a guest has the
// volume open and Blockdev.QEMUSnapshots holds, QEMU has to do it instead.
func (c Catalog) Snapshot(ctx context.Context, text, name string) error {
	if err := c.guard(ctx, text, Write); err != nil {
		return err
	}
	return with(ctx, c, text, "snapshots", func(ctx context.Context, at Located, p Snapshotter) error {
		return p.Snapshot(ctx, at.Config, at.Volume, name)
	})
}

// Unchain takes the newest state of a volume back, as if it had not been made.
func (c Catalog) Unchain(ctx context.Context, text, name string) error {
	if err := c.guard(ctx, text, Write); err != nil {
		return err
	}
	return with(ctx, c, text, "snapshot chains", func(ctx context.Context, at Located, p Chainer) error {
		return p.Unchain(ctx, at.Config, at.Volume, name)
	})
}

// DeleteSnapshot forgets a state.
func (c Catalog) DeleteSnapshot(ctx context.Context, text, name string) error {
	if err := c.CheckSnapshotOwner(ctx, text, name); err != nil {
		return err
	}
	return with(ctx, c, text, "snapshots", func(ctx context.Context, at Located, p Snapshotter) error {
		return p.DeleteSnapshot(ctx, at.Config, at.Volume, name)
	})
}

// Rollback returns a volume that nobody has open to a state.
func (c Catalog) Rollback(ctx context.Context, text, name string) error {
	if err := c.guard(ctx, text, RollBack); err != nil {
		return err
	}
	return with(ctx, c, text, "snapshots", func(ctx context.Context, at Located, p Snapshotter) error {
		if err := at.rollbackPossible(ctx, name); err != nil {
			return err
		}
		return p.Rollback(ctx, at.Config, at.Volume, name)
	})
}

// RollbackPossible says why a rollback would be refused.
func (c Catalog) RollbackPossible(ctx context.Context, text, name string) error {
	if err := c.guard(ctx, text, RollBack); err != nil {
		return err
	}
	at, err := c.Locate(text)
	if err != nil {
		return err
	}
	if _, ok := at.Plugin.(Snapshotter); !ok {
		return at.unsupported("snapshots")
	}
	if _, says := at.Plugin.(Featured); says && !at.can("snapshot", "") {
		return fmt.Errorf("can't rollback, the format or storage of '%s' does not support snapshots", text)
	}
	if names, err := c.InternalSnapshots(text); err == nil && !slices.Contains(names, name) {
		return NoSnapshotError{Volume: text, Snapshot: name}
	} else if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("can't rollback, volume '%s' does not exist", text)
	}
	return at.rollbackPossible(ctx, name)
}

// A NoSnapshotError refuses the rollback to a snapshot that a volume does not have.
type NoSnapshotError struct{ Volume, Snapshot string }

func (e NoSnapshotError) Error() string {
	return fmt.Sprintf("can't rollback, snapshot '%s' does not exist on '%s'", e.Snapshot, e.Volume)
}

// LacksSnapshot reports whether a volume is known not to have a snapshot.
func (c Catalog) LacksSnapshot(ctx context.Context, text, name string) bool {
	at, err := c.Locate(text)
	if err != nil {
		return false
	}
	lacks, err := Inspect(ctx, c, text, func(ctx context.Context) (bool, error) {
		if names, err := c.imageSnapshots(ctx, at); err == nil {
			return !slices.Contains(names, name), nil
		}
		return errors.As(at.rollbackPossible(ctx, name), new(NoSnapshotError)), nil
	})
	return err == nil && lacks
}

// InternalSnapshots returns the names of the snapshots inside of a qcow2 file. It returns
// ErrUnsupported for a volume that keeps its snapshots elsewhere.
func (c Catalog) InternalSnapshots(text string) ([]string, error) {
	b, err := c.Blockdev(text, "")
	if err != nil {
		return nil, err
	}
	if b.Format != "qcow2" || b.Chain != nil || b.Path == "" || b.Device() {
		return nil, ErrUnsupported
	}
	return Inspect(context.Background(), c, text, func(context.Context) ([]string, error) { return image.Snapshots(b.Path) })
}

func (at Located) rollbackPossible(ctx context.Context, name string) error {
	if p, ok := at.Plugin.(RollbackChecker); ok {
		return p.RollbackPossible(ctx, at.Config, at.Volume, name)
	}
	return nil
}

// Resize grows a volume. While a guest has it open and Blockdev.QEMUResizes
// holds, block_resize has to do it instead.
func (c Catalog) Resize(ctx context.Context, text string, bytes int64) error {
	if err := c.guard(ctx, text, Grow); err != nil {
		return err
	}
	return with(ctx, c, text, "size changes", func(ctx context.Context, at Located, p Resizer) error {
		return c.GrowWithinQuota(ctx, text, bytes, func() error { return p.Resize(ctx, at.Config, at.Volume, bytes) })
	})
}

// CreateBase makes a volume a base and returns its new ID.
func (c Catalog) CreateBase(ctx context.Context, text string) (made ID, err error) {
	if err := c.guard(ctx, text, Delete); err != nil {
		return ID{}, err
	}
	err = with(ctx, c, text, "bases", func(ctx context.Context, at Located, p Cloner) error {
		if !at.can("template", "") {
			return fmt.Errorf("base volumes are %w", ErrUnsupported)
		}
		name, err := p.CreateBase(ctx, at.Config, at.Volume)
		made = ID{at.ID.Storage, name}
		return err
	})
	if err == nil {
		_ = c.Account().Rename(context.WithoutCancel(ctx), text, made.String()) // else the agent quota corrects the ledger
		err = c.syncMade(made)
	}
	return made, err
}

// BaseFree refuses a base that linked clones stand on, which are listed under a content type.
func (c Catalog) BaseFree(ctx context.Context, at Located, content string) error {
	if !at.Volume.IsBase {
		return nil
	}
	all, err := c.List(ctx, at.ID.Storage, content, 0)
	inUse := BaseInUseError{Base: at.ID}
	for _, i := range all {
		if v, err := at.Plugin.Parse(i.Name); err == nil && v.Base == at.Volume.File && v.BaseVMID == at.Volume.VMID {
			id := ID{at.ID.Storage, i.Name}
			inUse.Clones = append(inUse.Clones, LinkedClone{id, v.VMID, c.IsInTrash(id.String())})
		}
	}
	if len(inUse.Clones) > 0 {
		return inUse
	}
	return err
}

// A LinkedClone is a volume that stands on a base.
type LinkedClone struct {
	ID        ID
	VMID      uint32
	IsInTrash bool
}

// A BaseInUseError refuses to remove a base that has linked clones.
type BaseInUseError struct {
	Base   ID
	Clones []LinkedClone
}

func (e BaseInUseError) Error() string {
	first := e.Clones[0]
	text := fmt.Sprintf("base volume '%s' is still in use by linked cloned volume '%s'", e.Base, first.ID)
	if first.IsInTrash {
		text += fmt.Sprintf(", which is in the trash; 'pvesm trash empty %d' deletes it", first.VMID)
	}
	return text
}

// Clone returns the ID of a new volume of a guest that stands on a base: a
// linked clone.
func (c Catalog) Clone(ctx context.Context, text string, r Request, snapshot string) (made ID, err error) {
	err = with(ctx, c, text, "linked clones", func(ctx context.Context, at Located, p Cloner) error {
		if !at.can("clone", snapshot) {
			return fmt.Errorf("linked clones are %w", ErrUnsupported)
		}
		if err := c.CheckMarker(ctx, at.Config); err != nil {
			return err
		}
		r.Chosen = c.release(at.Config, at.Plugin, r.Chosen)
		charge := c.chargeWhenChosen(ctx, at.ID.Storage, &r, quota.Charge{Size: c.sizeOf(ctx, text)})
		name, err := p.Clone(ctx, at.Config, at.Volume, r, snapshot)
		made = ID{at.ID.Storage, name}
		charge.settle(ctx, made, err)
		return err
	})
	if err == nil {
		err = c.syncMade(made)
	}
	return made, err
}

// Rename gives a volume to a guest, under a free name or the one given, and
// returns its new ID.
func (c Catalog) Rename(ctx context.Context, text string, r Request) (made ID, err error) {
	if err := c.guard(ctx, text, Delete); err != nil {
		return ID{}, err
	}
	err = with(ctx, c, text, "renames", func(ctx context.Context, at Located, p Renamer) error {
		if !at.can("rename", "") {
			return fmt.Errorf("renaming volumes is %w", ErrUnsupported)
		}
		r.Chosen = c.release(at.Config, at.Plugin, r.Chosen)
		charge := c.chargeWhenChosen(ctx, at.ID.Storage, &r, quota.Charge{Size: c.sizeOf(ctx, text), Replaces: text})
		name, err := p.Rename(ctx, at.Config, at.Volume, r)
		made = ID{at.ID.Storage, name}
		charge.settle(ctx, made, err)
		return err
	})
	if err == nil {
		c.DeactivateAtEnd(ctx, made.String())
		err = c.syncMade(made)
	}
	return made, err
}

// A Copying asks for a full copy of a volume that nobody writes to.
type Copying struct {
	From     string // volume ID or path
	Snapshot string // of it; "" for its present state
	To       string // storage
	VMID     uint32 // owner of the copy
	Format   string // "" for the storage's own choice
	Name     string // "" for the next free one
	Limit    int64  // KiB/s; 0 for none
	Head     int64  // of a raw source, Fill copies only so many bytes; 0 for all
	Nested   bool   // a directory has subvolumes and no mounts inside it; see subvolumes.MustCross
	Meter    *progress.Meter

	SkipZFSControl bool // see mounts.ShowsZFSControl

	// InUse allows a raw source that a running VM writes to. The copy is then not of one moment.
	InUse bool
}

// Copy makes a full copy and returns its ID. A copy that fails is removed.
func (c Catalog) Copy(ctx context.Context, r Copying) (made ID, err error) {
	// Volumes only grow: the present size is enough for any snapshot.
	bytes, err := c.Size(ctx, r.From)
	if err != nil {
		return ID{}, err
	}
	made, err = c.Alloc(ctx, r.To, Request{VMID: r.VMID, Format: r.Format, Name: r.Name, Bytes: bytes})
	if err != nil {
		return ID{}, err
	}
	if err = c.Fill(ctx, r, made.String()); err != nil {
		// Also after ctx has ended: half a copy is none.
		err = errors.Join(err, c.Free(context.WithoutCancel(ctx), made.String()))
	}
	return made, err
}

// Convert copies what source leads to into a volume that exists and is as large,
// without changing its format. Limit is in KiB/s, 0 for none; the meter may be nil.
func (c Catalog) Convert(ctx context.Context, source Blockdev, text string, limit int64, m *progress.Meter) error {
	if err := image.CheckComplete(source.Path, source.Format, source.Dependencies); err != nil {
		return err
	}
	if err := c.ActivateVolumes(ctx, "", text); err != nil {
		return err
	}
	target, err := c.Blockdev(text, "")
	if err != nil {
		return err
	}
	argv := []string{"qemu-img", "convert", "-n", "-t", "none", "-T", "none"}
	if rate := space.Of(ctx, text).Rate(limit << 10); rate > 0 {
		argv = append(argv, "-r", strconv.FormatInt(rate, 10))
	}
	if source.Internal != "" {
		// What belongs to a snapshot is never written again, also while a guest goes on
		// writing to the image.
		argv = append(argv, "-U", "-l", "snapshot.name="+source.Internal)
	}
	if source.Unlocked {
		argv = append(argv, "-U")
	}
	isZeroed, err := c.StartsZeroed(ctx, text)
	if err != nil {
		return err
	}
	if isZeroed {
		argv = append(argv, "--target-is-zero")
	}
	command := host.Command{Confine: source.Files().ReadOnly().With(target.Files())}
	if m != nil {
		bytes, err := c.Size(ctx, text)
		if err != nil {
			return err
		}
		argv, command.Output = append(argv, "-p"), m.QEMU(bytes)
	}
	command.Argv = append(argv, "--image-opts", "--target-image-opts", source.ImageOpts(), target.ImageOpts())
	err = c.UnlessFull(ctx, text, func(ctx context.Context) error {
		_, err := c.Run.Run(ctx, command)
		return err
	})
	if err != nil {
		return fmt.Errorf("volume '%s': copy: %w", text, err)
	}
	return nil
}
