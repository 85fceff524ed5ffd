package method

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
)

// A Writer is a value that writes itself as JSON, compact and without fail.
type Writer interface{ AppendJSON(to []byte) []byte }

// Encoded is a list whose items are JSON already.
type Encoded [][]byte

// With appends records.
func (e Encoded) With(records []Record) (Encoded, error) {
	for _, r := range records {
		text, err := AppendJSON(nil, r)
		if err != nil {
			return nil, err
		}
		e = append(e, text)
	}
	return e, nil
}

// AppendJSON appends the list.
func (e Encoded) AppendJSON(to []byte) []byte {
	to = append(to, '[')
	for i, item := range e {
		if i > 0 {
			to = append(to, ',')
		}
		to = append(to, item...)
	}
	return append(to, ']')
}

// MarshalJSON writes the list.
func (e Encoded) MarshalJSON() ([]byte, error) { return e.AppendJSON(nil), nil }

// AppendJSON appends a value as encoding/json writes it, with <, > and & as they are.
// Lists of records, which may be of thousands of guests, take a quarter of the time.
func AppendJSON(to []byte, value any) ([]byte, error) {
	switch v := value.(type) {
	case nil:
		return append(to, "null"...), nil
	case Writer:
		return v.AppendJSON(to), nil
	case string:
		if plain(v) {
			return append(append(append(to, '"'), v...), '"'), nil
		}
	case int:
		return strconv.AppendInt(to, int64(v), 10), nil
	case uint32:
		return strconv.AppendUint(to, uint64(v), 10), nil
	case Record:
		to, _, err := v.appendJSON(to, nil)
		return to, err
	case []Record:
		if v != nil {
			return appendRecords(to, v)
		}
	}
	text := new(bytes.Buffer)
	e := json.NewEncoder(text)
	e.SetEscapeHTML(false)
	err := e.Encode(value)
	return append(to, bytes.TrimSuffix(text.Bytes(), []byte("\n"))...), err
}

// plain reports whether a text has nothing that JSON writes otherwise.
func plain(text string) bool {
	for i := range len(text) {
		if c := text[i]; c < ' ' || c >= 0x7f || c == '"' || c == '\\' {
			return false
		}
	}
	return true
}

func appendRecords(to []byte, all []Record) (_ []byte, err error) {
	var names []string
	to = append(to, '[')
	for i, r := range all {
		if i > 0 {
			to = append(to, ',')
		}
		if to, names, err = r.appendJSON(to, names); err != nil {
			return to, err
		}
	}
	return append(to, ']'), nil
}

// appendJSON appends a record in the order of its names, which it returns. Those of the
// record before it are mostly the same, and need not be sorted again.
func (r Record) appendJSON(to []byte, names []string) (_ []byte, _ []string, err error) {
	if r == nil {
		return append(to, "null"...), names, nil
	}
	if len(names) != len(r) || slices.ContainsFunc(names, func(name string) bool { _, has := r[name]; return !has }) {
		names = slices.Sorted(maps.Keys(r))
	}
	to = append(to, '{')
	for i, name := range names {
		if i > 0 {
			to = append(to, ',')
		}
		if to, err = AppendJSON(to, name); err != nil {
			return to, names, err
		}
		if to, err = AppendJSON(append(to, ':'), r[name]); err != nil {
			return to, names, err
		}
	}
	return append(to, '}'), names, nil
}
