package methods

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/host/hosttest"
	"etcpve/agents/kit/method/methodtest"
	"etcpve/agents/kit/task"
	"etcpve/agents/rest/resttest"
	"etcpve/cfs/format/interfaces"
)

func TestMethodsAreThoseOfProxmoxVE(t *testing.T) { methodtest.Check(t, Table(Options{}), nil) }

const before = `auto lo
iface lo inet loopback

iface eth0 inet manual

auto vmbr0
iface vmbr0 inet static
	address 10.0.0.2/24
	gateway 10.0.0.1
	bridge-ports eth0
	bridge-stp off
	bridge-fd 0
	post-up echo 1 > /proc/sys/net/ipv4/ip_forward

source /etc/network/interfaces.d/*
`

func options(t *testing.T, tree *resttest.Tree, transcript string) Options {
	return Options{Tree: tree.Dir, Node: "n1", Etc: filepath.Join(tree.Dir, "network"), Root: t.TempDir(), Run: hosttest.New(t, transcript), Patience: 300 * time.Millisecond,
		Links: func() (map[string]interfaces.Link, error) {
			return map[string]interfaces.Link{"lo": {}, "eth0": {Hardware: true, Active: true}, "eth1": {Hardware: true}, "vmbr0": {Active: true}}, nil
		}}
}

// TestChangesWait until they are applied or forgotten.
func TestChangesWait(t *testing.T) {
	tree := resttest.NewTree(t)
	tree.Put("network/interfaces", before)
	diff := "$ diff -b -N -u " + tree.Dir + "/network/interfaces " + tree.Dir + "/network/interfaces.new\n> +auto vmbr1\n= 1\n"
	s := tree.Serve(Table(options(t, tree, diff)))
	vmbr1 := "iface=vmbr1&type=bridge&autostart=1&bridge_ports=eth1&cidr=10.1.0.1/24&comments=for+guests%0Awith+care"
	s.Want([][3]string{
		{"GET /nodes/n1/network?type=any_bridge", `[{"active":1,"address":"10.0.0.2","autostart":1,"bridge_fd":"0","bridge_ports":"eth0","bridge_stp":"off","cidr":"10.0.0.2/24",` +
			`"families":["inet"],"gateway":"10.0.0.1","iface":"vmbr0","method":"static","method6":"manual","netmask":"24",` +
			`"options":["post-up echo 1 > /proc/sys/net/ipv4/ip_forward"],"priority":4,"type":"bridge"}]}`, `[]}`},
		{"POST /nodes/n1/network " + vmbr1, `null}`, `null,"message":"Permission check failed (/nodes/n1, Sys.Modify)"`},
		{"POST /nodes/n1/network " + vmbr1, `null,"message":"Parameter verification failed.\n","errors":{"iface":"interface already exists"}`, ""},
		{"POST /nodes/n1/network iface=vmbr2&type=bridge&bridge_ports=eth1", `null,"message":"vmbr2: bridge_ports: eth1 is already used on interface 'vmbr1'","errors":{"bridge_ports":"vmbr2: eth1 is already used on interface 'vmbr1'"}`, ""},
		{"POST /nodes/n1/network iface=vmbr2&type=bridge&gateway=10.0.0.1", `null,"message":"Parameter verification failed.\n","errors":{"gateway":"Default gateway already exists on interface 'vmbr0'."}`, ""},
		{"POST /nodes/n1/network iface=vlan7&type=vlan&vlan-raw-device=eth9", `null,"message":"vlan7: vlan-raw-device: 'eth9' is not an interface of this node","errors":{"vlan-raw-device":"vlan7: 'eth9' is not an interface of this node"}`, ""},
		{"PUT /nodes/n1/network/vmbr1 type=bridge&autostart=1&bridge_ports=eth1&cidr6=fd00::1/64&delete=comments", `null}`, ""},
		{"PUT /nodes/n1/network/vmbr7 type=bridge", `null,"message":"Parameter verification failed.\n","errors":{"iface":"interface does not exist"}`, ""},
		{"GET /nodes/n1/network/vmbr1", `{"address6":"fd00::1","autostart":1,"bridge_fd":"0","bridge_ports":"eth1","bridge_stp":"off","cidr6":"fd00::1/64","families":["inet6"]`, ""},
		{"GET /nodes/n1/network?type=bond", `[],"changes":"+auto vmbr1\n"}`, ""},
	})
	if got := tree.Read("network/interfaces"); got != before {
		t.Errorf("changed before it is applied:\n%s", got)
	}
	for _, kept := range []string{"\tpost-up echo 1 > /proc/sys/net/ipv4/ip_forward\n", "\nsource /etc/network/interfaces.d/*\n",
		"auto vmbr1\niface vmbr1 inet6 static\n\taddress fd00::1/64\n\tbridge-ports eth1\n\tbridge-stp off\n\tbridge-fd 0\n\n"} {
		if got := tree.Read("network/interfaces.new"); !strings.Contains(got, kept) {
			t.Errorf("%q is missing in\n%s", kept, got)
		}
	}
	s.Want([][3]string{
		{"DELETE /nodes/n1/network/vmbr1", `null}`, ""},
		{"DELETE /nodes/n1/network", `null}`, ""},
		{"DELETE /nodes/n1/network", `null}`, ""},
		{"GET /nodes/n1/network?type=bond", `[]}`, ""},
	})
}

// cutting loses the cluster with each reload.
type cutting struct {
	Runner
	cut func()
}

func (c cutting) Run(ctx context.Context, command host.Command) ([]byte, error) {
	if command.Argv[1] == "-a" {
		c.cut()
	}
	return c.Runner.Run(ctx, command)
}

// TestApplied: what cuts the node off from its cluster is taken back.
func TestApplied(t *testing.T) {
	member := `{"nodename":"n1","version":3,"cluster":{"name":"c","version":1,"nodes":2,"quorate":1},"nodelist":{"n1":{"id":1,"online":1,"ip":"10.0.0.2"}}}`
	for name, c := range map[string]struct {
		transcript, want string
		cut              bool
	}{
		"fine":    {"$ ifreload --help\n$ ifreload -a\n> up\n", "", false},
		"missing": {"$ ifreload --help\n! not found\n= 127\n", "requires ifupdown2", false},
		"refused": {"$ ifreload --help\n$ ifreload -a\n! no such device\n= 1\n$ ifreload -a\n", "no such device", false},
		"cut off": {"$ ifreload --help\n$ ifreload -a\n$ ifreload -a\n", "could not reach its cluster", true},
	} {
		t.Run(name, func(t *testing.T) {
			tree := resttest.NewTree(t)
			tree.Put(".members", member)
			tree.Put("network/interfaces", before)
			next := strings.Replace(before, "10.0.0.2/24", "10.0.0.3/24", 1)
			tree.Put("network/interfaces.new", next)
			o := options(t, tree, c.transcript)
			if c.cut {
				o.Run = cutting{o.Run, func() { tree.Put(".members", strings.Replace(member, `"quorate":1`, `"quorate":0`, 1)) }}
			}
			err := Reload(o, nil)(t.Context(), task.Request{Type: Task, ID: networking}, &task.Log{})
			if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("%v, want %q", err, c.want)
			}
			is, waits := tree.Read("network/interfaces"), ""
			if text, err := os.ReadFile(filepath.Join(tree.Dir, "network/interfaces.new")); err == nil {
				waits = string(text)
			}
			if c.want == "" {
				for _, dir := range []string{"run/network", "etc/iproute2/rt_tables.d"} {
					if _, err := os.Stat(filepath.Join(o.Root, dir)); err != nil {
						t.Errorf("ifupdown2 would fail: %v", err)
					}
				}
				if !strings.Contains(is, "10.0.0.3/24") || !strings.Contains(is, guests) || waits != "" {
					t.Errorf("%s\nwaits: %s", is, waits)
				}
			} else if is != before || !strings.Contains(waits, "10.0.0.3/24") {
				t.Errorf("%s\nwaits: %s", is, waits)
			}
		})
	}
}
