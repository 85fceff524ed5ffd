package format

import (
	"fmt"
	"slices"
	"strings"

	"etcpve/cfs/format/text"
)

// PowerStates are the words that a file below power may hold.
var PowerStates = []string{"running", "stopped", "paused"}

// PowerState returns the word that a file below power holds, in lower case; "" if
// there is none.
func PowerState(content string) string {
	for _, l := range text.Lines(content) {
		if word := powerState(l); word != "" {
			return word
		}
	}
	return ""
}

func powerState(l text.Line) string { return strings.ToLower(strings.TrimSpace(l.Text)) }

// power is the check of a guest's desired run state.
type power struct {
	file     string
	said     bool // there was a line
	problems []text.Error
}

// Line takes the only line that says something. It comes first.
func (p *power) Line(l text.Line) {
	message, word := "", powerState(l)
	switch {
	case word == "" && p.said:
		return
	case p.said:
		message = "expected a single line with the run state"
	case !slices.Contains(PowerStates, word):
		message = fmt.Sprintf("'%s' is not a run state; expected one of %s", l.Text, strings.Join(PowerStates, ", "))
	}
	p.said = true
	if message != "" {
		p.problems = append(p.problems, text.Error{File: p.file, Line: l.Number, Column: 1, Message: message})
	}
}

// Problems returns what is wrong.
func (p *power) Problems() []text.Error { return p.problems }

// End returns what is wrong.
func (p *power) End() (refused, warnings []text.Error) { return p.problems, nil }
