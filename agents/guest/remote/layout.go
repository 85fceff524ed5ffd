package remote

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"etcpve/agents/kit/pcilayout"
	"etcpve/cfs/layout"
)

// offerLayout adds a VM's PCI layout to the configuration that is sent, or refuses a target that cannot build it.
// The argument is the target's reply to the command version.
func (s *sending) offerLayout(target reply) error {
	if s.Kind != layout.QEMU {
		return nil
	}
	settings := s.p.config.Main
	name, err := pcilayout.Of(s.Tree, s.VMID, settings.Get(pcilayout.Key))
	if err != nil {
		return err
	}
	settings.Delete(pcilayout.Key)
	isProxmoxVE := target.Sparse == 0
	switch {
	case !isProxmoxVE && target.API >= identitySince:
		settings.Set(pcilayout.Key, name)
	case !pcilayout.Matters(settings):
	case !isProxmoxVE && name == pcilayout.Proxmox:
		return errors.New("the target cluster has a node with an older release, which cannot build the VM's PCI layout; upgrade all its nodes first")
	case isProxmoxVE && name == pcilayout.Legacy && s.p.online:
		return errors.New("the target cluster cannot build the VM's legacy PCI layout; set 'pci-layout: proxmox' and restart the VM first, as qm.conf(5) describes")
	case isProxmoxVE && name == pcilayout.Legacy:
		s.Log.Warnf("the VM has the legacy PCI layout, so its devices get other addresses on the target; see qm.conf(5)")
	}
	return nil
}

// recordLayout gives the incoming VM the PCI layout that it had. A source that names none is Proxmox VE,
// unless it has shown itself to be an older release of etcpve.
func (s *session) recordLayout(ctx context.Context) error {
	if s.Kind != layout.QEMU {
		return nil
	}
	unnamed := pcilayout.Proxmox
	if s.isFromEtcpve {
		unnamed = pcilayout.Legacy
	}
	return s.Tree.Retry(ctx, func() error { return pcilayout.Assign(ctx, s.Tree, s.VMID, cmp.Or(s.pciLayout, unnamed)) })
}

// recordRunningLayout is recordLayout once the state's hardware is known. Only etcpve names a CPU without a level of Proxmox VE.
func (s *session) recordRunningLayout(ctx context.Context, machine, cpu string) error {
	s.isFromEtcpve = s.isFromEtcpve || cpu != "" && !strings.Contains(machine, "+pve")
	return s.recordLayout(ctx)
}
