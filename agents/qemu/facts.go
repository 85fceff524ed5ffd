package qemu

import (
	"cmp"
	"context"
	"fmt"
	"os"

	"etcpve/agents/kit/host"
	"etcpve/agents/network/bridgeport"
	"etcpve/agents/qemu/live/record"
	"etcpve/agents/qemu/machine"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/prepare/firmware"
	"etcpve/agents/qemu/prepare/hardware"
	"etcpve/cfs/format/section"
)

// scratch is where drives with snapshot=1 are written to: not into memory,
// which is what the usual run directory is.
func (a *Agent) scratch() string {
	if a.RunDir == defaultRun {
		return "/var/tmp/qemu-server"
	}
	return a.RunDir
}

// binaryFor is the QEMU that runs a guest.
func (a *Agent) binaryFor(c cmdline.Config) string {
	if arch := c["arch"]; arch != "" && arch != hardware.Arch() {
		return "qemu-system-" + arch
	}
	return a.Binary
}

// factsOf learns what does not change while the agent runs, once for each QEMU.
func (a *Agent) factsOf(binary string) (cmdline.Host, error) {
	a.mu.Lock()
	h, ok := a.facts[binary]
	a.mu.Unlock()
	if ok {
		return h, nil
	}
	h, err := a.inspect(binary)
	if h.Binary = binary; err == nil {
		a.mu.Lock()
		a.facts[binary] = h
		a.mu.Unlock()
	}
	return h, err
}

func (a *Agent) inspect(binary string) (cmdline.Host, error) {
	out, err := a.system.Run(context.Background(), host.Command{Argv: []string{binary, "--version"}})
	if err != nil {
		return cmdline.Host{}, err
	}
	release := machine.Release(string(out))
	if release == "" {
		return cmdline.Host{}, fmt.Errorf("%s --version: %q", binary, out)
	}
	mappings := hardware.Mappings{Tree: a.Tree, Node: a.Node}
	h := cmdline.Host{
		Binary: binary, RunDir: a.RunDir, Scratch: a.scratch(),
		Sealed: a.Sealed, Node: a.Node, Arch: hardware.Arch(), CPUVendor: hardware.CPUVendor(), AddressBits: hardware.AddressBits(), Encryption: hardware.Encryption(), Bridge: bridgeport.New().MTU,
		Functions: hardware.Functions, USB: mappings.USB, PCI: mappings.PCI, Directory: mappings.Directory,
	}
	h.QEMU = machine.VersionOf(release)
	_, err = os.Stat("/dev/vhost-net")
	h.VhostNet = err == nil
	if _, err := os.Stat("/dev/cdrom"); err == nil {
		h.CDROM = "/dev/cdrom"
	}
	return h, nil
}

// hostFor returns the facts for a VM that starts now, and its accelerator.
func (a *Agent) hostFor(ctx context.Context, c cmdline.Config) (cmdline.Host, string, error) {
	accel := a.accelerator(ctx, c)
	h, err := a.hostWith(accel, c)
	return h, accel, err
}

// hostWith returns the facts for a VM that has an accelerator.
func (a *Agent) hostWith(accel string, c cmdline.Config) (cmdline.Host, error) {
	h, err := a.factsOf(a.binaryFor(c))
	if err != nil && h.Binary != a.Binary && c["arch"] != "" {
		err = &cmdline.KeyError{Key: "arch", Err: err}
	}
	if err != nil {
		return h, err
	}
	h.KVM, h.Firmware = accel == record.KVM, firmware.Installed(a.Firmware)
	h.Models, err = a.cpuModels()
	return h, err
}

// cpuModels reads the cluster's own CPU models.
func (a *Agent) cpuModels() (map[string]cmdline.Options, error) {
	content, err := a.Tree.ReadFile("virtual-guest/cpu-models.conf")
	if missing(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	models := map[string]cmdline.Options{}
	for _, s := range section.ParseDocument(string(content), "").Sections {
		if s.Type != "cpu-model" {
			continue
		}
		model := cmdline.Options{}
		for _, e := range s.Entries {
			model[e.Key] = cmp.Or(e.Value, "1") // a key alone says yes
		}
		models[s.ID] = model
	}
	return models, nil
}
