package cli

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/schema"
)

// completing is the first argument with which the completion of a shell asks for what can
// stand in the place of the last one.
const completing = "__complete"

// A Blank is a value that is being typed.
type Blank struct {
	Command string            // its words
	Name    string            // of the argument or option
	Format  string            // that its rule names, of one element if it is a list
	Typed   string            // so far
	Given   map[string]string // the other values
}

// A Candidate is a word that fits, and what it means if that helps.
type Candidate struct{ Word, Meaning string }

// complete prints what can stand in the place of the last word.
func (t *Tool) complete(ctx context.Context, words []string, out io.Writer) int {
	if len(words) == 0 {
		words = []string{""}
	}
	typed := words[len(words)-1]
	shown := map[string]bool{}
	for _, c := range t.candidates(ctx, words[:len(words)-1], typed) {
		if strings.HasPrefix(c.Word, typed) && !shown[c.Word] {
			shown[c.Word] = true
			sentence, _, _ := strings.Cut(strings.ReplaceAll(c.Meaning, "\n", " "), ". ")
			fmt.Fprintf(out, "%s\t%s\n", c.Word, strings.TrimSuffix(sentence, "."))
		}
	}
	return ExitOK
}

func (t *Tool) candidates(ctx context.Context, before []string, typed string) (all []Candidate) {
	command, n := t.find(before)
	if command == nil || n == len(before) {
		all = t.words(before)
	}
	if command == nil || len(all) > 0 && command.Words != "" && !strings.HasPrefix(typed, "-") && len(command.Args) == 0 {
		return all
	}
	options := command.Options
	if command.Further != nil {
		options = options.With(command.Further(before[n:]))
	}
	b := Blank{Command: command.Words, Typed: typed, Given: map[string]string{}}
	given, waits, args := map[string]bool{}, "", 0
	for _, word := range before[n:] {
		name, value, attached := strings.Cut(strings.TrimLeft(word, "-"), "=")
		switch {
		case waits != "" && !(options[waits].Type == "boolean" && strings.HasPrefix(word, "-")):
			b.Given[waits], waits = word, ""
		case strings.HasPrefix(word, "-") && options[name] != nil:
			given[name] = true
			if waits = name; attached {
				b.Given[name], waits = value, ""
			}
		case !strings.HasPrefix(word, "-"):
			if args < len(command.Args) {
				b.Given[command.Args[args].Name] = word
			}
			args++
		}
	}
	if waits != "" && options[waits].Type != "boolean" {
		return t.values(ctx, b, waits, options[waits])
	}
	if strings.HasPrefix(typed, "-") {
		for _, name := range slices.Sorted(maps.Keys(options)) {
			if !given[name] {
				all = append(all, Candidate{"--" + name, options[name].Description})
			}
		}
		return all
	}
	if last := len(command.Args) - 1; last >= 0 && args > last && command.Args[last].Rest {
		args = last
	}
	if args < len(command.Args) {
		all = append(all, t.values(ctx, b, command.Args[args].Name, command.Args[args].Rule)...)
	}
	return all
}

// words are those that commands go on with.
func (t *Tool) words(before []string) (all []Candidate) {
	if len(before) == 0 {
		all = append(all, Candidate{"help", "Show the usage of a command."})
	}
	before = t.expand(before)
	for _, c := range t.visible() {
		words := strings.Fields(c.Words)
		if len(words) <= len(before) || !slices.Equal(words[:len(before)], before) {
			continue
		}
		one := Candidate{Word: words[len(before)]}
		if len(words) == len(before)+1 {
			one.Meaning = c.Summary
		}
		all = append(all, one)
	}
	return all
}

// values are those that a parameter can have: what is known of it here, else what its
// rule lists. Of lists and property strings it is the part that is being typed.
func (t *Tool) values(ctx context.Context, b Blank, name string, rule *schema.Property) (all []Candidate) {
	if rule == nil {
		rule = &schema.Property{}
	}
	typed, done := b.Typed, ""
	format, list := strings.CutSuffix(rule.Format.Name, "-list")
	if i := strings.LastIndexAny(typed, ",;"); i >= 0 && (list || rule.Format.Keys != nil) {
		done, typed = typed[:i+1], typed[i+1:]
	}
	b.Name, b.Format, b.Typed = name, format, typed
	if key, value, ok := strings.Cut(typed, "="); ok && rule.Format.Keys[key] != nil {
		b.Typed = value
		done += key + "="
		all = t.values(ctx, b, key, rule.Format.Keys[key])
	} else {
		if t.Known != nil {
			all = t.Known(ctx, b)
		}
		if all == nil {
			all = listed(rule)
		}
		for key, p := range rule.Format.Keys {
			if p.DefaultKey && done == "" { // it may stand without its name
				all = append(all, t.values(ctx, b, key, p)...)
			}
		}
	}
	for i := range all {
		all[i].Word = done + all[i].Word
	}
	return all
}

// listed are the values that a rule names.
func listed(rule *schema.Property) (all []Candidate) {
	values := rule.Enum
	if rule.Type == "boolean" {
		values = []string{"0", "1"}
	}
	for _, value := range values {
		all = append(all, Candidate{Word: value})
	}
	for _, key := range slices.Sorted(maps.Keys(rule.Format.Keys)) {
		if p := rule.Format.Keys[key]; p.Alias == "" {
			all = append(all, Candidate{key + "=", p.Description})
		}
	}
	return all
}
