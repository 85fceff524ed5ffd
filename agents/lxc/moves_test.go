package lxc

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/guest/nextstart/movetest"
	"etcpve/agents/guest/power"
	"etcpve/agents/lxc/record"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

func TestNoPlanUnplugsWhatMovesToAnotherKey(t *testing.T) {
	mounts := movetest.Class{Keys: strings.Fields("mp0 mp1 mp2 mp3 mp4"), Unknown: "pm0"}
	cards := movetest.Class{Keys: strings.Fields("net0 net1 net2"), Unknown: "nte0"}
	devices := movetest.Class{Keys: strings.Fields("dev0 dev1 dev2"), Unknown: "dve0"}
	for i := range 2 {
		volume, dir, mac := fmt.Sprintf("local:100/vm-100-disk-%d.raw", i), fmt.Sprint("/srv/", i), fmt.Sprintf("BC:24:11:00:00:A%d", i)
		mounts.Values = append(mounts.Values, []string{volume + ",mp=/v" + dir, "mp=/data,volume=" + volume}, []string{dir + ",mp=" + dir, dir + "/,mp=/data"})
		cards.Values = append(cards.Values, []string{fmt.Sprintf("name=eth%d,hwaddr=%s", i, mac), fmt.Sprintf("name=lan%d,hwaddr=%s", i, strings.ToLower(mac))})
		devices.Values = append(devices.Values, []string{fmt.Sprint("/dev/ttyS", i), fmt.Sprint("mode=0666,path=/dev/ttyS", i)})
	}
	movetest.Run(t, nil, []movetest.Class{mounts, cards, devices}, func(inEffect map[string]string, text string) (steps []movetest.Step, pending []string) {
		file, _ := guest.Parse(layout.LXC, 100, text)
		d := Desired{VMID: 100, Text: []byte(text), Main: file.Main, Config: record.Values(file.Main), Request: power.Request{Power: power.Running}, file: file}
		d.inputs.Config = file
		actions, run := plan(d, State{Known: true, Alive: true, Record: record.Record{Begun: true, Config: inEffect}})
		for _, a := range actions {
			steps = append(steps, movetest.Step{Key: a.Change.Key, Value: a.Change.Value})
		}
		for _, p := range run.Pending {
			pending = append(pending, p.Key)
		}
		return steps, pending
	})
}

func TestARunningContainerKeepsWhatMovesToAnotherKey(t *testing.T) {
	n := newNode(t)
	mount := func(name string) string {
		n.must(os.WriteFile(filepath.Join(n.dir(name), name), nil, 0o644))
		return n.dir(name) + ",mp=/" + name + "\n"
	}
	base, a, b := "rootfs: "+n.busybox("box", true)+"\nunprivileged: 1\n", mount("a"), mount("b")
	card := "name=eth0,hwaddr=BC:24:11:00:00:01,bridge=" + n.bridge() + "\n"
	n.conf(base + "mp1: " + a + "mp3: " + b + "net0: " + card)
	n.power(power.Running)
	n.await("guest: running")
	const look = "ls /a/a /b/b; cat /sys/class/net/eth0/ifindex"
	started := n.in("sh", "-c", look)

	for _, c := range []struct{ lines, status string }{
		{"mp0: " + a + "mp1: /mistyped" + b + "net0: " + card, "pending: mp3: waits for a restart, its path moves to mp1"},
		{"mp0: " + a + "mp1: " + b + "net1: " + card, "pending: mp3: waits for a restart, its volume moves to mp1"},
		{"mp1: " + a + "pm3: " + b + "nte0: " + card, "under the unknown key 'nte0'"},
		{"mp1: /mistyped,mp=/c\nnet0: " + card, "it is kept until mp1 can be mounted"},
		{"mp1: " + a + "mp3: " + b + "net0: " + card, "state: applied"},
	} {
		n.conf(base + c.lines)
		n.await(c.status)
		n.expect(look, started)
	}
}
