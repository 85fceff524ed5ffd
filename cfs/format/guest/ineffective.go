package guest

import (
	"fmt"
	"slices"
	"strings"

	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

// A placedSetting is a line that sets a key, with the section that it is in.
type placedSetting struct {
	sectionKey
	value string
	line  int
	isRaw bool // a key of liblxc, which can be repeated
}

type sectionKey struct {
	section sectionName
	key     string
}

func placedSettings(kind layout.Kind, content string) (all []placedSetting) {
	var section sectionName
	for _, line := range text.Lines(content) {
		switch parsed := readLine(kind, line.Words()); parsed.kind {
		case headerLine:
			section = sectionOf(kind, parsed.value)
		case settingLine, rawLine:
			all = append(all, placedSetting{sectionKey{section, parsed.key}, parsed.value, line.Number, parsed.kind == rawLine})
		}
	}
	return all
}

// Ineffective returns an error for each line that a save adds to the file of an existing guest and that
// cannot take effect: a later line overrides it, or it was appended to a snapshot or a special section.
func Ineffective(kind layout.Kind, old, content string) []text.Error {
	if old == "" {
		return nil
	}
	before, after := placedSettings(kind, old), placedSettings(kind, content)
	problems := overridden(before, after)
	if strings.HasPrefix(content, old) {
		problems = append(problems, appendedToSection(kind, old, after[min(len(before), len(after)):])...)
	}
	return problems
}

// overridden finds the new lines whose key gets another value further down in the same section.
func overridden(before, after []placedSetting) (problems []text.Error) {
	type assignment struct {
		sectionKey
		value string
	}
	known, last := map[assignment]int{}, map[sectionKey]placedSetting{}
	for _, s := range before {
		known[assignment{s.sectionKey, s.value}]++
	}
	for _, s := range after {
		last[s.sectionKey] = s
	}
	for _, s := range slices.Backward(after) { // of equal lines, the first one counts as new
		winner, a := last[s.sectionKey], assignment{s.sectionKey, s.value}
		if s.isRaw || s.key == "description" || winner.value == s.value {
			continue
		}
		if known[a]--; known[a] < 0 {
			problems = append(problems, text.Error{Line: s.line, Column: 1, Key: s.key,
				Message: fmt.Sprintf("this line would have no effect, because line %d sets the key again; change that line instead", winner.line)})
		}
	}
	slices.Reverse(problems)
	return problems
}

// snapshotKeys are the settings that belong in a snapshot.
var snapshotKeys = []string{"parent", "snaptime", "snapstate", "vmstate", "runningcpu", "runningmachine", "running-nets-host-mtu"}

// appendedToSection finds the added settings that continue the snapshot or special section in which old ends.
func appendedToSection(kind layout.Kind, old string, added []placedSetting) (problems []text.Error) {
	var last sectionName
	for _, line := range text.Lines(old) {
		if parsed := readLine(kind, line.Words()); parsed.kind == headerLine {
			last = sectionOf(kind, parsed.value)
		}
	}
	if last.kind != snapshotSection && last.kind != specialSection {
		return nil
	}
	for _, s := range added {
		belongsThere := last.kind == snapshotSection && slices.Contains(snapshotKeys, s.key)
		if s.section == last && !belongsThere {
			problems = append(problems, text.Error{Line: s.line, Column: 1, Key: s.key, Message: fmt.Sprintf(
				"this line would be appended to the %ssection %s, where it does not change the guest; put it above the first [section], or use 'etcpve edit' to change that section",
				last.kind, last.header(kind))})
		}
	}
	return problems
}
