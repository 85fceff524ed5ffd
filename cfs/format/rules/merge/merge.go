// Package merge combines two edits of a file that began from the same text. GitOps, the rollback of
// a transaction and undo use it to keep what others have changed meanwhile.
//
// A file is merged by object and key, such as a storage and its option, or a group and its member.
// Only lists whose order counts, and files without objects, are merged by line. A conflict costs at
// most its own key, and in user.cfg the side that grants less wins it.
package merge

import (
	"fmt"
	"slices"
	"strings"

	"etcpve/cfs/format"
	"etcpve/cfs/format/schema"
)

// A Side is one of the two edits.
type Side int

// The sides of a merge.
const (
	Current Side = iota // what the file says now
	Wanted              // the change that is being applied
)

// A Conflict is something that the two sides have changed in different ways.
type Conflict struct {
	Object string // such as "section 'nas'"; empty for the file itself
	Key    string // empty for the whole object
	Line   int    // of the base, in a file without objects
	Winner Side
}

// String names the place of the conflict.
func (c Conflict) String() string {
	switch {
	case c.Line != 0:
		return fmt.Sprintf("line %d", c.Line)
	case c.Key == "":
		return c.Object
	case c.Object == "":
		return "'" + c.Key + "'"
	}
	return "'" + c.Key + "' of " + c.Object
}

// File applies the differences between base and wanted to the current text of the file at path.
// The winner's version is taken in a conflict.
func File(path, base, current, wanted string, winner Side) (merged string, conflicts []Conflict) {
	switch {
	case current == base:
		return wanted, nil
	case wanted == base, wanted == current:
		return current, nil
	}
	lines, conflicts := mergeLines(splitLines(base), splitLines(current), splitLines(wanted), always(winner))
	byLines := strings.Join(lines, "")
	s := syntaxOf(path)
	if s == nil {
		return byLines, conflicts
	}
	m := &merger{base: s.read(base), current: s.read(current), wanted: s.read(wanted), winner: winner}
	result := s.merge(m)
	// The merge by lines also carries comments and layout over, so it is used if it says the same.
	// Reading skips a line that has lost its section, so the errors count too.
	written := s.write(current, m.current, result)
	if s.read(byLines).equal(result) && countErrors(path, byLines) <= countErrors(path, written) {
		return byLines, m.conflicts
	}
	return written, m.conflicts
}

func countErrors(path, content string) int {
	problems, _ := format.Check(path, []byte(content))
	return len(problems)
}

// Without is File for a side that removes the whole file. It returns what others have added since the
// base, and nil if there is nothing, or if the file has no objects.
func Without(path, base, current string, winner Side) (left []byte, conflicts []Conflict) {
	if syntaxOf(path) == nil {
		return nil, nil
	}
	merged, conflicts := File(path, base, current, "", winner)
	if IsSame(path, merged, "") {
		return nil, conflicts
	}
	return []byte(merged), conflicts
}

// IsSame reports whether two texts of the file at path differ only in their layout and comments.
func IsSame(path, a, b string) bool {
	s := syntaxOf(path)
	return a == b || s != nil && s.read(a).equal(s.read(b))
}

// A syntax is how one kind of file is divided into objects and keys.
type syntax interface {
	read(content string) *document
	merge(m *merger) *document
	// write changes content, which parses as the document "from", so that it parses as the document "to".
	write(content string, from, to *document) string
}

// A document is what a file says.
type document struct {
	names   []string // in the order of the file
	objects map[string]*object
}

// An object is a section, a user or another named thing.
type object struct {
	name, kind string
	// isContainer says that the object only groups its keys, so that an absent one equals an empty one.
	isContainer bool
	header      string   // the line that begins it, if it has one
	keys        []string // in the order of the file
	values      map[string]value
}

// A value is what one key says. That of an absent key is zero.
type value struct {
	meaning string           // without the layout
	lines   []string         // as they were written
	isList  bool             // each line is an item
	rule    *schema.Property // of its key, if that is known
}

func newDocument() *document { return &document{objects: map[string]*object{}} }

// add adds an object unless there is one with its name, and returns the one that the document has.
func (d *document) add(o object) *object {
	if d.objects[o.name] == nil {
		d.names, d.objects[o.name] = append(d.names, o.name), &o
	}
	return d.objects[o.name]
}

func (d *document) remove(name string) {
	delete(d.objects, name)
	d.names = slices.DeleteFunc(d.names, func(other string) bool { return other == name })
}

func (d *document) equal(other *document) bool {
	return !slices.ContainsFunc(union(d.names, other.names), func(name string) bool { return !d.objects[name].equal(other.objects[name]) })
}

// get and allKeys also work for an absent object, which is nil.
func (o *object) get(key string) value {
	if o == nil {
		return value{}
	}
	return o.values[key]
}

func (o *object) allKeys() []string {
	if o == nil {
		return nil
	}
	return o.keys
}

// set gives a key a value. The zero value removes it.
func (o *object) set(key string, v value) {
	_, exists := o.values[key]
	switch {
	case v.meaning == "" && exists:
		delete(o.values, key)
		o.keys = slices.DeleteFunc(slices.Clone(o.keys), func(other string) bool { return other == key })
	case v.meaning == "":
	case o.values == nil:
		o.keys, o.values = []string{key}, map[string]value{key: v}
	case exists:
		o.values[key] = v
	default:
		o.keys, o.values[key] = append(o.keys, key), v
	}
}

func (o *object) isAbsent() bool { return o == nil || o.isContainer && len(o.keys) == 0 }

func (o *object) equal(other *object) bool {
	if o.isAbsent() || other.isAbsent() {
		return o.isAbsent() && other.isAbsent()
	}
	return o.kind == other.kind && len(o.keys) == len(other.keys) &&
		!slices.ContainsFunc(o.keys, func(key string) bool { return o.get(key).meaning != other.get(key).meaning })
}

// union returns the strings of a, followed by those that only b has.
func union(a, b []string) (all []string) {
	seen := map[string]bool{}
	for _, s := range slices.Concat(a, b) {
		if !seen[s] {
			all, seen[s] = append(all, s), true
		}
	}
	return all
}

// A merger merges three documents.
type merger struct {
	base, current, wanted *document
	winner                Side
	conflicts             []Conflict

	// grantsLess is set for files with rights. It returns the side that wins a conflict about a key.
	grantsLess func(object, key string, current, wanted value) Side
}

func choose[T any](side Side, current, wanted T) T {
	if side == Current {
		return current
	}
	return wanted
}

func (m *merger) mergeObjects() *document {
	result := newDocument()
	for _, name := range union(m.current.names, m.wanted.names) {
		if o := m.mergeObject(name); o != nil {
			result.add(*o)
		}
	}
	return result
}

// mergeObject returns nil for an object that the result does not have.
func (m *merger) mergeObject(name string) *object {
	base, current, wanted := m.base.objects[name], m.current.objects[name], m.wanted.objects[name]
	switch {
	case wanted.equal(base), wanted.equal(current):
		return current
	case current.equal(base):
		return wanted
	}
	some := current
	if some == nil {
		some = wanted
	}
	inBoth := current != nil && wanted != nil && current.kind == wanted.kind
	isSameObject := base != nil && base.kind == some.kind || m.grantsLess != nil
	if some.isContainer || inBoth && isSameObject {
		merged := &object{name: name, kind: some.kind, isContainer: some.isContainer, header: some.header}
		for _, key := range union(current.allKeys(), wanted.allKeys()) {
			merged.set(key, m.mergeValue(name, key, base.get(key), current.get(key), wanted.get(key)))
		}
		return merged
	}
	winner := m.winner
	switch {
	case current == nil: // an edit of one key does not bring all others back
		winner = Current
	case m.grantsLess != nil: // the wanted side has removed it
		winner = Wanted
	}
	m.conflicts = append(m.conflicts, Conflict{Object: name, Winner: winner})
	return choose(winner, current, wanted)
}

func (m *merger) mergeValue(object, key string, base, current, wanted value) value {
	switch {
	case wanted.meaning == base.meaning, wanted.meaning == current.meaning:
		return current
	case current.meaning == base.meaning:
		return wanted
	case current.isList || wanted.isList:
		judge := m.judgeItem
		if key == rulesKey {
			judge = m.judgeRule
		}
		lines, conflicts := mergeLines(base.lines, current.lines, wanted.lines, judge)
		for _, c := range conflicts {
			c.Object, c.Key, c.Line = object, key, 0
			if !slices.Contains(m.conflicts, c) {
				m.conflicts = append(m.conflicts, c)
			}
		}
		var list value
		for _, line := range lines {
			list = list.withItem(line)
		}
		return list
	}
	winner := m.winner
	if m.grantsLess != nil {
		winner = m.grantsLess(object, key, current, wanted)
	} else if isAddressList(object) && isOnlyNewComment(base.meaning, current.meaning, wanted.meaning) {
		winner = Current
	}
	merged, isConflict := mergeParts(base, current, wanted, winner)
	if isConflict {
		m.conflicts = append(m.conflicts, Conflict{Object: object, Key: key, Winner: winner})
	}
	return merged
}

// judgeItem decides about an item of a list that both sides have changed. One that the file no longer has stays away.
func (m *merger) judgeItem(_, current, _ string) Side {
	if current == "" {
		return Current
	}
	return m.winner
}

// withItem returns a list with one more line.
func (v value) withItem(line string) value {
	return value{meaning: v.meaning + normalize(line) + "\n", lines: append(v.lines, line), isList: true}
}
