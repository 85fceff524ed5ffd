// Package section reads and writes sectioned files: a header "type: id",
// indented "key value" lines, an empty line.
//
//	nfs: nas
//		path /mnt/pve/nas
//		server 192.0.2.5
//		content images,backup
//
// It owns three readings of that form: a Document for edits that leave every
// other line as it was, a Config that takes and writes a file exactly as
// users' other tools do, and a Reader that checks a save line by line. It also
// derives the parameters of create and update calls from a Definition. It
// knows no type or key by name and never opens a file; the tables are the
// caller's.
package section

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/text"
)

var (
	headerForm   = lazyregexp.New(`^[\s\x{feff}]*([^\s\x{feff}]\S*):\s*(\S+)\s*$`)
	bareForm     = lazyregexp.New(`^(\S+)\s*$`)
	propertyForm = lazyregexp.New(`^\s+(\S+)(?:\s+(.*\S))?\s*$`)
	commentForm  = lazyregexp.New(`^\s*#`)
)

// A Document is a sectioned file as it was written.
type Document struct {
	Sections []Section

	bare  string
	lines []text.Line
}

// A Section is a header and the lines below it.
type Section struct {
	Type, ID string
	Line     int // of the header
	Entries  []Entry

	last int // index after the section's last property line
}

// An Entry is a line "key value" of a section.
type Entry struct {
	Key, Value        string
	Line              int
	KeyColumn, Column int // of key and value, from 1; Column is 0 without a value
}

// ParseDocument reads a file. Bare is the type of sections whose header is
// only an id, empty for files with "type: id". Lines that mean nothing are
// kept but not listed.
func ParseDocument(content, bare string) *Document {
	d := &Document{bare: bare, lines: text.Lines(content)}
	d.scan()
	return d
}

func (d *Document) scan() {
	d.Sections = nil
	c := cutter{bare: d.bare}
	for i, l := range d.lines {
		switch cut := c.line(l); cut.part {
		case heading:
			d.Sections = append(d.Sections, Section{Type: cut.kind, ID: cut.id, Line: l.Number, last: i + 1})
		case property:
			s := &d.Sections[len(d.Sections)-1]
			s.Entries = append(s.Entries, cut.entry)
			s.last = i + 1
		}
	}
}

// String returns the file's exact text.
func (d *Document) String() string { return text.Join(d.lines) }

// Section returns the section of that id.
func (d *Document) Section(id string) (Section, bool) {
	i := slices.IndexFunc(d.Sections, func(s Section) bool { return s.ID == id })
	if i < 0 {
		return Section{}, false
	}
	return d.Sections[i], true
}

// Get returns the first value of a key.
func (s Section) Get(key string) (string, bool) {
	for _, e := range s.Entries {
		if e.Key == key {
			return e.Value, true
		}
	}
	return "", false
}

// IsTrue reads a boolean; a key without a value says yes.
func (s Section) IsTrue(key string) bool {
	value, ok := s.Get(key)
	return ok && schema.IsTrue(value, true)
}

// All returns every value of a repeated key.
func (s Section) All(key string) []string {
	var values []string
	for _, e := range s.Entries {
		if e.Key == key {
			values = append(values, e.Value)
		}
	}
	return values
}

// Set gives a key of a section these values, one line each, in the place of
// its old ones or at the section's end. Without values the key is removed.
func (d *Document) Set(id, key string, values ...string) error {
	s, ok := d.Section(id)
	if !ok {
		return cmp.Or(checkEntry(key, values), fmt.Errorf("section: no section '%s'", id))
	}
	return d.SetIn(s, key, values...)
}

// SetIn is Set for one of the document's current Sections, whose id need not be unique.
func (d *Document) SetIn(s Section, key string, values ...string) error {
	if err := checkEntry(key, values); err != nil {
		return err
	}
	at, removed := s.last, map[int]bool{}
	for _, e := range slices.Backward(s.Entries) {
		if e.Key == key {
			removed[e.Line-1] = true
			at = e.Line - 1
		}
	}
	var added []text.Line
	for _, v := range values {
		added = append(added, text.Line{Text: strings.TrimRight("\t"+key+" "+v, " "), End: "\n"})
	}
	d.splice(at, removed, added)
	return nil
}

// checkEntry returns a *text.ValueError for a key or value that would be read back as something else.
func checkEntry(key string, values []string) error {
	err := text.CheckWord(key, key)
	for _, value := range values {
		err = cmp.Or(err, text.CheckValue(key, value, ""))
	}
	return err
}

// checkHeader does the same for the type and ID of a section. A bare header has no type.
func checkHeader(kind, id string) error {
	return cmp.Or(text.CheckValue("type", kind, " \t:#"), text.CheckWord("id", id))
}

// Add appends a section. Its keys follow by Set.
func (d *Document) Add(kind, id string) error {
	if _, ok := d.Section(id); ok {
		return fmt.Errorf("section: '%s' already exists", id)
	}
	return d.Append(kind, id)
}

// Append is Add for files in which sections of different types may have the same id.
func (d *Document) Append(kind, id string) error {
	if err := checkHeader(kind, id); err != nil {
		return err
	}
	head := kind + ": " + id
	if d.bare != "" {
		head = id
	}
	added := []text.Line{{Text: head, End: "\n"}, {End: "\n"}}
	if n := len(d.lines); n > 0 && d.lines[n-1].Text != "" {
		added = append([]text.Line{{End: "\n"}}, added...)
	}
	d.splice(len(d.lines), nil, added)
	return nil
}

// Remove takes a section out, with the comments inside it and the empty line
// after it.
func (d *Document) Remove(id string) error {
	s, ok := d.Section(id)
	if !ok {
		return fmt.Errorf("section: no section '%s'", id)
	}
	d.cut(s)
	return nil
}

// RemoveAll takes out the sections that match.
func (d *Document) RemoveAll(match func(Section) bool) {
	for {
		i := slices.IndexFunc(d.Sections, match)
		if i < 0 {
			return
		}
		d.cut(d.Sections[i])
	}
}

func (d *Document) cut(s Section) {
	removed := map[int]bool{}
	for i := s.Line - 1; i < s.last; i++ {
		removed[i] = true
	}
	if s.last < len(d.lines) && d.lines[s.last].Text == "" {
		removed[s.last] = true
	}
	d.splice(len(d.lines), removed, nil)
}

// splice removes lines and inserts others before the line of index at.
func (d *Document) splice(at int, removed map[int]bool, added []text.Line) {
	var lines []text.Line
	for i := 0; i <= len(d.lines); i++ {
		if i == at {
			if n := len(lines); n > 0 && lines[n-1].End == "" && len(added) > 0 {
				lines[n-1].End = "\n"
			}
			lines = append(lines, added...)
		}
		if i < len(d.lines) && !removed[i] {
			lines = append(lines, d.lines[i])
		}
	}
	for i := range lines {
		lines[i].Number = i + 1
	}
	d.lines = lines
	d.scan()
}
