package merge

import (
	"strings"

	"etcpve/cfs/format/lazyregexp"
)

// rulesKey is the list of firewall rules in a section of a firewall file.
const rulesKey = "rules"

// blockingRule matches an enabled rule that drops or rejects, with or without a macro.
var blockingRule = lazyregexp.New(`(?i)^\s*\w+\s+(\S+\()?(DROP|REJECT)\b`)

// judgeRule decides about a firewall rule that both sides have changed. A new comment does not bring
// back a rule that was changed or removed. Other edits bring a removed rule back only if it blocks traffic.
func (m *merger) judgeRule(base, current, wanted string) Side {
	wouldAllowAgain := current == "" && !blockingRule.MatchString(wanted)
	if isOnlyNewComment(base, current, wanted) || wouldAllowAgain {
		return Current
	}
	return m.winner
}

// isOnlyNewComment reports whether the wanted side has changed only the comment of a firewall line, and the current side more.
func isOnlyNewComment(base, current, wanted string) bool {
	effect := func(line string) string {
		withoutComment, _, _ := strings.Cut(line, "#")
		return normalize(withoutComment)
	}
	return effect(wanted) == effect(base) && effect(current) != effect(base)
}

// isAddressList reports whether an object is an IP set or the aliases of a firewall file.
func isAddressList(object string) bool {
	return strings.HasPrefix(object, "[IPSET ") || object == "[ALIASES]"
}
