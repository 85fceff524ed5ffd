// Package snapshot implements QEMU's part of VM snapshots; agents/guest/snapshot orders the steps.
//
// A running QEMU snapshots the image files that it has open, and the VM's state is saved to a
// separate volume.
package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/power"
	"etcpve/agents/guest/snapshot"
	"etcpve/agents/qemu/live/agentchannel"
	"etcpve/agents/qemu/live/hotplug/apply"
	"etcpve/agents/qemu/live/monitor"
	"etcpve/agents/qemu/live/state"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/node"
	"etcpve/agents/qemu/prepare/tpm"
	"etcpve/agents/storage"
	"etcpve/cfs/format/contenttype"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/tasks"
)

// A Driver does the work of one task. Its methods are not called at the same time.
type Driver struct {
	node.Node
	VM    uint32
	Say   func(format string, args ...any) // for the log of the task
	Alloc Allocator

	saving *state.Saving // between Begin and End, with the machine's state
	paused bool          // between Begin and End, without it

	syncTime string // whether a rollback sets the guest's clock; "" leaves it to the snapshot's setting
}

// Of returns the snapshots of a task's VM.
func Of(j job.Job) snapshot.Work {
	d := &Driver{Node: node.Of(j), VM: j.VMID, Say: j.Log.Printf, Alloc: j.Alloc}
	return snapshot.Work{Job: j, Live: live{d}, Memory: memory{d}, Behind: d.Behind, CheckDelete: live{d}.checkDelete,
		AfterCreate: func(ctx context.Context) { d.SyncClock(ctx, d.VM, d.Say) },
		BeforeRollback: func(c *guest.Config) { // the snapshot may be older than the setting
			d.syncTime = cmp.Or(j.Text(tasks.SyncTime), strconv.FormatBool(agentchannel.SyncsTime(c.Main.Get("agent"))))
		}}
}

type (
	live   struct{ *Driver }
	memory struct{ *Driver }
)

// open returns the key under which a running QEMU has a volume, and how; "" if it
// does not.
func (d *Driver) open(vmid uint32, volume string) (key string, b storage.Blockdev, err error) {
	devices, err := d.Devices(context.Background(), vmid)
	for key, has := range devices {
		if has == volume {
			b, err = d.Catalog.Blockdev(volume, "")
			return key, b, err
		}
	}
	return "", b, err
}

// Snapshot keeps the state of a volume that QEMU has open, if QEMU has to.
func (d live) Snapshot(ctx context.Context, v guest.Volume, name string) (bool, error) {
	if v.Bus == "tpmstate" {
		return true, d.holdTPM(ctx, func() error { return d.Catalog.Snapshot(ctx, v.Volume, name) })
	}
	key, b, err := d.open(d.VM, v.Volume)
	switch {
	case err != nil:
		return false, err
	case key != "" && b.Chain != nil:
		return true, d.onChain(ctx, key, v.Volume, func(c *chainedDisk) error { return c.extend(ctx, name) })
	case key != "" && b.QEMUSnapshots():
		return true, d.Command(ctx, d.VM, "blockdev-snapshot-internal-sync", map[string]any{"device": cmdline.NodeName(key), "name": name}, nil)
	}
	return false, nil
}

// Delete forgets a state of one.
func (d live) Delete(ctx context.Context, v guest.Volume, name string) (bool, error) {
	if v.Bus == "tpmstate" {
		return true, d.holdTPM(ctx, func() error { return d.Catalog.DeleteSnapshot(ctx, v.Volume, name) })
	}
	key, b, err := d.open(d.VM, v.Volume)
	if err == nil && key != "" && b.Chain != nil { // which completes an interrupted change of the chain
		err = d.Catalog.ActivateVolumes(ctx, "", v.Volume)
	}
	switch {
	case err != nil:
		return false, err
	case key != "" && b.Chain != nil:
		return true, d.onChain(ctx, key, v.Volume, func(c *chainedDisk) error { return c.shorten(ctx, name) })
	case key != "" && b.QEMUSnapshots():
		return true, d.Command(ctx, d.VM, "blockdev-snapshot-delete-internal-sync", map[string]any{"device": cmdline.NodeName(key), "name": name}, nil)
	}
	return false, nil
}

// checkDelete refuses a snapshot in a chain that the running QEMU is too old to delete.
func (d live) checkDelete(ctx context.Context, v guest.Volume, name string) error {
	key, b, err := d.open(d.VM, v.Volume)
	if err != nil || key == "" || b.Chain == nil {
		return nil // the deletion reports an error
	}
	return d.onChain(ctx, key, v.Volume, func(c *chainedDisk) error { return c.checkShortens(ctx, name) })
}

// holdTPM keeps the VM's TPM from writing to its image while the storage changes that.
func (d live) holdTPM(ctx context.Context, change func() error) error {
	return tpm.Hold(ctx, cmdline.TPMSocket(d.RunDir, d.VM), change)
}

// Recover lets a guest go on whose state nobody is saving any more.
func (d live) Recover(ctx context.Context) error {
	return state.Abort(ctx, Talker(d.Node, d.VM), true)
}

// Save allocates a volume for the state of the machine.
func (d memory) Save(ctx context.Context, c *guest.Config, snap *guest.Section, name string) error {
	if err := d.keepFrozen(ctx, c); err != nil {
		return err
	}
	volume, err := AllocState(ctx, d.Catalog, d.Driver.Alloc, c, name)
	if err != nil {
		return fmt.Errorf("cannot save the VM's memory: %w", err)
	}
	snap.Set("vmstate", volume)
	on, err := d.Hardware(ctx, c.VMID)
	if err != nil {
		return errors.Join(err, d.Catalog.Free(ctx, volume))
	}
	on.Note(snap)
	return nil
}

// keepFrozen pauses, in its power file, a VM that freeze still holds at its start. Saving its state
// ends QEMU's state prelaunch, and the agent would then let it run.
func (d memory) keepFrozen(ctx context.Context, c *guest.Config) error {
	if !c.Main.Bool(c.Kind, "freeze") {
		return nil
	}
	status, err := d.Status(ctx, c.VMID)
	if err != nil || status != "prelaunch" {
		return err
	}
	return power.Write(d.Tree, c.VMID, power.Paused)
}

// Begin makes the guest stand still, with its state saved if it is wanted.
func (d memory) Begin(ctx context.Context, vmid uint32, snap *guest.Section) error {
	volume := snap.Get("vmstate")
	if volume == "" {
		return d.pause(ctx, vmid)
	}
	d.Say("saving VM state and RAM")
	saving, err := Begin(ctx, d.Node, vmid, volume)
	d.saving = saving
	return err
}

func (d memory) pause(ctx context.Context, vmid uint32) error {
	status, err := d.Status(ctx, vmid)
	if err != nil || status != "running" {
		return err
	}
	d.paused = true
	return d.Command(ctx, vmid, "stop", nil, nil)
}

// End lets the guest go on.
func (d memory) End(ctx context.Context, vmid uint32, _ *guest.Section) error {
	saving := d.saving
	if d.saving = nil; saving != nil {
		if err := saving.FinishAndContinue(ctx); err != nil {
			return err
		}
		d.Say("completed saving the VM state")
		return nil
	}
	if !d.paused {
		return nil
	}
	d.paused = false
	return d.Command(ctx, vmid, "cont", nil, nil)
}

// Remove removes a saved state.
func (d memory) Remove(ctx context.Context, vmid uint32, volume string) error {
	err := d.Catalog.For(vmid).Free(ctx, volume)
	if errors.Is(err, storage.ErrNotOwner) {
		d.Say("the saved state is kept: %s", err)
		return nil
	}
	if err != nil {
		// An interrupted task may have removed it already, or not yet have made it.
		if _, e := d.Catalog.LookUp(ctx, volume); errors.Is(e, storage.ErrNoVolume) {
			d.Say("the saved state '%s' does not exist", volume)
			return nil
		}
	}
	return err
}

// resumeWait is how long a guest may take to come back.
const resumeWait = 10 * time.Minute

// Resume starts the guest in a saved state.
func (d memory) Resume(ctx context.Context, vmid uint32, volume string, on guestkit.Hardware) error {
	if err := d.ResumeFrom(vmid, state.Resumption{Volume: volume, Machine: on.Machine, CPU: on.CPU, HostMTU: on.HostMTU}); err != nil {
		return err
	}
	return d.WithSyncTime(vmid, d.syncTime, func() error {
		since, err := d.Node.Begin(ctx, vmid, power.Running)
		if err != nil {
			return err
		}
		if err := d.AwaitStart(ctx, vmid, since, resumeWait); err != nil {
			return err
		}
		d.LogWarnings(vmid)
		return nil
	})
}

// stateOverhead is the room, in bytes, for the state of devices.
const stateOverhead = int64(500) << 20

// An Allocator makes a volume on a storage, and notes for whom.
type Allocator func(ctx context.Context, storageID string, r storage.Request) (string, error)

// AllocState allocates a volume for the state of a machine and returns its ID.
func AllocState(ctx context.Context, catalog storage.Catalog, alloc Allocator, c *guest.Config, name string) (string, error) {
	id, err := StateStorage(catalog, c)
	if err != nil {
		return "", err
	}
	file := fmt.Sprintf("vm-%d-state-%s", c.VMID, name)
	_, plugin, err := catalog.Find(id)
	if err != nil {
		return "", err
	}
	// Storages that keep files want an ending, all others none.
	if _, err := plugin.Parse(fmt.Sprintf("%d/%s.raw", c.VMID, file)); err == nil {
		file += ".raw"
	}
	memory := int64(guest.Memory(c.Kind, c.Main)) << 20
	return alloc(ctx, id, storage.Request{VMID: c.VMID, Format: "raw", Name: file, Bytes: 2*memory + stateOverhead, IsOverwritten: true}) // only what was written is read
}

// StateStorage chooses where the state of a machine goes: where the
// configuration says, else beside the guest's disks, on a shared storage rather
// than on one of this node.
func StateStorage(c storage.Catalog, config *guest.Config) (string, error) {
	if id := config.Main.Get("vmstatestorage"); id != "" {
		return id, nil
	}
	own := ""
	for _, v := range guest.Volumes(config.Kind, config.Main) {
		id, _, ok := v.Storage()
		if !ok || v.IsCDROM() {
			continue
		}
		s, _, err := c.Find(id)
		switch {
		case err != nil || s.Keeps(contenttype.VMState) != nil || !s.MakesDevices():
		case s.Shared():
			return id, nil
		case own == "":
			own = id
		}
	}
	if own != "" {
		return own, nil
	}
	if s, _, err := c.Find("local"); err != nil || s.Keeps(contenttype.VMState) != nil {
		return "", errors.New("neither the storages of the VM's disks nor 'local' take its saved memory; set vmstatestorage to a storage with the content type images or vm-state")
	}
	return "local", nil
}

// Begin begins to save the state of a machine into a volume.
func Begin(ctx context.Context, p node.Node, vmid uint32, volume string) (*state.Saving, error) {
	devices := p.Catalog.Devices()
	if err := devices.ActivateVolumes(ctx, "", volume); err != nil {
		return nil, err
	}
	b, err := devices.Blockdev(volume, "")
	if err != nil {
		return nil, err
	}
	if b.Path == "" {
		return nil, fmt.Errorf("volume '%s': a saved VM state needs a file or block device", volume)
	}
	r, _, err := p.Record(vmid)
	if err == nil {
		err = p.QMP(ctx, vmid, func(m *monitor.Monitor) error { return apply.Machine{QMP: m.Run}.RemoveStrays(ctx, r.Config) })
	}
	if err != nil {
		return nil, err
	}
	socket, err := p.PrivateFile(vmid, "state")
	if err != nil {
		return nil, err
	}
	return state.Begin(ctx, Talker(p, vmid), socket, b.Path)
}

// Talker runs commands against a VM.
func Talker(p node.Node, vmid uint32) state.Talker {
	return func(ctx context.Context, command string, args map[string]any, result any) error {
		return p.Command(ctx, vmid, command, args, result)
	}
}
