package qemu

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/live/hotplug"
	"etcpve/agents/qemu/prepare/cloudinit"
)

// cloud is the cloud-init drive of a VM.
func (a *Agent) cloud(vmid uint32) cloudDrive {
	return cloudDrive{VMID: vmid, Files: a.files(), RunDir: a.RunDir, Volumes: a.Volumes}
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
			d.Config["cipassword"] = "**********"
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
	switch _, begun := a.byPIDFile(vmid); {
	case known && r.Process.PID != 0 && host.Proc.Alive(r.Process):
		machine := a.machine(vmid, d.Config)
		machine.QMP = talk
		err = a.changeOn(ctx, vmid, machine, Action{Desired: d, Change: hotplug.Action{Do: hotplug.CloudInit, Key: cloudinit.Drive(r.Config)}})
	case begun:
		err = errors.New("QEMU is still starting; try again in a moment")
	default:
		if err = a.cloud(vmid).fill(ctx, d.Config); err == nil {
			err = a.cloud(vmid).note(ctx, d.Config)
		}
	}
	if err != nil {
		return a.at(d, err)
	}
	return nil
}
