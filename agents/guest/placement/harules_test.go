package placement

import (
	"strings"
	"testing"
	"testing/fstest"

	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

func TestATargetThatWillNotKeepTheGuestIsNamed(t *testing.T) {
	const prefers = "node-affinity: r\n\tresources vm:100\n\tnodes n2\n"
	for _, c := range []struct{ resource, rule, stateOfN1, obstacle, warning string }{
		{"", prefers, "online", "", "HA moves it to n2"},
		{"\tfailback 0\n", prefers, "online", "", ""},
		{"\tstate stopped\n", prefers, "online", "", ""},
		{"", prefers + "\tstrict 1\n", "online", "strict node affinity rule", ""},
		{"", "", "maintenance", "", "maintenance mode"},
	} {
		tree := view.New(fstest.MapFS{
			"ha/resources.cfg":  {Data: []byte("vm: 100\n" + c.resource)},
			"ha/rules.cfg":      {Data: []byte(c.rule)},
			"ha/manager_status": {Data: []byte(`{"node_status":{"n1":"` + c.stateOfN1 + `","n2":"online"}}`)},
		})
		rules, err := ReadHARules(tree, layout.Guest{VMID: 100, Node: "n2", Kind: layout.QEMU}, []string{"n1", "n2"})
		if err != nil {
			t.Fatal(err)
		}
		var v Verdict
		rules.Judge(&v, "n1")
		says := func(texts []string, want string) bool {
			return (len(texts) == 0) == (want == "") && strings.Contains(strings.Join(texts, ""), want)
		}
		if !says(v.Obstacles, c.obstacle) || !says(v.Warnings, c.warning) {
			t.Errorf("%+v: got %+v", c, v)
		}
	}
}
