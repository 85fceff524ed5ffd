package node

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"etcpve/agents/firewall/firewalltest"
	"etcpve/cfs/format/sdn"
)

func (r router) wantRejection(want string) {
	r.Helper()
	v, err := r.agent.loadVersions(nil, nil)
	r.must(err)
	if got := fmt.Sprint(v.Rejected); !strings.Contains(got, want) {
		r.Errorf("got the rejection %s, want %s", got, want)
	}
}

func (r router) wantAddress(address string, want bool) {
	r.Helper()
	out, err := exec.Command("ip", "-o", "address").Output()
	r.must(err)
	if strings.Contains(string(out), " "+address+"/") != want {
		r.Errorf("the node has %s: %v, want %v\n%s", address, !want, want, out)
	}
}

func TestTheSDNTakesNoAddressOfAnotherHost(t *testing.T) {
	if !firewalltest.InNamespace(t) {
		return
	}
	r := newRouter(t)
	r.save("nodes/n1/config", "network-timeout: 10\n")
	r.save(sdn.RunningFile, natZone)
	r.save(".members", `{"nodename":"n1","cluster":{"name":"c","quorate":1},"nodelist":{"n1":{"online":1},"n2":{"ip":"10.0.9.2"}}}`)
	r.save("corosync.conf", "totem {\nconfig_version: 1\n}\nnodelist {\nnode {\nname: n2\nnodeid: 2\nring0_addr: 10.0.9.2\nring1_addr: 10.10.0.1\nring2_addr: fd10::7\n}\n}\n")

	// The good version keeps its address, also if the node boots with a new one.
	shell(t, "ip link delete lan")
	next := strings.Replace(natZone, `"version":1`, `"version":2`, 1)
	r.save(sdn.RunningFile, next)
	r.wantRejection("<nil>")
	r.wantAddress("10.10.0.1", true)

	r.save(sdn.RunningFile, strings.Replace(next, "fd10::1", "fd10::7", 1))
	r.wantRejection("lan: fd10::7 is the address of the cluster member n2")
	r.wantAddress("fd10::7", false)
	r.wantAddress("fd10::1", true)

	r.save(sdn.RunningFile, `{"version":3,"fabrics":{"ids":{"f":{"type":"ospf_fabric","area":"0"},"f_n1":{"type":"ospf_node","interfaces":["name=eth2,ip=10.0.2.2/24"]}}}}`)
	r.wantRejection("eth2: the address 10.0.2.2 is in use")
	r.wantAddress("10.0.2.2", false)
	r.wantAddress("10.10.0.1", true)
}
