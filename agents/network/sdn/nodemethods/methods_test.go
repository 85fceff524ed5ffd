package nodemethods

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/kit/method"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/network/sdn/frr"
	"etcpve/agents/network/sdn/status"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/mounted"
)

// auditor has SDN.Audit on one path and below it.
type auditor string

func (a auditor) Check(_ method.Caller, path string, privileges ...string) error {
	if !strings.HasPrefix(path+"/", string(a)+"/") || !slices.Contains(privileges, "SDN.Audit") {
		return errors.New("denied " + path)
	}
	return nil
}

func (a auditor) CheckAny(c method.Caller, path string, privileges ...string) error {
	return a.Check(c, path, privileges...)
}

func TestAUserSeesOnlyTheirZone(t *testing.T) {
	const running = `{"zones":{"ids":{"mine":{"type":"simple"},"other":{"type":"simple"}}},
		"vnets":{"ids":{"aa":{"type":"vnet","zone":"mine"},"bb":{"type":"vnet","zone":"mine"},"cc":{"type":"vnet","zone":"other"}}}}`
	tree := pvefs.At(mounted.Node(t, "n1"))
	failed := status.State{Name: status.Error, Reason: "no bridge"}
	err := errors.Join(os.WriteFile(tree.Path(sdn.RunningFile), []byte(running), 0o644),
		reconcile.Publisher{Tree: tree, Node: "n1"}.Publish(reconcile.Report{Path: sdn.RunningFile, Content: []byte(running), PerNode: true,
			Lines: []reconcile.Line{status.State{Name: status.Error}.Line("zone mine"), failed.Line("vnet bb")}}, nil))
	if err != nil {
		t.Fatal(err)
	}
	d := New(tree, "n1", frr.Suite{})
	call := func() *method.Call { return &method.Call{Rights: auditor("/sdn/zones/mine"), Values: schema.Values{}} }
	show := func(answer any, err error) string {
		if err != nil {
			return err.Error()
		}
		text, _ := json.Marshal(answer)
		return string(text)
	}
	for path, want := range map[string]string{
		"zones":               `[{"status":"error","zone":"mine"}]`,
		"zones/mine/content":  `[{"status":"available","vnet":"aa"},{"status":"error","statusmsg":"no bridge","vnet":"bb"}]`,
		"zones/other/content": "denied /sdn/zones/other",
		"zones/other/bridges": "denied /sdn/zones/other",
		"vnets/aa":            `[{"subdir":"mac-vrf"}]`,
		"vnets/cc/mac-vrf":    "denied /sdn/zones/other/cc",
		"vnets/none/mac-vrf":  "denied /sdn/zones",
		"fabrics/ring/routes": "denied /sdn/fabrics/ring",
	} {
		if got := show(method.Use(context.Background(), d.Table(), "GET", "/nodes/n1/sdn/"+path, call())); got != want {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}
	for bridge, want := range map[string]string{"aa": `{"obstacle":"vm vlans are not allowed on vnet aa"}`, "cc": "denied /sdn/zones/other/cc"} {
		c := call()
		c.Values = schema.Values{"bridge": bridge, "tag": "5"}
		if got := show(method.Use(t.Context(), d.Table(), "GET", "/etcpve/nodes/n1/vlan-check", c)); got != want {
			t.Errorf("a tag on %s: got %s, want %s", bridge, got, want)
		}
	}
	if got, want := show(d.VNets(call())), `[{"active":1,"iface":"aa","type":"vnet"},{"active":1,"iface":"bb","type":"vnet"}]`; got != want {
		t.Errorf("got the interfaces %s, want %s", got, want)
	}
	if err := os.WriteFile(tree.Path("user.cfg"), []byte("pool:web::::vnet/other/cc/5:\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if got, want := show(d.VNets(&method.Call{Rights: auditor("/sdn/zones/other/cc/5")})), `[{"active":1,"iface":"cc","type":"vnet"}]`; got != want {
		t.Errorf("with a right on one tag, got the interfaces %s, want %s", got, want)
	}
	var got []any
	for _, r := range d.Resources(call(), []string{"n1", "n2"}) {
		got = append(got, r["id"], r["status"], r["statusmsg"])
	}
	if want := []any{"network/n1/zone/mine", "error", "no bridge", "network/n2/zone/mine", "pending", nil}; !slices.Equal(got, want) {
		t.Errorf("got the resources %q, want %q", got, want)
	}
}
