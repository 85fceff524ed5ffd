package cli

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"slices"
	"strings"

	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/schema"
)

// A usageError is a call that does not fit the table.
type usageError struct {
	before  string // printed first, as by the option parser
	message string
	hints   []string // what the refused values should look like
}

func (e *usageError) Error() string { return "400 " + e.message }

// Refused is the error of a command that finds fault with the value of a parameter
// by itself. The tool shows how it is called.
func Refused(name, reason string) error {
	return &usageError{message: "Parameter verification failed.\n" + name + ": " + reason}
}

// parse reads the arguments of a command and checks each against its rule.
func (c *Command) parse(args []string) (*Call, error) {
	if c.Further != nil {
		all := *c
		all.Options, c = c.Options.With(c.Further(args)), &all
	}
	call := &Call{Values: map[string]string{}, Lists: map[string][]string{}}
	words, err := c.parseOptions(call, args)
	if err != nil {
		return nil, err
	}
	if err := c.parseArgs(call, words); err != nil {
		return nil, err
	}
	return call, c.check(call)
}

// parseOptions takes the options out of args.
func (c *Command) parseOptions(call *Call, args []string) (words []string, err error) {
	var unknown []string
	for i := 0; i < len(args); i++ {
		arg := args[i]
		if arg == "--" {
			words = append(words, args[i+1:]...)
			break
		}
		if len(arg) < 2 || arg[0] != '-' {
			words = append(words, arg)
			continue
		}
		given, value, attached := strings.Cut(strings.TrimPrefix(arg[1:], "-"), "=")
		name, problem := c.option(given)
		rule := c.Options[name]
		if p := c.optionalArg(given); p != nil && problem != "" {
			name, rule, problem = given, p, ""
		}
		if problem != "" {
			unknown = append(unknown, problem)
			continue
		}
		bare := rule.Type == "boolean" || slices.Contains(c.Prompt, name)
		lacksArgument := len(words) < len(c.Args) && !c.Args[len(words)].Rest
		if !attached && i+1 < len(args) && (!bare || isOptionalValue(rule, args[i+1], lacksArgument)) {
			i++
			value, attached = args[i], true
		}
		if !attached && name == c.PromptIfLast {
			call.NeedsPrompt = true
			continue
		}
		if !attached && !bare {
			unknown = append(unknown, fmt.Sprintf("Option %s requires an argument", given))
			continue
		}
		if slices.Contains(c.Content, name) {
			if value, err = content(value); err != nil {
				return nil, err
			}
		}
		if err := call.set(name, rule, value); err != nil {
			return nil, err
		}
	}
	if unknown != nil {
		return nil, &usageError{before: strings.Join(unknown, "\n") + "\n", message: "unable to parse option"}
	}
	return words, nil
}

// isOptionalValue reports whether a word is the value of the option before it, which may have none.
// After a switch, a word that is neither true nor false is the command's next argument, if it lacks one.
func isOptionalValue(option *schema.Property, word string, lacksArgument bool) bool {
	_, isTruth := schema.ParseBool(word)
	isArgument := option.Type == "boolean" && !isTruth && word != "" && lacksArgument
	return !strings.HasPrefix(word, "-") && !isArgument
}

// optionalArg returns the rule of an argument that may be left out, and so may be given by name too.
func (c *Command) optionalArg(name string) *schema.Property {
	for _, p := range c.Args {
		if p.Name == name && p.Optional && !p.Rest {
			return p.Rule
		}
	}
	return nil
}

// content reads the file an option names.
func content(path string) (string, error) {
	text, err := os.ReadFile(path)
	return strings.ReplaceAll(url.QueryEscape(string(text)), "+", "%20"), err
}

// option returns the name of an option that was given whole or by a beginning
// that no other option shares, or why there is none.
func (c *Command) option(given string) (name, problem string) {
	if c.Options[given] != nil {
		return given, ""
	}
	if given == "dry-run" && c.Options["dryrun"] != nil { // Proxmox VE's tools have both spellings
		return "dryrun", ""
	}
	var match []string
	for _, name := range slices.Sorted(maps.Keys(c.Options)) {
		if given != "" && strings.HasPrefix(name, given) {
			match = append(match, name)
		}
	}
	switch len(match) {
	case 0:
		return "", "Unknown option: " + given
	case 1:
		return match[0], ""
	}
	return "", fmt.Sprintf("Option %s is ambiguous (%s)", given, strings.Join(match, ", "))
}

// set takes the value of an option. The values of a repeated list or array are joined by commas, as in the API.
func (c *Call) set(name string, rule *schema.Property, value string) error {
	if rule.Type == "boolean" {
		truth, ok := schema.ParseBool(value)
		if value != "" && !ok {
			return &usageError{message: "unable to parse boolean option", hints: []string{name + " takes 1 or 0"}}
		}
		value = map[bool]string{true: "1", false: "0"}[truth || value == ""]
	}
	if rule.Type == "array" {
		c.Lists[name] = append(c.Lists[name], value)
	}
	isRepeatable := rule.Type == "array" || strings.HasSuffix(rule.Format.Name, "-list")
	if before, twice := c.Values[name]; twice && isRepeatable {
		value = before + "," + value
	} else if !twice {
		c.Given = append(c.Given, name)
	}
	c.Values[name] = value
	return nil
}

// parseArgs gives the words that are no options to the positional arguments.
func (c *Command) parseArgs(call *Call, words []string) error {
	for _, p := range c.Args {
		switch {
		case p.Rest:
			call.Rest, words = words, nil
		case len(words) > 0:
			value := words[0]
			if slices.Contains(c.Content, p.Name) {
				text, err := os.ReadFile(value)
				if err != nil {
					return err
				}
				value = string(text)
			}
			call.Values[p.Name], words = value, words[1:]
		case !p.Optional:
			return &usageError{message: "not enough arguments"}
		}
	}
	if len(words) > 0 {
		return &usageError{message: "too many arguments"}
	}
	return nil
}

// check applies the rules to all values and names every one that is refused.
func (c *Command) check(call *Call) error {
	rules := maps.Clone(c.Options)
	if rules == nil {
		rules = schema.Keys{}
	}
	for _, p := range c.Args {
		rules[p.Name] = p.Rule
	}
	var refused, hints []string
	for _, name := range slices.Sorted(maps.Keys(rules)) {
		rule := rules[name]
		value, given := call.Values[name]
		switch {
		case rule == nil, given && value == "" && slices.Contains(c.Prompt, name): // it will be asked for
		case given && value == "" && c.TakesEmpty && c.Options[name] != nil && bool(rule.Optional):
		case given:
			if err := c.checkValues(rule, call.parts(name)); err != nil {
				refused = append(refused, name+": "+strings.TrimSpace(err.Error()))
				hints = append(hints, hintsFor(name, rule, err)...)
			}
			if rule.Requires != "" && !call.Has(rule.Requires) && !slices.Contains(c.Implied, rule.Requires) {
				refused = append(refused, fmt.Sprintf("%s: missing property - '%s' requires this property", rule.Requires, name))
			}
		case c.Options[name] != nil && !bool(rule.Optional) && !slices.Contains(c.Prompt, name):
			refused = append(refused, name+": property is missing and it is not optional")
		}
	}
	if refused != nil {
		return &usageError{message: "Parameter verification failed.\n" + strings.Join(refused, "\n"), hints: hints}
	}
	return nil
}

// parts returns the items of an array, or else the one value of a parameter.
func (c *Call) parts(name string) []string {
	if items := c.Lists[name]; items != nil {
		return items
	}
	return []string{c.Values[name]}
}

// checkValues returns why a rule refuses one of the values.
func (c *Command) checkValues(rule *schema.Property, values []string) error {
	for _, value := range values {
		if c.TakesUnknownParts {
			value = rule.WithoutUnknownParts(value)
		}
		if err := rule.Check(value); err != nil {
			return err
		}
	}
	return nil
}

// vagueRefusal matches the reasons that do not say which values are valid.
var vagueRefusal = lazyregexp.New(`type check \(|regex pattern|does not look like`)

// hintsFor returns the help of an option whose value was refused vaguely, or that of the refused key in it.
func hintsFor(name string, rule *schema.Property, err error) []string {
	refusal, ok := errors.AsType[*schema.Error](err)
	if !ok || !vagueRefusal.MatchString(refusal.Message) {
		return nil
	}
	inner := rule.Format.Keys[refusal.Key]
	var hints []string
	if rule.Description != "" && (inner == nil || bool(inner.DefaultKey)) {
		hints = append(hints, name+": "+rule.Description)
	}
	if inner != nil && inner.Description != "" {
		hints = append(hints, refusal.Key+": "+inner.Description)
	}
	return hints
}
