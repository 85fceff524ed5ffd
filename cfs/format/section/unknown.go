package section

import (
	"fmt"
	"slices"
	"strings"

	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/text"
)

// unknowns returns the unknown parts and values of a line. A line with an unknown key, or without a
// value, has none.
func (d *Definition) unknowns(kind string, e Entry) []schema.Unknown {
	p, takes := d.Property(kind, e.Key)
	if !takes || e.Column == 0 {
		return nil
	}
	if found := p.Unknowns(e.Value); found != nil {
		return found
	}
	var found []schema.Unknown
	if words := d.Types[kind].Words[e.Key]; words != nil {
		for _, word := range schema.SplitList(e.Value) {
			if !slices.Contains(words, word) { // other types know it
				found = append(found, schema.Unknown{Text: word, IsOutOfRange: true, Err: unsupportedWord(kind, word, words)})
			}
		}
	}
	return found
}

func unsupportedWord(kind, word string, words []string) *schema.Error {
	reason := "'" + word + "' is not supported by type '" + kind + "'; expected some of " + strings.Join(words, ", ")
	return &schema.Error{Message: reason, Reason: reason}
}

// OnlyKeys returns the Definition.StopsAt for sections that only unknown values of these keys stop.
func OnlyKeys(keys ...string) func(kind, key string) bool {
	return func(_, key string) bool { return slices.Contains(keys, key) }
}

// NoKey is the Definition.StopsAt for sections that no unknown value stops.
func NoKey(_, _ string) bool { return false }

func (d *Definition) stops(kind, key string, u schema.Unknown) bool {
	return u.Stops() && (d.StopsAt == nil || d.StopsAt(kind, key))
}

// refusal completes at, the place where a value begins, to the refusal of a save that adds u.
func (d *Definition) refusal(kind string, u schema.Unknown, at text.Error) text.Error {
	const meanwhile = "; while it is there, this section deletes, prunes and grants nothing"
	stops, effect := d.stops(kind, at.Key, u), "has no effect"+meanwhile
	if stops {
		effect = "stops this section: change or delete it"
	} else if u.Stops() {
		effect = "is not understood" + meanwhile
	}
	at = u.Refusal(at, at.Key, effect)
	at.Unknown.Stops = stops
	return at
}

// WhyStopped returns the unknown value that stops a section of a Document, and nil if it has none.
func (d *Definition) WhyStopped(s Section) error {
	for _, e := range s.Entries {
		for _, u := range d.unknowns(s.Type, e) {
			if d.stops(s.Type, e.Key, u) {
				return fmt.Errorf("line %d: %s: %s", e.Line, e.Key, u)
			}
		}
	}
	return nil
}
