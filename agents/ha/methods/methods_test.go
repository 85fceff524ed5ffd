package methods

import (
	"testing"

	"etcpve/agents/kit/method/methodtest"
	"etcpve/agents/rest/resttest"
	"etcpve/cfs/layout/pvefs"
)

func TestMethodsAreThoseOfProxmoxVE(t *testing.T) {
	methodtest.Check(t, Table(pvefs.Tree{}, ""), map[string]string{
		"POST /cluster/ha/resources/{sid}/migrate: resource-type is optional": "Proxmox VE detects it too",
		"POST /cluster/ha/rules: resources is optional":                       "each type of rule requires it",
	})
}

func TestServicesUnderHighAvailability(t *testing.T) {
	denied := `null,"message":"Permission check failed (/, Sys.`
	tree := resttest.NewTree(t)
	tree.Put(".members", `{"nodename":"n1","cluster":{"quorate":1},"nodelist":{"n1":{"online":1,"ip":"10.0.0.1"},"n2":{"online":1}}}`)
	tree.Put("nodes/n1/qemu-server/100.conf", "")
	tree.Put("nodes/n2/lxc/101.conf", "")
	tree.Put("ha/resources.cfg", "vm: 100\n\tmax_restart 2\n")
	tree.Serve(Table(tree.Mount, "n1")).Want([][3]string{
		{"POST /cluster/ha/resources sid=101&state=stopped&max_relocate=3", `null}`, denied},
		{"GET /cluster/ha/resources", `[{"digest":"`, denied},
		{"GET /cluster/ha/resources/ct:101", `{"digest":"`, ""},
		{"PUT /cluster/ha/resources/vm:100 max_restart=5", `null}`, denied},
		{"PUT /cluster/ha/resources/vm:100 comment=a%0Ab", `null,"message":"Parameter verification failed.\n","errors":{"comment":`, ""},
		{"GET /cluster/ha/resources?type=lxc", `null,"message":"Parameter verification failed`, ""},
		{"GET /cluster/ha/status/current", `[{"id":"quorum","node":"n1","quorate":1,"status":"OK","type":"quorum"},{"armed-state":"standby","id":"fencing","node":"n1","status":"standby (CRM watchdog standby)","type":"fencing"},` +
			`{"auto-rebalance":1,"failback":1,"id":"service:ct:101","max_relocate":3,"max_restart":1,"node":"n2","request_state":"stopped","sid":"ct:101","state":"queued","status":"ct:101 (n2, queued)","type":"service"},` +
			`{"auto-rebalance":1,"failback":1,"id":"service:vm:100","max_relocate":1,"max_restart":5,`, denied},
		{"POST /cluster/ha/rules type=node-affinity&rule=rr&resources=vm:100&nodes=n1", `null}`, denied},
		{"GET /cluster/ha/rules", `[{"digest":"5c8e5703dfba3b61663fd748b8ce9f055f7c82c1","enabled":1,"nodes":"n1","order":1,"resources":"vm:100","rule":"rr","state":"in use","type":"node-affinity"}]}`, denied},
		{"GET /cluster/ha/rules/rr", `{"digest":"5c8e5703dfba3b61663fd748b8ce9f055f7c82c1","enabled":1,"nodes":"n1"`, denied},
		{"POST /cluster/ha/resources/vm:100/migrate node=n2", `{"requested-node":"n2","sid":"vm:100"}}`, denied},
		{"DELETE /cluster/ha/rules/rr", `null}`, denied},
		{"DELETE /cluster/ha/resources/vm:100", `null}`, denied},
		{"GET /cluster/ha/resources/vm:100", `null,"message":"no such resource 'vm:100'"}`, ""},
		{"POST /cluster/ha/groups group=gg&nodes=n1", `null}`, denied},
		{"GET /cluster/ha/groups/gg", `{"digest":"`, denied},
		{"GET /cluster/ha/status/manager_status", `{"lrm_status":{},"manager_status":{},"quorum":{"node":"n1","quorate":1}}}`, denied},
		{"GET /cluster/ha", `[{"id":"groups"},{"id":"resources"},{"id":"rules"},{"id":"status"}]}`, denied},
	})
}

func TestMaintenanceModeIsRequestedOfTheMaster(t *testing.T) {
	tree := resttest.NewTree(t)
	tree.Put(".members", `{"nodename":"n1","cluster":{"quorate":1},"nodelist":{"n1":{"online":1,"ip":"10.0.0.1"},"n2":{"online":1,"ip":"10.0.0.2"}}}`)
	tree.Put("nodes/n2/config", "")
	tree.Put("ha/manager_status", `{"node_status":{"n1":"maintenance","n2":"online"},"node_request":{"n1":{"maintenance":1}}}`)
	s := tree.Serve(Table(tree.Mount, "n1"))
	s.Want([][3]string{
		{"PUT /nodes/n2/maintenance maintenance-mode=enable", `null}`, `null,"message":"Permission check failed (/, Sys.Modify)`},
		{"GET /cluster/ha/status/current", `[{"id":"quorum","node":"n1","quorate":1,"status":"OK","type":"quorum"},{"armed-state":"standby","id":"fencing","node":"n1","status":"standby (CRM watchdog standby)","type":"fencing"},` +
			`{"id":"lrm:n1","maintenance-request-queued":0,"maintenance-requested":1,"node":"n1","status":"n1 (unable to read lrm status)","type":"lrm"},` +
			`{"id":"lrm:n2","maintenance-request-queued":1,"maintenance-requested":0,`, ""},
		{"PUT /nodes/n1/maintenance maintenance-mode=disable", `null}`, ""},
	})
	tree.Put("ha/manager_status", `{"disarm":{"mode":"freeze","state":"disarmed"}}`)
	s.Want([][3]string{{"PUT /nodes/n1/maintenance maintenance-mode=enable", `null,"message":"HA is disarmed`, ""}})
	if got, want := tree.Read("ha/crm_commands"), "enable-node-maintenance n2\ndisable-node-maintenance n1\n"; got != want {
		t.Errorf("the master gets the commands %q, want %q", got, want)
	}
}
