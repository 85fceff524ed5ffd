package cluster

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestASeparatedNodeIgnoresHAResourcesAndDisablesJobs(t *testing.T) {
	const others, disabled = "verify: c\n\tschedule daily\n", " are now disabled"
	for _, c := range []struct{ file, text, want, notice string }{
		{"ha/resources.cfg", "vm: 100\n\nct: 101\n\tstate started\n", "vm: 100\n\tstate ignored\n\nct: 101\n\tstate ignored\n", "are now 'ignored'"},
		{"jobs.cfg", "vzdump: a\n\tenabled 1\n\nprune: b\n\n" + others, "vzdump: a\n\tenabled 0\n\nprune: b\n\tenabled 0\n\n" + others, "jobs.cfg" + disabled},
		{"jobs.cfg", "snapshot: a\n", "snapshot: a\n\tenabled 0\n", "jobs.cfg" + disabled},
		{"vzdump.cron", "0 1 * * * root /usr/bin/vzdump --all\n@daily root #vzdump 100\n", "0 1 * * * root #/usr/bin/vzdump --all\n@daily root #vzdump 100\n", "vzdump.cron" + disabled},
		{"vzdump.cron", "# vzdump\n@daily root vzdump 100 | logger\n", "# vzdump\n@daily root #vzdump 100 | logger\n", "vzdump.cron" + disabled},
	} {
		t.Run(c.file, func(t *testing.T) {
			m := lone(t)
			m.mkdir("ha")
			m.save(c.file, c.text)
			for range 2 { // at the daemon's start, and for pvecm
				r := m.cluster.Separate(t.Context())
				got, _ := m.tree.Lookup(c.file)
				if r.Err() != nil || string(got.Data) != c.want || len(r.Notices) != 1 || !strings.Contains(r.Notices[0], c.notice) {
					t.Errorf("got %q and %+v, want %q and the notice %q", got.Data, r, c.want, c.notice)
				}
			}
		})
	}
}

func TestAMemberMakesNoEditsForASeparation(t *testing.T) {
	a, _, _ := three(t)
	a.save("jobs.cfg", "prune: a\n")
	_, err := a.cluster.Verbs()["separate"](t.Context(), json.RawMessage("null"))
	if got, _ := a.tree.Lookup("jobs.cfg"); err == nil || string(got.Data) != "prune: a\n" {
		t.Errorf("got %q and %v, want the unchanged job and a refusal", got.Data, err)
	}
}
