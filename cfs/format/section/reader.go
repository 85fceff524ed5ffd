package section

import (
	"cmp"
	"fmt"
	"strings"

	"etcpve/cfs/format/noeffect"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/text"
)

// A Reader checks a file line by line before it is saved and can say after
// each line what is wrong so far. Types and keys that it does not know are
// only warned of: they survive.
type Reader struct {
	d    *Definition
	file string

	problems, warnings []text.Error

	ids     map[string]int // line of each section by id
	cutter  cutter
	open    bool
	known   bool // the type of the open section is defined
	current Section
	values  map[string][]string
	places  map[string]text.Error // of the values that their keys allow
}

// NewReader returns a reader for the file of that name.
func NewReader(d *Definition, file string) *Reader {
	return &Reader{d: d, file: file, ids: map[string]int{}, cutter: cutter{bare: d.Bare}}
}

// Line takes the next line.
func (r *Reader) Line(l text.Line) {
	cut := r.cutter.line(l)
	if cut.part == heading || !r.cutter.open {
		r.finish()
	}
	switch {
	case cut.part == heading && r.d.Types[cut.kind] == nil && strings.TrimLeft(l.Words(), " \t") != l.Words():
		r.known = false                                                                                          // nothing more is said of the lines below it
		r.refuse(r.at(l.Number, 1, "", "expected %s: the empty line above has ended the section", r.expected())) // a property, with a colon
	case cut.part == heading:
		r.heading(l, cut.kind, cut.id)
	case cut.part == property:
		r.property(l, cut.entry)
	case cut.part == strange && r.open:
		r.refuse(r.at(l.Number, 1, "", "expected an indented 'key value' line, or an empty line before %s", r.expected()))
	case cut.part == strange:
		r.refuse(r.at(l.Number, 1, "", "expected %s, or an empty line", r.expected()))
	}
}

// Problems returns what is wrong with the lines read so far.
func (r *Reader) Problems() []text.Error { return r.problems }

// End returns everything that is wrong, and what is only doubtful.
func (r *Reader) End() (refused, warnings []text.Error) {
	r.finish()
	return r.problems, r.warnings
}

func (r *Reader) at(line, column int, key, format string, args ...any) text.Error {
	return text.Error{File: r.file, Line: line, Column: column, Key: key, Message: fmt.Sprintf(format, args...)}
}

func (r *Reader) refuse(e text.Error) { r.problems = append(r.problems, e) }
func (r *Reader) warn(e text.Error)   { r.warnings = append(r.warnings, e) }

func (r *Reader) expected() string {
	if r.d.Bare != "" {
		return "a section header 'id'"
	}
	return "a section header 'type: id'"
}

func (r *Reader) heading(l text.Line, kind, id string) {
	r.open, r.values, r.places = true, map[string][]string{}, map[string]text.Error{}
	r.current = Section{Type: kind, ID: id, Line: l.Number}
	r.known = r.d.Types[kind] != nil
	if !r.known {
		r.warn(r.at(l.Number, 1, "", "unknown section type '%s'; expected one of %s", kind, strings.Join(r.d.TypeNames(), ", ")))
	}
	column := strings.LastIndex(l.Text, id) + 1
	if r.d.ID != nil && r.known {
		if err := r.d.ID.Check(id); err != nil {
			r.refuse(schema.Place(err, r.at(l.Number, column, "", "")))
		}
	}
	name := id
	if r.d.IDsByType {
		name = kind + ":" + id
	}
	if first := r.ids[name]; first > 0 {
		r.refuse(r.at(l.Number, column, "", "section '%s' already exists on line %d", id, first))
		return
	}
	r.ids[name] = l.Number
}

func (r *Reader) property(l text.Line, e Entry) {
	if !r.known {
		return
	}
	kind := r.current.Type
	p, takes := r.d.Property(kind, e.Key)
	if !takes {
		r.warn(r.at(l.Number, e.KeyColumn, e.Key, "unknown key in sections of type '%s'", kind))
		return
	}
	if p.Type != "array" && r.values[e.Key] != nil {
		r.refuse(r.at(l.Number, e.KeyColumn, e.Key, "key is given twice"))
		return
	}
	if _, err := r.d.value(kind, e.Key, e.Value, e.Column > 0); err != nil {
		at := r.at(l.Number, cmp.Or(e.Column, e.KeyColumn), e.Key, "")
		unknowns := r.d.unknowns(kind, e)
		for _, u := range unknowns {
			r.refuse(r.d.refusal(kind, u, at))
		}
		if unknowns == nil {
			r.refuse(schema.Place(err, at))
		}
	} else {
		r.places[e.Key] = r.at(l.Number, e.Column, e.Key, "")
	}
	for _, message := range noeffect.Warnings(r.file, e.Key, cmp.Or(e.Value, "1")) { // a key alone says yes
		r.warn(r.at(l.Number, e.KeyColumn, e.Key, "%s", message))
	}
	r.values[e.Key] = append(r.values[e.Key], e.Value)
}

// finish closes the open section.
func (r *Reader) finish() {
	if !r.open {
		return
	}
	r.open = false
	if !r.known {
		return
	}
	if key := r.d.missing(r.current.Type, r.values); key != "" {
		r.refuse(r.at(r.current.Line, 1, key, "section '%s' of type '%s' lacks this required key", r.current.ID, r.current.Type))
	}
	key, err := r.d.check(r.current.Type, r.values)
	if place, isAllowed := r.places[key]; err != nil && isAllowed {
		place.Message = err.Error()
		place.Unknown = text.Unknown{Name: key + ": " + place.Message, Warning: place.Message + "; this stops the section", Stops: true}
		r.refuse(place)
	}
}
