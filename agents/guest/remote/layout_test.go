package remote

import (
	"cmp"
	"testing"

	"etcpve/agents/kit/pcilayout"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

func TestAnArrivingVMKeepsItsPCILayout(t *testing.T) {
	for _, c := range []struct{ source, line, machine, cpu, want string }{
		{"Proxmox VE", "", "", "", "proxmox"},
		{"Proxmox VE, live", "", "pc-q35-10.0+pve1", "kvm64", "proxmox"},
		{"an older release, live", "", "pc-q35-10.0", "kvm64", "legacy"},
		{"this release", "pci-layout: legacy\n", "", "", "legacy"},
		{"this release, live", "pci-layout: proxmox\n", "pc-q35-10.0", "kvm64", "proxmox"},
	} {
		s := newSession(t)
		must(t, s.configure(t.Context(), command{Conf: "memory: 64\n" + c.line}))
		if c.machine != "" {
			must(t, s.recordRunningLayout(t.Context(), c.machine, c.cpu))
		}
		if got, err := pcilayout.Of(s.Tree, s.VMID, ""); got != c.want || err != nil || s.config.Main.Has(pcilayout.Key) {
			t.Errorf("from %s: got %q, %v and the file\n%swant %s without the setting", c.source, got, err, s.config.Text(), c.want)
		}
	}
}

func TestAVMIsSentOnlyWhereItsPCILayoutIsBuilt(t *testing.T) {
	proxmoxVE, older, current := reply{API: 3}, reply{API: 2, Sparse: 1}, reply{API: 3, Sparse: 1}
	for _, c := range []struct {
		config string
		target reply
		want   string // the setting that is sent
	}{
		{"machine: q35", current, "proxmox"}, {"machine: q35\npci-layout: legacy", current, "legacy"},
		{"machine: q35", older, "refused"}, {"machine: pc", older, "none"}, {"machine: q35\npci-layout: legacy", older, "none"},
		{"machine: q35\npci-layout: proxmox", proxmoxVE, "none"}, {"machine: q35\npci-layout: legacy", proxmoxVE, "refused"},
	} {
		config, _ := guest.Parse(layout.QEMU, 100, c.config+"\n")
		s := &sending{Job: newSession(t).Job, p: plan{config: config, online: true}}
		got := "refused"
		if s.offerLayout(c.target) == nil {
			got = cmp.Or(config.Main.Get(pcilayout.Key), "none")
		}
		if got != c.want {
			t.Errorf("%q to %+v: got %s, want %s", c.config, c.target, got, c.want)
		}
	}
}
