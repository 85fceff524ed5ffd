package merge

import (
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/schema"
)

// setFormats are the lists whose members have no order.
var setFormats = []string{"pve-vmid-list", "pve-node-list", "pve-ha-resource-id-list", "pve-storage-content-list", "pve-storage-id-list", "email-or-username-list"}

// Parts merges three values of a key by their options, or by the members of a list. Where both sides
// have changed the same option, the winner's value is taken and isConflict is true. If the key has
// no parts, or the merged parts are no valid value, the result is the winner's whole value.
func Parts(rule *schema.Property, base, current, wanted string, winner Side) (merged string, isConflict bool) {
	switch {
	case rule == nil || base == "" || current == "" || wanted == "":
	case rule.Format.Keys != nil:
		merged, isConflict = mergeOptions(rule.Format.Keys, base, current, wanted, winner)
	case slices.Contains(setFormats, rule.Format.Name):
		merged = mergeMembers(schema.SplitList(base), schema.SplitList(current), schema.SplitList(wanted), ",")
	case rule.Format.Name == "pve-ha-node-list":
		merged, isConflict = mergePriorities(schema.SplitList(base), schema.SplitList(current), schema.SplitList(wanted), winner)
	case rule.Format.Name == "pve-tag-list":
		merged = mergeMembers(schema.SplitList(base), schema.SplitList(current), schema.SplitList(wanted), ";")
	}
	if merged == "" { // an empty list would often mean "all"
		return choose(winner, current, wanted), true
	}
	return merged, isConflict
}

func mergeOptions(keys schema.Keys, baseText, currentText, wantedText string, winner Side) (merged string, isConflict bool) {
	base, e1 := keys.Read(baseText)
	current, e2 := keys.Read(currentText)
	wanted, e3 := keys.Read(wantedText)
	if e1 != nil || e2 != nil || e3 != nil {
		return "", true
	}
	for _, key := range union(slices.Collect(maps.Keys(base)), slices.Collect(maps.Keys(wanted))) {
		switch {
		case wanted[key] == base[key], wanted[key] == current[key]:
		case current[key] == base[key]:
			current[key] = wanted[key]
		default:
			current[key], isConflict = choose(winner, current[key], wanted[key]), true
		}
	}
	maps.DeleteFunc(current, func(_, value string) bool { return value == "" })
	if _, err := keys.Read(keys.Print(current)); err != nil {
		return "", true
	}
	return keys.Print(current), isConflict
}

func mergeMembers(base, current, wanted []string, separator string) string {
	return strings.Join(slices.DeleteFunc(union(current, wanted), func(member string) bool {
		isInBoth := slices.Contains(current, member) && slices.Contains(wanted, member)
		return slices.Contains(base, member) && !isInBoth
	}), separator)
}

// mergePriorities merges lists of NODE[:PRIORITY] by node. A node that one side has removed stays removed.
func mergePriorities(base, current, wanted []string, winner Side) (merged string, isConflict bool) {
	nodeOf := func(member string) string { node, _, _ := strings.Cut(member, ":"); return node }
	var members, seen []string
	for _, member := range slices.Concat(current, wanted) {
		node := nodeOf(member)
		if slices.Contains(seen, node) {
			continue
		}
		seen = append(seen, node)
		in := func(list []string) string {
			if i := slices.IndexFunc(list, func(other string) bool { return nodeOf(other) == node }); i >= 0 {
				return list[i]
			}
			return ""
		}
		switch was, ours, theirs := in(base), in(current), in(wanted); {
		case theirs == was, theirs == ours:
			member = ours
		case ours == was:
			member = theirs
		case ours == "", theirs == "":
			member = ""
		default:
			member, isConflict = choose(winner, ours, theirs), true
		}
		if member != "" {
			members = append(members, member)
		}
	}
	return strings.Join(members, ","), isConflict
}

// mergeParts is Parts for the values of a key that each version has in one line.
func mergeParts(base, current, wanted value, winner Side) (merged value, isConflict bool) {
	if len(base.lines) != 1 || len(current.lines) != 1 || len(wanted.lines) != 1 {
		return choose(winner, current, wanted), true
	}
	text := func(v value) string { return strings.TrimSuffix(v.meaning, "\n") }
	parts, isConflict := Parts(current.rule, text(base), text(current), text(wanted), winner)
	line := current.lines[0]
	at := strings.LastIndex(line, text(current))
	switch {
	case at < 0:
		return choose(winner, current, wanted), true
	case parts == text(wanted):
		return wanted, isConflict
	}
	return value{meaning: parts + "\n", lines: []string{line[:at] + parts + line[at+len(text(current)):]}}, isConflict
}
