// Package matcher decides which events a matcher of notifications.cfg selects.
//
// A matcher has the key expression, with a tree of conditions in one line of JSON, or else the
// keys match-field, match-severity and match-calendar, with mode and invert-match. Both forms
// are read into an Expression.
package matcher

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Key is the key of a matcher that holds its expression.
const Key = "expression"

// SimpleKeys are the keys that an expression replaces.
var SimpleKeys = []string{"invert-match", "match-calendar", "match-field", "match-severity", "mode"}

// An Event is what conditions can ask about a notification.
type Event struct {
	Severity string
	Time     time.Time // in the time zone that schedules mean
	Fields   map[string]string
}

// An Expression is a condition or a combination of expressions. Exactly one field is set.
type Expression struct {
	AllOf    []*Expression `json:"all-of,omitzero"`
	AnyOf    []*Expression `json:"any-of,omitzero"`
	OneOf    []*Expression `json:"one-of,omitzero"` // exactly one of them
	Not      *Expression   `json:"not,omitzero"`
	Constant *bool         `json:"constant,omitzero"`
	Match    *Condition    `json:"match,omitzero"`
}

// Parse reads a value of the key expression.
func Parse(value string) (*Expression, error) {
	var x *Expression
	if err := json.Unmarshal([]byte(value), &x, json.RejectUnknownMembers(true)); err != nil {
		return nil, explain(err)
	}
	if err := x.prepare(); err != nil {
		return nil, err
	}
	return x, nil
}

// explain words an error of the JSON decoder without the names of Go types.
func explain(err error) error {
	wrong, isValidJSON := errors.AsType[*json.SemanticError](err)
	switch {
	case !isValidJSON:
		return fmt.Errorf(`expected JSON such as {"match":{"type":"severity","severities":["error"]}}: %w`, err)
	case errors.Is(err, json.ErrUnknownName):
		return fmt.Errorf("unknown name '%s' at %s", wrong.JSONPointer.LastToken(), wrong.JSONPointer)
	case wrong.JSONPointer == "":
		return errOperator
	}
	return fmt.Errorf("the value at %s has the wrong type", wrong.JSONPointer)
}

var errOperator = errors.New("expected an object with exactly one of all-of, any-of, one-of, not, constant and match")

// prepare checks an expression that was read from JSON, and compiles its conditions.
func (x *Expression) prepare() error {
	if x == nil || countTrue(x.AllOf != nil, x.AnyOf != nil, x.OneOf != nil, x.Not != nil, x.Constant != nil, x.Match != nil) != 1 {
		return errOperator
	}
	switch {
	case x.Constant != nil:
		return nil
	case x.Match != nil:
		return x.Match.prepare()
	case len(x.operands()) == 0:
		return errors.New("all-of, any-of and one-of need at least one expression")
	}
	for _, operand := range x.operands() {
		if err := operand.prepare(); err != nil {
			return err
		}
	}
	return nil
}

func (x *Expression) operands() []*Expression {
	if x.Not != nil {
		return []*Expression{x.Not}
	}
	return slices.Concat(x.AllOf, x.AnyOf, x.OneOf)
}

func countTrue(all ...bool) (n int) {
	for _, isTrue := range all {
		if isTrue {
			n++
		}
	}
	return n
}

// String returns the expression as one line of JSON.
func (x *Expression) String() string {
	line, _ := json.Marshal(x, jsontext.AllowInvalidUTF8(true)) // of strings and booleans, which never fails
	return string(line)
}

// Matches reports whether the expression selects an event.
func (x *Expression) Matches(e Event) bool {
	switch {
	case x.Constant != nil:
		return *x.Constant
	case x.Match != nil:
		return x.Match.holds(e)
	case x.Not != nil:
		return !x.Not.Matches(e)
	}
	matching := 0
	for _, operand := range x.operands() {
		if operand.Matches(e) {
			matching++
		}
	}
	switch {
	case x.AllOf != nil:
		return matching == len(x.AllOf)
	case x.OneOf != nil:
		return matching == 1
	}
	return matching > 0
}

// Names reports whether some condition in the expression is about a field and fits a value of it.
func (x *Expression) Names(field, value string) bool {
	if x.Match != nil {
		return x.Match.Type == fieldType && x.Match.holds(Event{Fields: map[string]string{field: value}})
	}
	return slices.ContainsFunc(x.operands(), func(operand *Expression) bool { return operand.Names(field, value) })
}

// Of returns the expression of a matcher with these values, whichever form it has. Without any
// condition, it selects all events.
func Of(values map[string][]string) (*Expression, error) {
	if written := values[Key]; len(written) > 0 {
		x, err := Parse(written[0])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", Key, err)
		}
		return x, nil
	}
	var conditions []*Expression
	for _, key := range conditionKeys {
		for _, value := range values[key] {
			c, err := parseSimple(key, value)
			if err != nil {
				return nil, fmt.Errorf("%s '%s': %w", key, value, err)
			}
			conditions = append(conditions, &Expression{Match: c})
		}
	}
	if conditions == nil {
		return &Expression{Constant: new(true)}, nil
	}
	x := &Expression{AllOf: conditions}
	if slices.Contains(values["mode"], "any") {
		x = &Expression{AnyOf: conditions}
	}
	if slices.Contains(values["invert-match"], "1") {
		x = &Expression{Not: x}
	}
	return x, nil
}

// Check refuses a matcher whose expression is invalid, or that has keys which the expression would override.
func Check(values map[string][]string) (key string, err error) {
	if len(values[Key]) == 0 {
		return "", nil
	}
	if _, err := Parse(values[Key][0]); err != nil {
		return Key, err
	}
	for _, other := range SimpleKeys {
		if len(values[other]) > 0 {
			return Key, fmt.Errorf("cannot be combined with %s; delete one of the two", other)
		}
	}
	return "", nil
}
