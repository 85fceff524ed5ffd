package qemu

import (
	"context"
	"errors"
	"maps"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/live/hotplug"
	"etcpve/agents/qemu/live/record"
	"etcpve/agents/qemu/live/state"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/prepare/hardware"
	"etcpve/agents/qemu/prepare/hugepages"
	"etcpve/agents/qemu/prepare/passthrough"
	"etcpve/agents/storage"
)

// raise prepares the node for a VM and starts its QEMU, without letting the guest run yet. It calls
// checked once the configuration is known to give a command line, and only then reserves resources
// of the node. It releases those resources if the start fails.
func (a *Agent) raise(ctx context.Context, vmid uint32, action Action, d Desired, from state.Resumption, checked func() error) (cmdline.Command, error) {
	if err := a.admitNICs(ctx, vmid, d); err != nil {
		return cmdline.Command{}, err
	}
	command, accel, err := a.build(ctx, vmid, d, from, nil)
	if err != nil {
		return command, err
	}
	usbWarnings, err := a.checkUSB(ctx, vmid, d.Config)
	if err != nil {
		return command, err
	}
	if err := checked(); err != nil {
		return command, err
	}
	// Written first, so that whatever ends this agent now, the next one finds its VM.
	rec := record.Record{Config: d.Config, Accel: accel, ProxmoxMachine: from.ProxmoxMachine(), Warnings: command.Warnings, Confinement: describeConfinement(command)}
	for _, key := range command.Restricted {
		rec.SetBlock(key, record.Restricted)
	}
	if command.LargerStore {
		rec.Config = maps.Clone(d.Config)
		rec.Config["efidisk0"] = withLargerStore(d.Config["efidisk0"])
	}
	if err := a.records().Save(vmid, rec); err != nil {
		return command, err
	}
	// The pages come first, because the node does not get a PCI device back after a failed start.
	err = a.hugePages().Provide(ctx, vmid, command.Pages, func() (err error) {
		if len(command.PCI) > 0 {
			devices, warnings, err := a.hostDevices().Acquire(ctx, vmid, command.PCI)
			if err == nil {
				command, _, err = a.build(ctx, vmid, d, from, devices)
			}
			if err != nil {
				return err
			}
			command.Warnings = append(command.Warnings, warnings...)
		}
		rec.Process, err = a.launch(ctx, vmid, &command, d, from.Arrives)
		return err
	})
	if err != nil {
		return command, a.failStart(ctx, vmid, action, err)
	}
	rec.Warnings = append(usbWarnings, command.Warnings...)
	return command, a.records().Save(vmid, rec)
}

// releaseHost gives back the PCI devices and huge pages of a VM whose QEMU has ended.
func (a *Agent) releaseHost(ctx context.Context, vmid uint32, r record.Record) (err error) {
	if len(r.Config.Indexed("hostpci")) > 0 {
		err = a.hostDevices().Release(ctx, vmid)
	}
	if r.Config["hugepages"] != "" && !r.Config.Bool("keephugepages", false) {
		err = errors.Join(err, a.hugePages().Release(ctx, vmid))
	}
	return err
}

func (a *Agent) hugePages() hugepages.Pool {
	return hugepages.Pool{Sys: "/sys", Dir: a.RunDir, MountDir: cmdline.HugeDir, Run: a.system.Run}
}

func (a *Agent) hostDevices() passthrough.Node {
	return passthrough.Node{
		Sys: "/sys", Proc: "/proc", Dir: a.RunDir, Run: a.system.Run, ActiveVMs: a.activeVMs,
		ClusterInterfaces: func(ctx context.Context) ([]string, error) { return passthrough.ClusterInterfaces(ctx, a.Tree, a.Node) },

		AddressedInterfaces: passthrough.AddressedInterfaces, VolumeGroups: a.volumeGroups,
	}
}

// volumeGroups returns the node's LVM storages by the names of their volume groups.
func (a *Agent) volumeGroups() (map[string]string, error) {
	storages, err := storage.Catalog{Tree: a.Tree, Node: a.Node}.Configs()
	groups := map[string]string{}
	for _, s := range storages {
		if name := s.Value("vgname"); name != "" {
			groups[name] = s.ID
		}
	}
	return groups, err
}

// checkUSB refuses the USB devices in a configuration that the node needs itself, and warns of those of other VMs.
func (a *Agent) checkUSB(ctx context.Context, vmid uint32, c cmdline.Config) (warnings []string, err error) {
	for _, key := range c.Indexed("usb") {
		warning, err := a.hostDevices().CheckUSB(ctx, vmid, a.usbDevice(c, key))
		if err != nil {
			return nil, &cmdline.KeyError{Key: key, Err: err}
		}
		if warning != "" {
			warnings = append(warnings, key+": "+warning)
		}
	}
	return warnings, nil
}

// usbDevice returns the device of the node that a usb key names. It returns "" for a bad setting
// or mapping, which the command line reports.
func (a *Agent) usbDevice(c cmdline.Config, key string) string {
	o, _ := c.Options(key, "host")
	if o["mapping"] == "" {
		return o["host"]
	}
	device, _ := hardware.Mappings{Tree: a.Tree, Node: a.Node}.USB(o["mapping"])
	return device
}

// activeVMs returns the VMs that run or are being started.
func (a *Agent) activeVMs() (map[uint32]passthrough.VM, error) {
	vmids, err := a.records().VMIDs()
	active := map[uint32]passthrough.VM{}
	for _, vmid := range vmids {
		r, ok, err := a.records().Load(vmid)
		var vm passthrough.VM
		switch {
		case err != nil, ok && r.Process.PID == 0: // unknown is not stopped
		case ok && host.Proc.Alive(r.Process):
			vm.Args, _ = host.Proc.Argv(r.Process) // none if it has just ended
		default:
			continue
		}
		for _, drive := range r.Config.Volumes() {
			if strings.HasPrefix(drive.Volume, "/dev/") {
				vm.Devices = append(vm.Devices, drive.Volume)
			}
		}
		for _, key := range r.Config.Indexed("usb") {
			vm.USB = append(vm.USB, a.usbDevice(r.Config, key))
		}
		active[vmid] = vm
	}
	return active, err
}

// An applyFunc carries out a hot-plug, which is not done while the guest still holds the device.
type applyFunc = func(context.Context, hotplug.Action) (done bool, err error)

// withHugePages wraps a change of a running VM's memory, so that added DIMMs find their huge pages
// and those of removed DIMMs are given back.
func (a *Agent) withHugePages(vmid uint32, apply applyFunc) applyFunc {
	return func(ctx context.Context, c hotplug.Action) (done bool, err error) {
		r, err := a.records().Must(vmid)
		if err != nil {
			return false, err
		}
		wanted := maps.Clone(r.Config)
		wanted[c.Key] = c.Value
		pageMiB, err1 := r.Config.HugePageMB()
		before, err2 := r.Config.MemoryMB()
		after, err3 := wanted.MemoryMB()
		if errors.Join(err1, err2, err3) != nil || pageMiB == 0 {
			return apply(ctx, c)
		}
		if after < before {
			if done, err = apply(ctx, c); err != nil || !done {
				return false, err
			}
			return true, a.hugePages().Shrink(ctx, vmid, cmdline.Pages{KiB: pageMiB << 10, Count: (before - after) / pageMiB})
		}
		err = a.hugePages().Provide(ctx, vmid, cmdline.Pages{KiB: pageMiB << 10, Count: (after - before) / pageMiB}, func() (err error) {
			done, err = apply(ctx, c)
			return err
		})
		return done, err
	}
}
