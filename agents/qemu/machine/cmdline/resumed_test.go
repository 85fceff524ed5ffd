package cmdline_test

import (
	"slices"
	"strings"
	"testing"

	"etcpve/agents/qemu/live/state"
	"etcpve/agents/qemu/machine/cmdline"
)

// TestStateFindsTheHardwareItWasSavedOn compares the command line of a guest that
// goes on from a state with the one it had booted with.
func TestStateFindsTheHardwareItWasSavedOn(t *testing.T) {
	host, volume := plain()
	for _, c := range []struct{ config, mtu string }{
		{"ostype: l26\nnet0: virtio,bridge=vmbr0\nscsi0: local:1/a.raw\n", "net0=1500"},
		{"ostype: l26\nmachine: q35\nnet0: virtio,bridge=vmbr0\nusb0: spice\n", "net0=1500"},
		{"machine: pc-i440fx-6.0\nnet0: virtio,bridge=vmbr0\n", "net0=0"},
		{"machine: pc-i440fx-10.0,viommu=virtio\nnet1: virtio,bridge=vmbr0\n", "net1=0"},
		{"ostype: win10\nnet0: e1000,bridge=vmbr0\n", ""},
	} {
		booted, err := build(host, volume, c.config)
		if err != nil {
			t.Fatal(err)
		}
		name := host.QEMU.String()
		from := state.Resumption{Volume: "local:1/state.raw", Machine: "pc-i440fx-" + name, CPU: argument(booted.Args, "-cpu"), HostMTU: c.mtu}
		slower := host
		slower.Bridge = func(string) (int, bool) { return 1400, true } // since then
		resumed, err := cmdline.Build(cmdline.Guest{VMID: 100, Config: from.On(mainSection(c.config)), Volume: volume}, slower)
		if err != nil {
			t.Fatal(err)
		}
		got := from.Arguments(resumed.Args)
		want := append(slices.Clone(booted.Args), "-incoming", "defer")
		machine := slices.Index(want, "-machine") + 1
		before, _, _ := strings.Cut(want[machine], "type=")
		if !strings.HasPrefix(got[machine], before+"type="+from.Machine) {
			t.Errorf("%s-machine %s, want type %s", c.config, got[machine], from.Machine)
		}
		want[machine] = got[machine]
		if !slices.Equal(got, want) {
			t.Errorf("%sgot  %q\nwant %q", c.config, got, want)
		}
	}
}

// TestStateOfProxmoxVEPinsTheRules: its type says which rules made the guest.
func TestStateOfProxmoxVEPinsTheRules(t *testing.T) {
	host, volume := plain()
	for _, r := range []state.Resumption{{Machine: "pc-i440fx-6.2+pve0", CPU: "kvm64"}, {Machine: "pc-i440fx-6.2"}} {
		was, err := build(host, volume, "machine: pc-i440fx-6.2\nostype: l26\nnet0: virtio,bridge=vmbr0\n")
		if err != nil {
			t.Fatal(err)
		}
		now, err := cmdline.Build(cmdline.Guest{VMID: 100, Config: r.On(mainSection("ostype: l26\nnet0: virtio,bridge=vmbr0\n")), Volume: volume}, host)
		if err != nil || !slices.Equal(now.Args, was.Args) {
			t.Errorf("%+v: got %q\nwant %q, %v", r, now.Args, was.Args, err)
		}
	}
}

func argument(args []string, name string) string { return args[slices.Index(args, name)+1] }

// TestStateDecidesWhatDependsOnTheVersion resumes VMs without a pinned version on a QEMU that is newer than their state.
func TestStateDecidesWhatDependsOnTheVersion(t *testing.T) {
	host, volume := plain()
	host.QEMU = cmdline.Version{Major: 11, Minor: 1}
	const all = "pci.4 host_tunnel=off bridge-support=off ich9-intel-hda num_queues"
	for _, c := range []struct{ config, saved, want string }{
		{"", "pc-q35-11.1", all},
		{"", "pc-q35-10.0", "host_tunnel=off bridge-support=off ich9-intel-hda num_queues"},
		{"", "pc-q35-11.1+pve0", "pci.4 host_tunnel=off bridge-support=off ich9-intel-hda"},
		{"", "pc-q35-11.0+pve1", "host_tunnel=off bridge-support=off ich9-intel-hda"},
		{"", "pc-q35-11.0+pve0", "bridge-support=off ich9-intel-hda"},
		{"", "pc-q35-6.0+pve0", "ich9-intel-hda"},
		{"net0: virtio,host-tunnel=1\nmeta: creation-qemu=9.0.2", "pc-q35-11.1+pve0", "pci.4 ich9-intel-hda"},
		{"pci-layout: legacy", "pc-q35-11.1", "bridge-support=off num_queues"},
		{"pci-layout: legacy", "pc-q35-10.0+pve1", "bridge-support=off ich9-intel-hda"},
	} {
		from := state.Resumption{Machine: c.saved, CPU: "kvm64", Arrives: true}
		config := mainSection("machine: q35\nostype: l26\nnet0: virtio\nscsihw: virtio-scsi-pci\nscsi0: local:1/a.raw,queues=2\n" + c.config)
		command, err := cmdline.Build(cmdline.Guest{VMID: 100, Config: from.On(config), Volume: volume, Resumes: true}, host)
		got := slices.DeleteFunc(strings.Fields(all), func(part string) bool { return !strings.Contains(strings.Join(command.Args, " "), part) })
		if err != nil || strings.Join(got, " ") != c.want {
			t.Errorf("%q saved on %s: got %q, %v; want %s", c.config, c.saved, got, err, c.want)
		}
	}
}
