package qemu

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/guest/nextstart/movetest"
	"etcpve/agents/guest/power"
	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/live/record"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

func TestNoPlanUnplugsWhatMovesToAnotherKey(t *testing.T) {
	disks := movetest.Class{Keys: strings.Fields("scsi0 scsi1 scsi2 virtio0 virtio1 sata0 ide0"), Unknown: "scis0", Values: [][]string{{"/dev/sdb", "/dev//sdb,backup=0"}}}
	cards := movetest.Class{Keys: strings.Fields("net0 net1 net2 net3"), Unknown: "nte0"}
	for i := range 3 {
		volume, mac := fmt.Sprintf("local:100/vm-100-disk-%d.raw", i), fmt.Sprintf("BC:24:11:00:00:A%d", i)
		disks.Values = append(disks.Values, []string{volume, "iops=9,file=" + volume})
		cards.Values = append(cards.Values, []string{"virtio=" + mac, "virtio=" + strings.ToLower(mac), "model=e1000,macaddr=" + mac})
	}
	movetest.Run(t, map[string]string{"scsihw": "virtio-scsi-pci"}, []movetest.Class{disks, cards}, func(inEffect map[string]string, text string) (steps []movetest.Step, pending []string) {
		file, _ := guest.Parse(layout.QEMU, 100, text)
		d := Desired{VMID: 100, Text: []byte(text), Config: Settings(file), Request: power.Request{Power: power.Running}, file: file}
		d.inputs.Config = file
		s := State{Known: true, Status: "running", Devices: map[string]bool{}, Record: record.Record{Process: host.Process{PID: 1}, Begun: true, Config: inEffect}}
		for key := range inEffect {
			s.Devices[key] = true
		}
		actions, run := plan(d, s)
		for _, a := range actions {
			steps = append(steps, movetest.Step{Key: a.Change.Key, Value: a.Change.Value})
		}
		for _, p := range run.Pending {
			pending = append(pending, p.Key)
		}
		return steps, pending
	})
}

func TestARunningVMKeepsWhatMovesToAnotherKey(t *testing.T) {
	n := newNode(t)
	disk, card := n.image("vm-100-disk-0.raw"), "virtio=BC:24:11:00:00:01"
	with := func(lines ...string) { n.conf(slices.Concat(small, lines)...) }
	with("scsi0: "+disk, "net0: "+card, "boot: order=scsi0")
	n.power(power.Running)
	n.begin()
	n.awaitStatus("guest", "running")

	with("sata0: "+disk, "nte0: "+card, "boot: order=sata0", "scsi1: "+n.image("vm-100-disk-1.raw"))
	n.awaitStatus("pending", "boot: needs restart, like sata0; "+
		"net0: its MAC address is kept until the next start, because the file has it in line 6 under the unknown key 'nte0'; "+
		"sata0: needs restart, its volume is in use as scsi0; scsi0: needs restart, its volume moves to sata0")
	var bootIndex int
	n.qmp("qom-get", map[string]any{"path": "/machine/peripheral/scsi0", "property": "bootindex"}, &bootIndex)
	if d := n.devices(); !d["net0"] || !d["scsi1"] || bootIndex < 0 {
		t.Errorf("devices %v and boot index %d, want net0, scsi1 and a bootable scsi0", d, bootIndex)
	}

	with("scsi0: "+disk, "net0: "+card, "boot: order=scsi0")
	n.settled()

	with("virtio0: "+disk, "net1: "+card)
	n.await("the move to wait", func() bool { return strings.Contains(n.status("pending"), "moves to virtio0") })
	if d := n.devices(); !d["scsi0"] || d["virtio0"] || d["net1"] {
		t.Errorf("devices %v, want them as at the start", d)
	}
	n.qmp("quit", nil, nil)
	n.awaitStatus("guest", "stopped")
	n.power(power.Running)
	n.awaitStatus("guest", "running")
	if d := n.devices(); d["scsi0"] || !d["virtio0"] || !d["net1"] {
		t.Errorf("devices %v after a restart, want virtio0 and net1", d)
	}
}
