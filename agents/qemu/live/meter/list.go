package meter

import (
	"fmt"
	"maps"
	"path/filepath"
	"strings"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/layout"
)

// list returns the VMs of this round as they are configured. Where one runs, its
// CPUs and memory are those in effect.
func (m *Meter) list() (vms []VM, err error) {
	vmids, all := m.Rota.Next()
	if all {
		vmids, err = guestkit.Filed(m.Tree.Path(m.Dir), ".conf")
	}
	if m.configs.Parse == nil {
		m.configs.Parse = func(path string, content []byte) cmdline.Config {
			vmid, _ := layout.ParseVMID(strings.TrimSuffix(filepath.Base(path), ".conf"))
			return m.Parse(vmid, string(content))
		}
	}
	for _, vmid := range vmids {
		path := filepath.Join(m.Dir, fmt.Sprint(vmid, ".conf"))
		config, err := m.configs.Read(m.Tree, path)
		if config["use"] != "" { // its profile may have changed
			var content []byte
			content, err = m.Tree.ReadFile(path)
			config = m.Parse(vmid, string(content))
		}
		if err != nil {
			continue // it may have gone meanwhile
		}
		vm := VM{VMID: vmid, Config: config}
		if process, running, ok := m.Running(vmid); ok {
			vm.Process, vm.Config = process, inForce(config, running)
		}
		vms = append(vms, vm)
	}
	m.configs.Sweep()
	return vms, err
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
