package guest

import (
	"cmp"
	"errors"
	"slices"

	"etcpve/cfs/format/noeffect"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

// Check judges the content of a configuration before it is saved. Refusals
// say where, which key and what was expected; a save with any must not be
// accepted. Warnings are settings and sections that are not known or have no
// effect: they are kept.
func Check(kind layout.Kind, vmid uint32, content string) (refusals, warnings []*text.Error) {
	_, problems := Parse(kind, vmid, content)
	known := map[int]bool{}
	for _, p := range problems {
		place := p.Place
		known[place.Line] = true
		if p.Unknown {
			warnings = append(warnings, &place)
		} else {
			refusals = append(refusals, &place)
		}
	}
	limits, twice := checkLines(kind, content, known)
	return append(refusals, limits...), slices.Concat(warnings, twice, WithoutEffect(kind, content))
}

var fileNames = map[layout.Kind]string{layout.QEMU: noeffect.VM, layout.LXC: noeffect.Container}

// WithoutEffect returns a warning for each setting of the main section that has no effect here.
func WithoutEffect(kind layout.Kind, content string) (warnings []*text.Error) {
	for _, line := range text.Lines(content) {
		parsed := readLine(kind, line.Words())
		if parsed.kind == headerLine {
			break
		}
		for _, message := range noeffect.Warnings(fileNames[kind], parsed.key, parsed.value) {
			warnings = append(warnings, &text.Error{Line: line.Number, Column: 1, Key: parsed.key, Message: message})
		}
	}
	return warnings
}

// checkLines judges what Parse leaves open: the limits of whole values, and
// settings that a later line of the same section replaces. Lines in known have
// a problem already.
func checkLines(kind layout.Kind, content string, known map[int]bool) (refusals, warnings []*text.Error) {
	var name sectionName
	seen := map[string]int{}
	for _, line := range text.Lines(content) {
		parsed := readLine(kind, line.Words())
		switch parsed.kind {
		case headerLine:
			name = sectionOf(kind, parsed.value)
			clear(seen)
		case settingLine:
			if first := seen[parsed.key]; first > 0 && parsed.key != "description" {
				warnings = append(warnings, &text.Error{Line: line.Number, Column: 1, Key: parsed.key, Message: "this key is set more than once; only the last value is used"})
			}
			seen[parsed.key] = line.Number
			if name.kind == specialSection || name.kind == unknownSection || parsed.key == "description" {
				continue
			}
			if err := cmp.Or(checkLimits(FileKeys(kind)[parsed.key], parsed), checkSource(kind, name, parsed, seen)); err != nil && !known[line.Number] {
				err.Line = line.Number
				refusals = append(refusals, err)
			}
		}
	}
	return refusals, warnings
}

// checkLimits judges a value whose form Parse has judged.
func checkLimits(p *schema.Property, parsed parsedLine) *text.Error {
	var refusal *schema.Error
	if p == nil || !errors.As(p.CheckLimits(parsed.value), &refusal) {
		return nil
	}
	return &text.Error{Column: parsed.column, Key: parsed.key, Message: refusal.Reason}
}
