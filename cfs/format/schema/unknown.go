package schema

import (
	"cmp"
	"slices"
	"strings"

	"etcpve/cfs/format/property"
)

// An Unknown is something in the value of a known key that this release does not accept. A file that
// was taken over, restored or received may have it from a newer release, so readers keep it:
//
//   - An unknown part of a property string has no effect, and the known parts work.
//   - An unknown value stops what depends on it: the start of a guest, or a section; see section.Definition.StopsAt.
//   - A save that adds either is refused; see Stock.
type Unknown struct {
	Text         string // as written: "future=1", "cache=future", or the whole value
	IsPart       bool   // the name is unknown, not just the value
	IsOutOfRange bool   // the whole value has a known form, and is only too large, small, long or short
	Err          *Error // the refusal of a save that adds it
}

// Stops reports whether u is an unknown value. One that is only out of range has a known meaning,
// and older releases have allowed many such values.
func (u Unknown) Stops() bool { return !u.IsPart && !u.IsOutOfRange }

// String returns "unknown part 'future=1'" or "unknown value 'win12'".
func (u Unknown) String() string {
	if u.IsPart {
		return "unknown part '" + u.Text + "'"
	}
	return "unknown value '" + u.Text + "'"
}

// Unknowns returns what Check refuses in a value, as the smallest pieces that it can name: parts of
// a property string, elements of a list, or else the whole value.
func (p *Property) Unknowns(value string) []Unknown {
	if p.Type == "array" && p.Items != nil {
		return p.Items.Unknowns(value)
	}
	whole := p.check("", value)
	if whole == nil {
		return nil
	}
	var found []Unknown
	if keys := p.partKeys(); keys != nil {
		_, found = keys.sort(value)
	} else if element, isList := strings.CutSuffix(p.Format.Name, "-list"); isList {
		for _, word := range SplitList(value) {
			if err := (Format{Name: element}).check("", word); err != nil {
				found = append(found, Unknown{Text: word, Err: err})
			}
		}
	}
	if found != nil {
		return found
	}
	hasKnownForm := checkType(p.Type, value) == nil && (p.Format.IsZero() || p.Format.check("", value) == nil)
	return []Unknown{{Text: value, IsOutOfRange: hasKnownForm && p.Enum == nil && p.Pattern == "", Err: whole}}
}

// WithoutUnknownParts returns a value as programs may get it.
func (p *Property) WithoutUnknownParts(value string) string {
	keys := p.partKeys()
	if keys == nil {
		return value
	}
	return strings.Join(slices.DeleteFunc(strings.Split(value, ","), keys.isUnknownPart), ",")
}

// startupKeys are the parts of the format pve-startup-order.
var startupKeys = Keys{"order": Matching(`\d+`).Bare(), "up": Matching(`\d+`), "down": Matching(`\d+`)}

// partKeys returns the keys of a property string, and nil for any other setting.
func (p *Property) partKeys() Keys {
	switch {
	case p.Type == "array" && p.Items != nil:
		return p.Items.partKeys()
	case p.Format.Name == "pve-startup-order":
		return startupKeys
	case p.Format.Keys != nil:
		return p.Format.Keys
	}
	return named[p.Format.Name]
}

func (k Keys) isUnknownPart(written string) bool {
	key, _, hasKey := strings.Cut(written, "=")
	if !hasKey {
		return strings.TrimSpace(written) != "" && k.defaultKey() == ""
	}
	return key != "" && k[key] == nil
}

// Unread is the entry in which Read keeps what it does not understand, as it was written, for Print
// to write back. No part can have this name.
const Unread = ","

// Read is Parse for a value that is already stored. It always returns the parts that it understands,
// and keeps the others in the entry Unread. Unknown parts are no error; an unknown value is an *Error.
func (k Keys) Read(value string) (Values, error) {
	if values, err := k.parse("", value); err == nil {
		return values, nil
	}
	values, found := k.sort(value)
	for _, u := range found {
		if !u.IsPart {
			return values, u.Err
		}
	}
	return values, nil
}

// sort divides a property string into the parts that are understood and the others.
func (k Keys) sort(value string) (values Values, found []Unknown) {
	values = Values{}
	var unread []string
	column := 1
	for written := range strings.SplitSeq(value, ",") {
		if err := k.takeValid(written, values); err != nil {
			err.Column = column
			unread = append(unread, written)
			found = append(found, Unknown{Text: written, IsPart: k.isUnknownPart(written), Err: err})
		}
		column += len(written) + 1
	}
	if !slices.ContainsFunc(found, func(u Unknown) bool { return !u.IsPart }) {
		if err := k.checkAll("", values, nil); err != nil { // a required part is missing
			found = append(found, Unknown{Text: value, Err: err})
		}
	}
	if unread != nil {
		values[Unread] = strings.Join(unread, ",")
	}
	return values, found
}

// takeValid adds one written part to values, unless its name or its value is refused.
func (k Keys) takeValid(written string, values Values) *Error {
	parts, err := property.Split(written)
	if err != nil {
		return listError("", err.Error())
	}
	if parts == nil {
		return nil
	}
	key := k.target(parts[0].Key)
	if rule := k[key]; rule != nil && values[key] == "" {
		if err := rule.check(key, parts[0].Value); err != nil {
			return &Error{Message: "format error\n" + key + ": " + err.Message + "\n", Reason: err.Reason, Key: key}
		}
	}
	return k.take(parts[0], values)
}

// unreadParts returns the parts in the entry Unread, except those that have got a new value since.
func (k Keys) unreadParts(values Values) (parts property.String) {
	if values[Unread] == "" {
		return nil
	}
	for written := range strings.SplitSeq(values[Unread], ",") {
		key, _, hasKey := strings.Cut(written, "=")
		if isReplaced := hasKey && values[cmp.Or(k.target(key), key)] != ""; !isReplaced {
			parts = append(parts, property.Part{Value: written})
		}
	}
	return parts
}
