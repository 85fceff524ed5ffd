package spec

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"etcpve/cfs/format/lazyregexp"
)

// filterProgram matches iptables or one of its relatives, with the options that come before its command.
const filterProgram = `^((?:\S*/)?(?:ip6?|eb|arp)tables(?:-legacy|-nft)?(?:\s+(?:(?:-w|--wait)(?:\s+\d+)?|(?:-t|--table)\s+\w+))*)`

// addsChain matches a command that does nothing but create one chain of the packet filter.
var addsChain = lazyregexp.New(filterProgram + ` (?:-N|--new-chain) ([\w.-]+(?: -t \w+)?)$`)

// withoutMeaning matches the options of such a program that do not say where a rule goes.
var withoutMeaning = lazyregexp.New(` (-w|--wait)( \d+)?| -t filter`)

// addsFilterRule matches a command that does nothing but append or insert one rule of the packet filter.
var addsFilterRule = lazyregexp.New(filterProgram + "\\s+(-A|-I|--append|--insert)\\s+(\\S+)(?:\\s+\\d+)?(\\s+[-!][^;&|<>`()]*)$")

// checksFirst matches the beginning of "iptables -C RULE || iptables -A RULE".
var checksFirst = lazyregexp.New(`^\S*tables\S* [^;|]*(-C|--check) [^;|]*\|\| `)

// A filterRule is what such a command consists of.
type filterRule struct {
	program, chain, rule string // the program has its options, and the rule begins with a space
	isAppended           bool
}

func parseFilterRule(c Command) (r filterRule, ok bool) {
	m := addsFilterRule.FindStringSubmatch(withoutCheck(c))
	if m == nil {
		return r, false
	}
	return filterRule{m[1], m[3], m[4], m[2] == "-A" || m[2] == "--append"}, true
}

func withoutCheck(c Command) string { return checksFirst.ReplaceAllString(plainText(c), "") }

func (r filterRule) command(verb string) string {
	return r.program + " " + verb + " " + r.chain + r.rule
}

// Reorder tells how to keep the rule of a command in the order of the file. Commands with the same
// sequence add their rules at the same end of one chain; it is "" for all others. Again moves the
// command's rule to that end, if the chain still has it.
func Reorder(c Command) (sequence string, again Command) {
	r, ok := parseFilterRule(c)
	if !ok {
		return "", c
	}
	move := r.command("-D") + " && " + withoutCheck(c)
	if r.isAppended { // -D deletes the first of the two, so the rule is never missing
		move = withoutCheck(c) + " && " + r.command("-D")
	}
	c.Phase, c.Text = PostDown, "! "+r.command("-C")+" || { "+move+"; }"
	program := withoutMeaning.ReplaceAllString(strings.ReplaceAll(path.Base(r.program), "--table", "-t"), "")
	return fmt.Sprint(program, " ", r.chain, " ", r.isAppended), c
}

// TestMissing returns a command that succeeds if the kernel certainly lacks the rule or chain that c
// adds. Only iptables and ip6tables can be asked for that.
func TestMissing(c Command) (test Command, ok bool) {
	var query string
	if r, isRule := parseFilterRule(c); isRule {
		query = r.command("-C")
	} else if m := addsChain.FindStringSubmatch(plainText(c)); m != nil {
		query = m[1] + " -S " + m[2]
	}
	// The status is 2 if the chain to which a rule jumps is gone too, and higher if the rules cannot be read.
	c.Text = query + "\ncase $? in 1|2) true ;; *) false ;; esac"
	return c, c.Phase.IsUp() && strings.HasPrefix(programOf(query), "ip")
}

// Undo returns the commands that take back up commands that have left the file or are rolled back,
// beyond the down commands that came with them. It also returns the up commands that nothing takes back:
// those for whose program no down command is left.
func Undo(ups, downs []Command) (inverses, left []Command) {
	var unpaired []string // the down commands that delete none of the rules
	for _, c := range downs {
		unpaired = append(unpaired, plainText(c))
	}
	var others []Command
	for _, c := range ups {
		r, isRule := parseFilterRule(c)
		if !isRule {
			others = append(others, c)
			continue
		}
		if n := slices.Index(unpaired, r.command("-D")); n >= 0 {
			unpaired = slices.Delete(unpaired, n, n+1)
			continue
		}
		c.Phase, c.Text = PostDown, "! "+r.command("-C")+" || "+r.command("-D") // a down command may have flushed the chain
		inverses = slices.Insert(inverses, 0, c)
	}
	for _, c := range others {
		if !slices.ContainsFunc(unpaired, func(down string) bool { return programOf(down) == programOf(plainText(c)) }) {
			left = append(left, c)
		}
	}
	return inverses, left
}

// shellWord matches a word of a command, in which quotes may hold spaces.
var shellWord = lazyregexp.New(`(?:"[^"]*"|'[^']*'|\S)+`)

// plainText returns a command with single spaces between its words, and without the endings that hide a failure.
func plainText(c Command) string {
	text := strings.Join(shellWord.FindAllString(c.Text, -1), " ")
	return strings.TrimSuffix(strings.TrimSuffix(text, " || true"), " 2>/dev/null")
}

func programOf(command string) string {
	program, _, _ := strings.Cut(command, " ")
	return path.Base(program)
}
