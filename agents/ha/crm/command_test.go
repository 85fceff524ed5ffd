package crm

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"testing"
	"testing/fstest"

	"etcpve/agents/ha"
	"etcpve/cfs/format/rules/hacheck"
	"etcpve/cfs/format/view"
)

// As with "ha-manager add vm:100 && ha-manager migrate vm:100 n3", both of which the same round finds.
func TestAnOrderForAServiceThatIsStartingIsCarriedOut(t *testing.T) {
	for _, rebalances := range []bool{false, true} {
		w := newWorld(3, ha.Settings{RebalanceOnStart: rebalances})
		w.add("vm:101", "n2", nil) // makes another node better for a start
		w.rounds(4)
		w.add("vm:100", w.Resources["vm:101"].Node, nil)
		w.Commands = []string{"migrate vm:100 n3"}
		w.rounds(6)
		if s := w.outcome.Status.Services["vm:100"]; s.State != ha.Started || s.Node != "n3" {
			t.Errorf("with rebalancing %v: got %s, want vm:100 started on n3", rebalances, w.states())
		}
	}
}

func TestAMigrationInJSONIsObeyed(t *testing.T) {
	w := newWorld(3, ha.DefaultSettings)
	w.add("vm:1", "n1", nil)
	w.rounds(2)
	w.Commands = []string{`{"node":"n2","options":{"with-conntrack-state":1},"sid":"vm:1","task":"migrate"}`}
	_, out := w.memory.Round(w.View, w)
	if s := out.Status.Services["vm:1"]; s.State != ha.Migrate || s.Target != "n2" {
		t.Errorf("got %+v, want a migration to n2", s)
	}
}

// noHands fence no node.
type noHands struct{}

func (noHands) AgentLock(string) ha.Grip      { return ha.Refused }
func (noHands) GuestLock(string) string       { return "" }
func (noHands) RunsOn(string) (string, error) { return "", nil }
func (noHands) NewUID() string                { return rand.Text() }

// obeysMigration queues a migration of vm:100 to n3, lets all jobs succeed, and reports whether the master ever begins it.
func obeysMigration(v View) bool {
	m := Succeed(v.Status, v.Settings, func(ha.Level, string) {})
	for range 5 {
		var out Outcome
		m, out = m.Round(v, noHands{})
		s := out.Status.Services["vm:100"]
		if s == nil {
			return false
		}
		if s.Target == "n3" {
			return true
		}
		v.Commands, v.LRMs[s.Node] = nil, ha.LRMStatus{Results: map[string]ha.Result{s.UID: {}}}
	}
	return false
}

func TestAnOrderIsRefusedIfAndOnlyIfTheMasterWouldDropIt(t *testing.T) {
	const order = "migrate vm:100 n3"
	states := []ha.ServiceState{"", ha.Stopped, ha.RequestStop, ha.RequestStart, ha.Started, ha.Migrate, ha.Relocate, ha.Freeze, ha.Fence, ha.Failed}
	for _, state := range states {
		for _, request := range []ha.Request{ha.WantStarted, ha.WantStopped, ha.WantIgnored} {
			for _, target := range []string{"online", "offline", "maintenance", "has a rival"} {
				v := viewWithService(state, request, target)
				status, err := json.Marshal(v.Status)
				if err != nil {
					t.Fatal(err)
				}
				refused := hacheck.Orders(view.New(fstest.MapFS{
					".members":          {Data: fmt.Appendf(nil, `{"cluster":{},"nodelist":{"n1":{"online":1},"n3":{"online":%d}}}`, map[bool]int{true: 1}[target != "offline"])},
					"ha/resources.cfg":  {Data: fmt.Appendf(nil, "vm: 100\n\tstate %s\n", request)},
					"ha/rules.cfg":      {Data: []byte(v.Rules)},
					"ha/manager_status": {Data: status},
				}), order+"\n")
				v.Commands = []string{order}
				if isObeyed := obeysMigration(v); isObeyed != (refused == nil) {
					t.Errorf("state %q, request %s, target %s: obeyed: %t, refused: %v", state, request, target, isObeyed, refused)
				}
			}
		}
	}
}

// viewWithService has vm:100 on n1, and says something about n3.
func viewWithService(state ha.ServiceState, request ha.Request, n3 string) View {
	v := View{Node: "n1", Settings: ha.DefaultSettings, LRMs: map[string]ha.LRMStatus{},
		Members:   map[string]Member{"n1": {Connected: true}, "n2": {Connected: true}, "n3": {Connected: n3 != "offline"}},
		Resources: map[string]ha.Resource{"vm:100": {Node: "n1", Request: request}},
		Status:    ha.ManagerStatus{Nodes: map[string]ha.NodeState{"n1": ha.Online, "n2": ha.Online, "n3": ha.Online}, Services: map[string]*ha.Service{}}}
	if state != "" {
		v.Status.Services["vm:100"] = &ha.Service{State: state, Node: "n1", UID: "a"}
	}
	if state == ha.Migrate || state == ha.Relocate {
		v.Status.Services["vm:100"].Target = "n2"
	}
	switch n3 {
	case "maintenance":
		v.Status.Nodes["n3"], v.LRMs["n3"] = ha.Maintenance, ha.LRMStatus{Mode: ha.ModeMaintenance}
	case "has a rival":
		v.Rules = "resource-affinity: apart\n\tresources vm:100,vm:101\n\taffinity negative\n"
		v.Resources["vm:101"], v.Status.Services["vm:101"] = ha.Resource{Node: "n3", Request: ha.WantStarted}, &ha.Service{State: ha.Started, Node: "n3", UID: "b"}
	}
	return v
}
