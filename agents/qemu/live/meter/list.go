package meter

import (
	"fmt"
	"maps"
	"path/filepath"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/format/view"
)

// list returns the VMs of this round as they are configured. Where one runs, its
// CPUs and memory are those in effect.
func (m *Meter) list() (vms []VM, err error) {
	vmids, all := m.Rota.Next()
	if all {
		vmids, err = guestkit.Filed(m.Tree.Path(m.Dir), ".conf")
	}
	for _, vmid := range vmids {
		config, err := m.readConfig(vmid)
		if err != nil {
			continue // it may have gone meanwhile
		}
		vm := VM{VMID: vmid, Config: config}
		if process, running, ok := m.Running(vmid); ok {
			vm.Process, vm.Config = process, inForce(config, running)
		}
		vms = append(vms, vm)
	}
	return vms, err
}

// A meteredConfig is a file as Meter.Parse reads it.
type meteredConfig struct{ config cmdline.Config }

func (m *Meter) readConfig(vmid uint32) (cmdline.Config, error) {
	path := filepath.Join(m.Dir, fmt.Sprint(vmid, ".conf"))
	parsed, err := view.ParsedFile(view.Of(m.Tree), path, func(text string) meteredConfig { return meteredConfig{m.Parse(vmid, text)} })
	if parsed.config["use"] == "" {
		return parsed.config, err
	}
	text, err := m.Tree.ReadString(path) // its profile may have changed
	return m.Parse(vmid, text), err
}

// inForce is a configuration with what a running VM takes a restart for.
func inForce(written, running cmdline.Config) cmdline.Config {
	c := maps.Clone(written)
	for _, key := range []string{"memory", "sockets", "cores", "vcpus"} {
		delete(c, key)
		if value, ok := running[key]; ok {
			c[key] = value
		}
	}
	if running["balloon"] == "0" { // it has not the device
		c["balloon"] = "0"
	}
	return c
}
