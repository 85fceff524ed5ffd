package provision

import (
	"context"
	"fmt"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/machine"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// release is that of the node's QEMU for an architecture, "" if there is none.
func (j Work) release(ctx context.Context, arch string) string {
	if arch == "" {
		arch = "x86_64"
	}
	said, err := j.Catalog.Run.Run(ctx, host.Command{Argv: []string{"qemu-system-" + arch, "--version"}})
	if err != nil {
		return "" // guests can be made on a node that runs none
	}
	return machine.Release(string(said))
}

// pinWindows gives a new Windows guest the machine version of today for good: it
// takes the one of a later QEMU for new hardware.
func (j Work) pinWindows(s *guest.Section, release string) error {
	names := map[string]string{"": "pc-i440fx", "pc": "pc-i440fx", "q35": "pc-q35", "virt": "virt"}
	options, err := s.Values(layout.QEMU, "machine")
	if err != nil {
		return fmt.Errorf("machine: %w", err)
	}
	name, open := names[options["type"]]
	windows := strings.HasPrefix(s.Get("ostype"), "w")
	if !windows || !open || release == "" || s.Get("arch") == "aarch64" && options["type"] == "" {
		return nil
	}
	if options == nil {
		options = schema.Values{}
	}
	options["type"] = name + "-" + machine.VersionOf(release).String()
	s.Set("machine", guest.Keys(layout.QEMU)["machine"].Format.Keys.Print(options))
	j.Log.Printf("pinning machine type to '%s' for Windows guest OS", options["type"])
	return nil
}
