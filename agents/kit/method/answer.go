package method

import (
	"context"
	"encoding/json"
	"unicode/utf8"

	"etcpve/cfs/format/schema"
)

// A Record is a thing in an answer, of which not everything is always known. In tables,
// numbers of 64 bits stand to the right; truths are 0 or 1, of type int.
type Record map[string]any

// Put sets a text, unless there is none.
func (r Record) Put(name, text string) {
	if text != "" {
		r[name] = text
	}
}

// Preset sets a value, unless there is one.
func (r Record) Preset(name string, value any) {
	if r[name] == nil {
		r[name] = value
	}
}

// A Part is an answer of which there may be more.
type Part struct {
	Data  any
	Total int
}

// Staged is an answer about what is going to be, with the changes that wait until then.
type Staged struct {
	Data    any
	Changes string
}

// Data is an answer without the total or the changes that stand beside it.
func Data(answer any) any {
	switch a := answer.(type) {
	case Part:
		return a.Data
	case Staged:
		return a.Data
	}
	return answer
}

// A Download is an answer that the API sends as a file.
type Download struct{ Name, Text string }

// MarshalText is the answer for those who do not ask by HTTP.
func (d Download) MarshalText() ([]byte, error) { return []byte(d.Text), nil }

// A PNG is a picture in an answer.
type PNG []byte

// MarshalText writes a character for each byte, as Proxmox VE does.
func (p PNG) MarshalText() (text []byte, _ error) {
	for _, b := range p {
		text = utf8.AppendRune(text, rune(b))
	}
	return text, nil
}

// Typed is a setting as answers say it: truths as 1 and 0, numbers as numbers.
func Typed(rule *schema.Property, value string) any {
	switch {
	case rule == nil:
	case rule.Type == "boolean":
		truth, _ := schema.ParseBool(value)
		return Flag(truth)
	case rule.Type == "integer" || rule.Type == "number":
		if json.Valid([]byte(value)) {
			return json.RawMessage(value)
		}
	}
	return value
}

// Object is a property string as answers say it, with each of its values typed.
func Object(keys schema.Keys, values schema.Values) Record {
	r := Record{}
	for key, value := range values {
		r[key] = Typed(keys[key], value)
	}
	return r
}

// Flag is a truth in an answer.
func Flag(truth bool) int {
	if truth {
		return 1
	}
	return 0
}

// Silent makes the function of a method of one that has nothing to answer.
func Silent(do func(context.Context, *Call) error) func(context.Context, *Call) (any, error) {
	return func(ctx context.Context, c *Call) (any, error) { return nil, do(ctx, c) }
}

// Completed makes the function of a method that adds to each record of another's answer.
func Completed(do func(context.Context, *Call) (any, error), complete func(Record)) func(context.Context, *Call) (any, error) {
	return func(ctx context.Context, c *Call) (any, error) {
		answer, err := do(ctx, c)
		if err != nil {
			return nil, err
		}
		switch a := answer.(type) {
		case Record:
			complete(a)
		case []Record:
			for _, r := range a {
				complete(r)
			}
		}
		return answer, nil
	}
}
