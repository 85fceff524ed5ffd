package firewall

import (
	"slices"
	"strings"

	"etcpve/cfs/format/text"
)

// order is how sections follow each other, so that names stand above their use.
var order = []string{"options", "aliases", "ipset", "rules", "group"}

// sectionOf returns the kind of section that a line begins, or "".
func sectionOf(l text.Line) string { return strings.ToLower(keywordOf(l)) }

func keywordOf(l text.Line) string {
	head, ok := strings.CutPrefix(strings.TrimSpace(l.Text), "[")
	if !ok {
		return ""
	}
	kind, _, _ := strings.Cut(head, "]")
	kind, _, _ = strings.Cut(kind, " ")
	return kind
}

// Splice returns the text with other lines in place of some: of count lines from one on.
// With a count of 0 they come before it. All others stay as they are. It returns a
// *text.ValueError for a line that would be read as several.
func (d *Document) Splice(from, count int, with ...string) (string, error) {
	for _, line := range with {
		if err := text.CheckValue("line", line, ""); err != nil {
			return "", err
		}
	}
	return d.splice(from, count, with...), nil
}

// Delete returns the text without a line.
func (d *Document) Delete(line int) string { return d.splice(line, 1) }

func (d *Document) splice(from, count int, with ...string) string {
	at := len(d.lines)
	if i := slices.IndexFunc(d.lines, func(l text.Line) bool { return l.Number >= from }); i >= 0 {
		at = i
	}
	lines := slices.Clone(d.lines)
	if at > 0 && at == len(lines) && lines[at-1].End == "" {
		lines[at-1].End = "\n"
	}
	var added []text.Line
	for _, line := range with {
		added = append(added, text.Line{Text: line, End: "\n"})
	}
	return text.Join(slices.Replace(lines, at, min(at+count, len(lines)), added...))
}

// Append returns the text with lines at the end of the section that begins with a line.
func (d *Document) Append(header int, lines ...string) (string, error) {
	return d.Splice(d.end(header), 0, lines...)
}

// end is the line behind the last one of a section that says something.
func (d *Document) end(header int) int {
	last := header
	for _, l := range d.lines {
		if l.Number > header && sectionOf(l) != "" {
			break
		}
		if l.Number > header && strings.TrimSpace(l.Text) != "" {
			last = l.Number
		}
	}
	return last + 1
}

// Remove returns the text without the section that begins with a line.
func (d *Document) Remove(header int) string {
	next := d.lines[len(d.lines)-1].Number + 1
	for _, l := range d.lines {
		if l.Number > header && sectionOf(l) != "" {
			next = l.Number
			break
		}
	}
	return d.splice(header, next-header)
}

// Add returns the text with a line in the section of a kind. If there is none, it is made
// where it belongs.
func (d *Document) Add(kind, line string) (string, error) {
	if i := slices.IndexFunc(d.lines, func(l text.Line) bool { return sectionOf(l) == kind }); i >= 0 {
		return d.Append(d.lines[i].Number, line)
	}
	return d.Begin(kind, "["+strings.ToUpper(kind)+"]", line)
}

// Begin returns the text with a new section of a kind, in front of those that come behind
// such sections.
func (d *Document) Begin(kind string, lines ...string) (string, error) {
	i := slices.IndexFunc(d.lines, func(l text.Line) bool {
		return slices.Index(order, sectionOf(l)) > slices.Index(order, kind)
	})
	if i >= 0 {
		return d.Splice(d.lines[i].Number, 0, append(lines, "")...)
	}
	if len(d.lines) > 0 && strings.TrimSpace(d.lines[len(d.lines)-1].Text) != "" {
		lines = append([]string{""}, lines...)
	}
	return d.Splice(1<<30, 0, lines...)
}

// Keyword returns the kind of the section that begins with a line, as the file spells it: "IPSET" or "ipset".
func (d *Document) Keyword(header int) string {
	for _, l := range d.lines {
		if l.Number == header {
			return keywordOf(l)
		}
	}
	return ""
}

// Body returns the lines of the section that begins with a line, but for that.
func (d *Document) Body(header int) (lines []string) {
	end := d.end(header)
	for _, l := range d.lines {
		if header < l.Number && l.Number < end {
			lines = append(lines, l.Text)
		}
	}
	return lines
}
