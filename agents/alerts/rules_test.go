package alerts

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"etcpve/agents/alerts/problem"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/view"
	"etcpve/cfs/format/vmlist"
	"etcpve/fixtures/generated"
)

func rulesOf(t *testing.T, text string) ruleConfig {
	t.Helper()
	tree := fstest.MapFS{"alerts.cfg": {Data: []byte(text)}, "user.cfg": {Data: []byte("pool:web::102:nas:\n")}}
	c, err := readRules(view.New(tree), map[uint32]vmlist.Labels{101: {Tags: "db;test"}})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestTheMostSpecificRuleApplies(t *testing.T) {
	const crashed = "\n\tcondition guest-crashed\n\tduration "
	c := rulesOf(t, "\ufeffrule: all"+crashed+"1\r\n\r\nrule: off"+crashed+"2\n\tvmid 100\n\tdisable 1\n\nrule: typo"+crashed+"3\n\tvmids 999\n\tnode n1\n\n"+
		"rule: tagged"+crashed+"4\n\ttag test\n\nrule: pooled"+crashed+"5\n\tpool web\n\nrule: both"+crashed+"6\n\tvmid 103,104\n\tnode n2\n\nrule: gone"+crashed+"7\n\tpool none\n")
	for _, one := range []struct {
		node string
		vmid uint32
		want time.Duration
	}{{"n1", 100, 1}, {"n1", 101, 4}, {"n1", 102, 5}, {"n1", 103, 1}, {"n2", 104, 6}} {
		r := c.RuleFor(problem.Problem{Condition: problem.GuestCrashed, Node: one.node, VMID: one.vmid})
		if r.Duration != one.want*time.Second || r.Severity != problem.Error || r.Action != problem.Notify {
			t.Errorf("guest %d: got %+v, want a duration of %d seconds and the defaults", one.vmid, r, one.want)
		}
	}
}

func TestThresholds(t *testing.T) {
	for _, one := range []struct {
		condition, keys string
		value           float64
		begins, goesOn  bool
	}{
		{problem.StorageFull, "threshold 70", 70, true, true},
		{problem.StorageFull, "threshold 70", 66, false, true},
		{problem.StorageFull, "threshold 70", 64, false, false},
		{problem.StorageFull, "threshold 4", 1, false, false},
		{problem.StorageFull, "clear 50", 51, false, true},
		{problem.StorageFull, "clear 99", 95, true, true},
		{problem.CertificateExpiring, "clear 20", 13, true, true},
		{problem.CertificateExpiring, "clear 20", 19, false, true},
		{problem.CertificateExpiring, "threshold 2", 3, false, false},
	} {
		f := problem.Finding{Problem: problem.Problem{Condition: one.condition}, Value: one.value}
		r := rulesOf(t, "rule: own\n\tcondition "+one.condition+"\n\t"+one.keys+"\n").RuleFor(f.Problem)
		if begins, goesOn := r.Holds(f, false), r.Holds(f, true); begins != one.begins || goesOn != one.goesOn {
			t.Errorf("%+v: got begins %t, goes on %t", one, begins, goesOn)
		}
	}
}

func TestTheFormatAndTheManualHaveEveryCondition(t *testing.T) {
	names := slices.Sorted(maps.Keys(problem.Conditions))
	if known := slices.Sorted(slices.Values(definitions.Alerts.Base["condition"].Enum)); !slices.Equal(known, names) {
		t.Errorf("alerts.cfg accepts %v, want %v", known, names)
	}
	var page string
	for _, name := range names {
		c := problem.Conditions[name]
		defaults := fmt.Sprintf("%s, %s", c.Severity, c.Action)
		if c.Duration > 0 {
			defaults += fmt.Sprintf(", after %d seconds", c.Duration)
		}
		if c.Unit != "" {
			defaults += fmt.Sprintf(", threshold %g %s", c.Threshold, c.Unit)
		}
		if c.Margin > 0 {
			defaults += fmt.Sprintf(", clear %g", c.Threshold-c.Margin)
		}
		page += fmt.Sprintf(".It Cm %s\n%s\nDefault: %s.\n", name, strings.ReplaceAll(c.Meaning, ". ", ".\n"), defaults)
		if c.Advice == "" {
			t.Errorf("%s has no advice", name)
		}
	}
	generated.ManPart(t, "alerts.cfg.5", "conditions", page)
}
