package spec

import (
	"regexp"
	"slices"
	"strings"
)

// addsFilterRule matches a command that does nothing but append or insert one rule of the packet filter.
var addsFilterRule = regexp.MustCompile("^((?:\\S*/)?(?:ip6?|eb|arp)tables(?:-legacy|-nft)?(?:\\s+(?:-w|-t\\s+\\w+))*)\\s+(?:-A|-I|--append|--insert)\\s+(\\S+)(?:\\s+\\d+)?(\\s+[-!][^;&|<>`()]*)$")

// Undo returns the commands that take back up commands that were tried and are rolled back, beyond
// the down commands that came with them. It also returns the up commands that nothing takes back.
func Undo(ups, downs []Command) (inverses, left []Command) {
	deletesRules := slices.ContainsFunc(downs, func(c Command) bool { return strings.Contains(c.Text, "tables") })
	for _, c := range ups {
		if m := addsFilterRule.FindStringSubmatch(c.Text); m != nil && !deletesRules {
			c.Phase, c.Text = PreDown, m[1]+" -D "+m[2]+m[3]
			inverses = slices.Insert(inverses, 0, c)
		} else if len(downs) == 0 {
			left = append(left, c)
		}
	}
	return inverses, left
}
