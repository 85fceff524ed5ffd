package qemu

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"etcpve/agents/guest/edit"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/live/hotplug"
	"etcpve/agents/qemu/prepare/cloudinit"
	"etcpve/cfs/format/guest"
)

// cloud is the cloud-init drive of a VM.
func (a *Agent) cloud(vmid uint32) cloudDrive {
	return cloudDrive{VMID: vmid, RunDir: a.RunDir, Volumes: a.Volumes}
}

// CloudInitOf returns what the cloud-init drive of a VM has to hold now. With hideSecrets,
// the password is masked and custom snippets, which often hold credentials, are left out.
func (a *Agent) CloudInitOf(ctx context.Context, vmid uint32, hideSecrets bool) (cloudinit.Data, error) {
	d, err := a.desiredNow(vmid)
	if err != nil {
		return cloudinit.Data{}, err
	}
	if hideSecrets {
		d.Config = maps.Clone(d.Config)
		delete(d.Config, "cicustom")
		if d.Config["cipassword"] != "" {
			d.Config["cipassword"] = edit.HiddenPassword
		}
	}
	return a.cloud(vmid).data(ctx, d.Config)
}

// UpdateCloudInit makes the drive of a VM anew; a guest that runs gets it as a new
// medium. That QEMU is spoken to by talk, for the agent that runs it has a
// connection of its own.
func (a *Agent) UpdateCloudInit(ctx context.Context, vmid uint32, talk func(ctx context.Context, command string, args, result any) error) error {
	unlock, err := a.locking().Lock(ctx, vmid)
	if err != nil {
		return fmt.Errorf("vm %d: %w", vmid, err)
	}
	defer unlock()
	d, err := a.desiredNow(vmid)
	if err != nil {
		return err
	}
	r, known, err := a.records().Load(vmid)
	if err != nil {
		return err
	}
	runs := known && r.Process.PID != 0 && host.Proc.Alive(r.Process)
	switch _, begun := a.byPIDFile(vmid); {
	case runs && cloudinit.Drive(r.Config) != "":
		machine := a.machine(vmid, d.Config)
		machine.QMP = talk
		err = a.changeOn(ctx, vmid, machine, Action{Desired: d, Change: hotplug.Action{Do: hotplug.CloudInit, Key: cloudinit.Drive(r.Config)}})
	case begun && !runs:
		err = errors.New("QEMU is still starting; try again in a moment")
	default: // no QEMU has the drive open
		err = a.fillCloudDrive(ctx, d)
	}
	if err != nil {
		return a.at(d, err)
	}
	return nil
}

// fillCloudDrive regenerates the cloud-init drive of a VM, which QEMU must not have open.
func (a *Agent) fillCloudDrive(ctx context.Context, d Desired) error {
	if err := a.cloud(d.VMID).fill(ctx, d.Config); err != nil {
		return err
	}
	a.noteCloudDrive(ctx, d)
	return nil
}

// noteCloudDrive records that the drive has the desired settings, so that no change waits. Only the
// list of pending values depends on that, so a failure is logged and does not fail a start.
func (a *Agent) noteCloudDrive(ctx context.Context, d Desired) {
	if cloudinit.Drive(d.Config) == "" {
		return
	}
	outdated := func(c *guest.Config) []string { return cloudinit.RecordKeys(c, d.inputs.Record.CloudInit) }
	if err := a.replaceCloudSection(ctx, d, outdated, cloudinit.Values(d.Config)); err != nil {
		a.Log.Warn("cannot record the settings of the cloud-init drive", "vmid", d.VMID, "err", err)
	}
}

// hasCloudRecord reports whether the VM's file has a record of its drive that the inventory lacks, and
// lines in it for which no change waits.
func (d Desired) hasCloudRecord() bool {
	return d.file != nil && d.inputs.Record.CloudInit == nil && len(cloudinit.RepeatedKeys(d.file)) > 0 && cloudinit.Drive(Settings(d.file)) != ""
}

// moveCloudRecord moves that record to the inventory. The lines of changes that wait stay until the drive has them.
func (a *Agent) moveCloudRecord(ctx context.Context, _ uint32, action Action) error {
	return a.replaceCloudSection(ctx, action.Desired, cloudinit.RepeatedKeys, cloudinit.OnDrive(action.Desired.file, nil))
}

// replaceCloudSection removes the outdated keys from [special:cloudinit], and records the drive's settings in the inventory.
func (a *Agent) replaceCloudSection(ctx context.Context, d Desired, outdated func(*guest.Config) []string, onDrive map[string]string) error {
	if len(outdated(d.file)) > 0 {
		err := a.files().Edit(ctx, d.VMID, func(now *guest.Config) error {
			cloudinit.RemoveKeys(now, outdated(now))
			return nil
		})
		if err != nil {
			return err
		}
	}
	return inventory.Update(ctx, a.Tree, d.VMID, func(r *inventory.Record) { r.CloudInit = onDrive })
}

// misplacedLines returns a warning for each setting that a user has written into [special:cloudinit].
func (d Desired) misplacedLines() (warnings []string) {
	if d.file == nil {
		return nil
	}
	for _, key := range cloudinit.MisplacedKeys(d.file, d.inputs.Record.CloudInit) {
		warnings = append(warnings, key+": this line is in [special:cloudinit], where it has no effect; move it above the first [section], or delete it")
	}
	return warnings
}
