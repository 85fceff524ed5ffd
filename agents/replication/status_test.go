package replication

import (
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication/schedule"
	"etcpve/cfs/layout"
)

func TestAJobFailsWithoutAFailedRun(t *testing.T) {
	const now = 86400
	type facts struct {
		job     Job
		copy    replica.Copy
		state   schedule.State
		lock    string
		checked map[string]int64
	}
	for name, test := range map[string]struct {
		change func(*facts)
		want   string
	}{
		"on time":                {func(*facts) {}, ""},
		"a little late":          {func(f *facts) { f.copy.Time, f.lock = now-300, "snapshot" }, ""},
		"locked out":             {func(f *facts) { f.copy.Time, f.lock = now-480, "snapshot-delete" }, "overdue, and its copy is of 1970-01-01T23:52:00Z; the guest is locked"},
		"starved":                {func(f *facts) { f.copy.Time, f.state.Interruptions = now-480, 8 }, "8 runs were interrupted"},
		"daily":                  {func(f *facts) { f.copy.Time, f.job.Schedule = now-80000, "00:00" }, ""},
		"disabled":               {func(f *facts) { f.copy.Time, f.job.Disabled, f.checked["n2"] = 1, true, 0 }, ""},
		"stale with mode sync":   {func(f *facts) { f.copy.Time, f.job.Sync, f.job.Schedule = now-480, true, "yearly" }, "overdue"},
		"first copy":             {func(f *facts) { f.copy.Time = 0 }, ""},
		"first copy locked out":  {func(f *facts) { f.copy.Time, f.lock = 0, "snapshot" }, "overdue, and has no complete copy"},
		"first copy in a backup": {func(f *facts) { f.copy.Time, f.lock = 0, "backup" }, ""},
		"target silent":          {func(f *facts) { f.copy.Time, f.checked["n2"] = now-100, now-100 }, "node n2 has not confirmed its copy"},
		"older target":           {func(f *facts) { f.copy.Time, f.checked = now-100, nil }, ""},
	} {
		f := facts{job: Job{Kind: layout.QEMU, Job: replica.Job{ID: "100-0", VMID: 100, Target: "n2", Schedule: "*/1"}}, copy: replica.Copy{Time: now - 30}, checked: map[string]int64{"n2": now}}
		test.change(&f)
		w := wantedState{Jobs: []Job{f.job}, Guests: map[uint32]*Guest{100: {Lock: f.lock, Record: replica.Record{Node: "n1", Copies: map[string]replica.Copy{"n2": f.copy}}}}}
		got := statuses(w, Seen{Now: time.Unix(now, 0), Checked: f.checked, States: map[string]schedule.State{"100-0": f.state},
			Scheduler: schedule.Scheduler{Node: "n1", Zone: time.UTC}})[0].Problem("n1")
		if (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
