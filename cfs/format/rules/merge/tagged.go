package merge

import (
	"slices"
	"strings"

	"etcpve/cfs/format/schema"
)

// A tag says which object and key a line belongs to. That of a comment or a blank line is zero.
type tag struct {
	object   *object
	isHeader bool // the line begins the object; it may set a key too
	key      string
	meaning  string // not needed for the item of a list
	isList   bool
	rule     *schema.Property // of the key, if that is known
}

// A tagger is the syntax of a file in which no line sets more than one key. It returns a tag for each line.
type tagger func(lines []string) []tag

func (t tagger) merge(m *merger) *document { return m.mergeObjects() }

func (t tagger) read(content string) *document {
	d, lines := newDocument(), splitLines(content)
	for i, tag := range t(lines) {
		if tag.object == nil {
			continue
		}
		o := d.add(*tag.object)
		if tag.isHeader && o.header != "" && !o.isContainer {
			o.kind += " twice" // so that a text with a duplicate never equals a merged document
		}
		if tag.isHeader {
			o.header = lines[i]
		}
		if v := o.get(tag.key); tag.isList {
			o.set(tag.key, v.withItem(lines[i]))
		} else if tag.key != "" {
			o.set(tag.key, value{meaning: v.meaning + tag.meaning + "\n", lines: append(v.lines, lines[i]), rule: tag.rule})
		}
	}
	return d
}

func (t tagger) write(content string, from, to *document) string {
	lines := splitLines(content)
	tags, last := t(lines), map[string]int{}
	for i, tag := range tags {
		if tag.object != nil {
			last[tag.object.name] = i
		}
	}
	var out []string
	if from.objects[""] == nil { // the keys before the first header
		out = to.objects[""].linesOf(to.objects[""].allKeys())
	}
	written, removedUpTo := map[[2]string]bool{}, -1
	for i, tag := range tags {
		if tag.object == nil {
			if isSeparator := i > 0 && i == removedUpTo+1 && normalize(lines[i]) == ""; i > removedUpTo && !isSeparator {
				out = append(out, lines[i])
			}
			continue
		}
		name := tag.object.name
		old, now := from.objects[name], to.objects[name]
		switch id := [2]string{name, tag.key}; {
		case now == nil || now.kind != old.kind:
			if removedUpTo = i; i < last[name] && !tag.object.isContainer {
				removedUpTo = i + slices.IndexFunc(tags[i+1:], hasObject)
			}
			continue
		case now.get(tag.key).meaning == old.get(tag.key).meaning:
			out = append(out, lines[i])
		case !written[id]:
			out, written[id] = append(out, now.get(tag.key).lines...), true
		}
		if i == last[name] {
			out = append(out, now.linesOf(slices.DeleteFunc(slices.Clone(now.keys), func(key string) bool { return old.get(key).meaning != "" }))...)
		}
	}
	return strings.Join(appendNewObjects(out, from, to), "")
}

func hasObject(t tag) bool { return t.object != nil }

func (o *object) linesOf(keys []string) (lines []string) {
	for _, key := range keys {
		lines = append(lines, o.get(key).lines...)
	}
	return lines
}

// appendNewObjects writes the objects that from does not have, each after a blank line.
func appendNewObjects(lines []string, from, to *document) []string {
	for _, name := range to.names {
		old, o := from.objects[name], to.objects[name]
		if name == "" || old != nil && old.kind == o.kind {
			continue
		}
		if len(lines) > 0 && withoutEnd(lines[len(lines)-1]) != "" {
			lines = append(lines, "\n")
		}
		body := slices.DeleteFunc(o.linesOf(o.keys), func(line string) bool { return line == o.header })
		lines = append(append(lines, o.header), body...)
	}
	return lines
}
