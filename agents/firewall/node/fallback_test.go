package node

import (
	"strings"
	"testing"
	"time"
)

func TestOnlyRulesThatCostTheQuorumAreLeft(t *testing.T) {
	for name, c := range map[string]struct{ quorum, want string }{
		// One letter for each five seconds after a change: quorate or not, and new or old rules.
		"the rules are good":           {"qqqqqqq-------", "nnnnnnnnnnnnnn"},
		"an election":                  {"q-qqq", "nnnnn"},
		"the rules cost the quorum":    {"q--qqqqqqqqqqqqq", "nnoooooooooooooo"},
		"a cable was pulled":           {"q---------qqqqqq", "nnoooooooooonnnn"},
		"a second try is the last one": {"---------qqq---------qqqqqq", "noooooooooonnoooooooooooooo"},
	} {
		var g guard
		var got strings.Builder
		known, asked, now := trials{Good: &version{}}, version{Cluster: "new", Enabled: true}, time.Unix(1, 0)
		for _, q := range c.quorum {
			known, now = g.step(known, asked, q == 'q', now), now.Add(5*time.Second)
			got.WriteString(map[bool]string{true: "o", false: "n"}[is(known.Rejected, asked)])
		}
		if got.String() != c.want {
			t.Errorf("%s: rules %s, want %s", name, got.String(), c.want)
		}
	}
}
