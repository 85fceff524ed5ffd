package checks

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"etcpve/agents/alerts/problem"
	"etcpve/agents/ha"
	"etcpve/agents/kit/sample"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

func TestChecksOfHA(t *testing.T) {
	type files = map[string]string
	const status, config, running = "ha/manager_status", "nodes/n1/qemu-server/100.conf", `"started","running":1`
	const resources, recovery, localDisk = "HA resources", "recovery of HA resources", "scsi0: thin:vm-100-disk-0\n"
	statusWith := func(state, more string) string {
		return fmt.Sprintf(`{"master_node":"n2","timestamp":%d,"node_status":{"n1":"online"},"service_status":{"vm:100":{"node":"n1","state":%s}}%s}`, now.Unix(), state, more)
	}
	frozenAndOffline := strings.Replace(statusWith(`"freeze"`, ""), "online", "unknown", 1)
	disarmed, temporary := files{status: statusWith(`"freeze"`, `,"disarm":{}`)}, []string{"ha-unprotected/100/temporary maintenance", "ha-unprotected/100/vm:100?"}
	for i, c := range []struct {
		check string
		files files
		want  []string
	}{
		{resources, nil, nil},
		{resources, files{status: statusWith(`"recovery"`, "")}, []string{"ha-guest-down/100/vm:100"}},
		{resources, files{status: statusWith(`"started"`, "")}, []string{"ha-guest-down/100/vm:100"}},
		{resources, files{status: statusWith(`"recovery"`, ""), "ha/resources.cfg": "vm: 100\n\tstate stopped\n"}, nil},
		{resources, files{status: statusWith(running, `,"timestamp":1`)}, []string{"ha-inactive"}},
		{resources, files{status: statusWith(`"freeze"`, "")}, nil},
		{resources, files{status: frozenAndOffline}, []string{"ha-guest-down/n1/frozen"}},
		{resources, files{status: frozenAndOffline, "nodes/n1/maintenance.json": `{"draining":true}`}, []string{"ha-guest-down/n1/frozen maintenance"}},
		{resources, files{status: frozenAndOffline, "ha/resources.cfg": "vm: 100\n\tstate stopped\n"}, nil},
		{resources, files{status: statusWith(`"freeze"`, ""), "nodes/n1/lrm_status": `{"mode":"restart","stopped":1}`}, []string{"ha-stopped/n1/pve-ha-lrm"}},
		{resources, files{"nodes/n1/lrm_status": `{"mode":"active","crm_stopped":1}`}, []string{"ha-stopped/n1/pve-ha-crm"}},
		{resources, disarmed, []string{"ha-inactive"}},
		{recovery, nil, nil},
		{recovery, disarmed, []string{"ha-unprotected"}},
		{recovery, files{".members": twoNodes("")}, []string{"ha-unprotected/quorum"}},
		{recovery, files{config: localDisk}, []string{"ha-unprotected/100/vm:100"}},
		{recovery, files{config: "hostpci0: 01:00.0\n"}, []string{"ha-unprotected/100/vm:100"}},
		{recovery, files{config: localDisk, ".vmlabels": "100 lock backup\n"}, []string{"ha-unprotected/100/vm:100"}},
		{recovery, files{config: localDisk, "nodes/n2/maintenance.json": `{"draining":true}`}, temporary},
		{"votes", nil, nil},
		{"watchdog", files{".status/nodes/n1/lrm_status": "state: applied\nwarning: no reset\n"}, []string{"watchdog-failed/n1"}},
		{"replication jobs", files{".status/nodes/n1/replication.cfg": "state: failed\nerror: job 100-0: x\nerror: job 100-1: x\n", "nodes/n2/maintenance.json": `{"draining":true}`,
			"replication.cfg": "local: 100-0\n\ttarget n2\n\nlocal: 100-1\n\ttarget n3\n"}, []string{"replication-failed/100/100-0?", "replication-failed/100/100-1"}},
	} {
		all := files{".members": strings.Replace(baseFiles[".members"], `"online":0`, `"online":1`, 1),
			"ha/resources.cfg": "vm: 100\n", status: statusWith(running, ""), config: "memory: 64\n"}
		maps.Copy(all, c.files)
		if got := findings(t, c.check, all); !slices.Equal(got, c.want) {
			t.Errorf("case %d, %s: got %q, want %q", i, c.check, got, c.want)
		}
	}
}

func TestABootWithoutAShutdownNamesTheGuestsThatStayedOff(t *testing.T) {
	const unclean = "Node n1 has booted after a reset, a crash or a power cut"
	file, at := t.TempDir()+"/boot.json", now
	for i, step := range []struct {
		boot        string
		running     []uint32
		endsInOrder bool
		want        string
	}{
		{"a", []uint32{100, 101}, true, ""},
		{"b", []uint32{100, 101}, true, ""},
		{"b", []uint32{100, 101}, false, ""},
		{"c", []uint32{100}, false, unclean + "; these guests ran before and are off: 101"},
		{"c", []uint32{101}, false, unclean},
		{"c", nil, false, ""},
	} {
		at = at.Add(40 * time.Minute)
		s := &Snapshot{Now: at, Guests: map[uint32]layout.Guest{100: {Node: "n1"}, 101: {Node: "n1"}}, Samples: sample.Samples{Guests: map[uint32]sample.Guest{}}}
		for _, vmid := range step.running {
			s.Samples.Guests[vmid] = sample.Guest{Status: "running", Time: at}
		}
		c := BootCheck{Node: "n1", File: file, BootID: func() (string, error) { return step.boot, nil }, WasReported: func(*Snapshot, time.Time) bool { return false }}
		all, err := c.Look(t.Context(), s)
		if err == nil && step.endsInOrder {
			err = c.NoteEnd()
		}
		got := ""
		for _, f := range all {
			got += f.Text
		}
		if err != nil || got != step.want {
			t.Errorf("step %d: got %q, %v; want %q", i, got, err, step.want)
		}
	}
}

func never(string) bool { return false }

func TestABootIsSilencedIfItsAbsenceWasReportedAndNoGuestStayedOff(t *testing.T) {
	for _, c := range []struct {
		isReported bool
		running    []uint32
		want       string
	}{{false, nil, ""}, {true, nil, problem.Reported}, {true, []uint32{100}, ""}} {
		check := BootCheck{Node: "n1", File: t.TempDir() + "/boot.json", saved: bootRecord{BootID: "a", Running: c.running},
			BootID: func() (string, error) { return "b", nil }, WasReported: func(*Snapshot, time.Time) bool { return c.isReported }}
		if all, err := check.Look(t.Context(), &Snapshot{Now: now}); err != nil || len(all) != 1 || all[0].Silenced != c.want {
			t.Errorf("%+v: got %+v, %v", c, all, err)
		}
	}
}

func TestAnOfflineNodeIsNotifiedWithWhatBecameOfItsGuests(t *testing.T) {
	tree := pvefs.At(plant(t, map[string]string{"ha/resources.cfg": "vm: 100\n\nvm: 101\n\nvm: 102\n\tstate stopped\n"}))
	members, err := view.New(fstest.MapFS{".members": {Data: []byte(baseFiles[".members"])}}).Members()
	if err != nil {
		t.Fatal(err)
	}
	const none, one = "Node n3 is offline; HA has not recovered vm:100, vm:101", "Node n3 is offline; HA has not recovered vm:101; HA has recovered vm:100 on n2"
	lost, runs := ha.Service{Node: "n3", State: ha.Started, Running: true}, ha.Service{Node: "n2", State: ha.Started, Running: true}
	fenced, stuck := ha.Service{Node: "n3", State: ha.Fence}, ha.Service{Node: "n3", State: ha.Recovery}
	c := &memberCheck{Options: Options{Tree: tree, Node: "n1"}}
	for i, step := range []struct {
		after         time.Duration
		first, second ha.Service
		want          string
		waits         bool
	}{
		{0, lost, lost, none, true},
		{time.Minute, fenced, fenced, none, true},
		{2 * time.Minute, ha.Service{Node: "n2", State: ha.Started}, stuck, none, true},
		{3 * time.Minute, runs, stuck, one, false},
		{recoveryTime, runs, fenced, one, false},
	} {
		status := ha.ManagerStatus{Services: map[string]*ha.Service{"vm:100": &step.first, "vm:101": &step.second, "vm:102": &fenced}}
		all, err := c.look(t.Context(), &Snapshot{Now: now.Add(step.after), Members: members, ha: status, isDrained: func(string) bool { return true }, isLeaving: never})
		if err != nil || len(all) != 1 || all[0].Text != step.want || all[0].IsUnfolding != step.waits || all[0].Silenced != "" {
			t.Errorf("step %d: got %+v, %v; want %q, not silenced, and waiting: %t", i, all, err, step.want, step.waits)
		}
	}
}

func TestAnOfflineNodeIsNotifiedWithItsGuestsOutsideHA(t *testing.T) {
	tree := pvefs.At(plant(t, map[string]string{"power/100": "running\n", "power/101": "stopped\n", "power/102": "running\n", "power/103": "running\n"}))
	members, err := view.Of(tree).Members()
	if err != nil {
		t.Fatal(err)
	}
	guests := map[uint32]layout.Guest{100: {Node: "n3", Kind: layout.QEMU}, 101: {Node: "n3", Kind: layout.QEMU}, 102: {Node: "n3", Kind: layout.LXC}, 103: {Node: "n2", Kind: layout.LXC}}
	c := &memberCheck{Options: Options{Tree: tree, Node: "n1"}}
	all, err := c.look(t.Context(), &Snapshot{Now: now, Members: members, Guests: guests, isDrained: never, isLeaving: never})
	const want = "Node n3 is offline; outside HA it ran vm:100, ct:102, which 'pvenode recover n3' brings back"
	if err != nil || len(all) != 1 || all[0].Text != want {
		t.Errorf("got %+v and %v, want %q", all, err, want)
	}
}

func TestAShutdownInOrderSilencesWhatFollowsFromIt(t *testing.T) {
	type files = map[string]string
	const leaving, alone = `{"mode":"restart","leaving":1}`, `{"nodename":"n1","cluster":{"quorate":0},"nodelist":{"n1":{"online":1},"n2":{},"n3":{}}}`
	for i, c := range []struct {
		check string
		files files
		want  string
	}{
		{"members", files{"nodes/n3/lrm_status": leaving}, "node-offline/n3 shutdown"},
		{"members", files{"nodes/n3/lrm_status": `{"mode":"restart"}`}, "node-offline/n3"}, // only its agents were stopped
		{"members", files{".members": alone, "nodes/n3/lrm_status": leaving}, "quorum-lost"},
		{"members", files{".members": alone, "nodes/n3/lrm_status": leaving, "priv/cluster-shutdown": `{"nodes":{"n2":{"boot-id":"a"}}}`}, "quorum-lost shutdown"},
		{"agents", files{"nodes/n2/lrm_status": leaving}, "agent-failed/n2/process agents shutdown"},
		{"Ceph status", files{"nodes/n3/lrm_status": leaving, ".status/ceph/cluster.cfg": "state: applied\nhealth: HEALTH_WARN\ncheck OSD_DOWN: x\n"}, "ceph-health/OSD_DOWN shutdown"},
	} {
		if got := findings(t, c.check, c.files); !slices.Contains(got, c.want) {
			t.Errorf("case %d, %s: got %q, want %q among them", i, c.check, got, c.want)
		}
	}
}

func TestANodeWithoutQuorumNamesWhomItCannotReach(t *testing.T) {
	for nodes, want := range map[string]string{
		`"n2":{},"n3":{}`:                     "There is no quorum on n1, which cannot reach n2, n3",
		`"n2":{"online":1},"n3":{"online":1}`: "There is no quorum on n1",
	} {
		members, err := view.New(fstest.MapFS{".members": {Data: []byte(`{"nodename":"n1","cluster":{"quorate":0},"nodelist":{"n1":{"online":1},` + nodes + "}}")}}).Members()
		if err != nil {
			t.Fatal(err)
		}
		all, err := (&memberCheck{Options: Options{Tree: pvefs.At(t.TempDir()), Node: "n1"}}).look(t.Context(), &Snapshot{Members: members, isDrained: never, isLeaving: never})
		if err != nil || all[len(all)-1].Text != want {
			t.Errorf("%s: got %+v, %v; want %q last", nodes, all, err, want)
		}
	}
}
