package redact

import (
	"slices"
	"strings"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/secret"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

// A Setting is a key of a configuration, as an answer or a parameter of the API has it.
type Setting struct {
	Type string // of its section; "" if it has none
	Key  string
	Rule *schema.Property // nil for an unknown key
}

func (s Setting) with(value string) field {
	f := field{key: s.Key, value: value, rule: s.Rule}
	if s.Type == "webhook" && s.Key == "url" && mayHaveTokenInPath(value) {
		f.rule = secretText
	}
	return f
}

// Hide returns a value with a mask in place of each secret.
func (s Setting) Hide(value string) string { return s.with(value).masked() }

// HasMask reports whether a value has a mask where a secret belongs.
func (s Setting) HasMask(value string) bool { return s.with(value).hasMask() }

// Reveal returns values that were sent back, with the secrets of the current values in place of their masks.
func (s Setting) Reveal(sent, current []string) (values []string) {
	var known []field
	for _, value := range current {
		known = append(known, s.with(value))
	}
	for _, value := range sent {
		value, known = s.with(value).revealed(known)
		values = append(values, value)
	}
	return values
}

// Hide returns any file, or the status of a guest, with a mask in place of each secret.
func Hide(path, content string) string {
	content = guest.Hide(path, content)
	return replace(path, content, allFields(path, content), field.masked)
}

// Reveal is the inverse of Hide for a text that may have been edited since: each mask gets the secret
// that the current file has in its place. A mask for which there is none stays; see CheckMasks.
func Reveal(path, content, current string) string {
	if !strings.Contains(content, secret.Mask) {
		return content
	}
	content, known := guest.Reveal(path, content, current), allFields(path, current)
	return replace(path, content, allFields(path, content), func(f field) (value string) {
		value, known = f.revealed(known)
		return value
	})
}

// CheckMasks refuses the masks that a text has in the place of secrets, unless the current file has them too.
func CheckMasks(path, content, current string) (problems []text.Error) {
	if !strings.Contains(content, secret.Mask) {
		return nil
	}
	known := allFields(path, current)
	for _, f := range allFields(path, content) {
		isOld := func(other field) bool { return other.key == f.key && other.value == f.value }
		if f.hasMask() && !slices.ContainsFunc(known, isOld) {
			problems = append(problems, text.Error{File: path, Line: f.line, Column: 1, Key: f.key, Message: UnknownMask})
		}
	}
	return problems
}

// UnknownMask is why a mask is refused that stands for no stored secret.
const UnknownMask = "'" + secret.Mask + "' hides a secret that is not stored in this place; enter the secret itself"

// allFields is fieldsOf for any file. The description of a guest is no field.
func allFields(path, content string) (all []field) {
	if _, isGuest := layout.GuestOf(path); !isGuest {
		return fieldsOf(path, content)
	}
	section := ""
	for _, l := range text.Lines(content) {
		line := strings.TrimSpace(l.Text)
		if at := strings.IndexAny(line, ":="); strings.HasPrefix(line, "[") {
			section = line
		} else if at > 0 && line[0] != '#' {
			all = append(all, field{line: l.Number, owner: section, key: strings.TrimSpace(line[:at]), value: strings.TrimSpace(line[at+1:])})
		}
	}
	return all
}

// replace gives each of a file's fields the value that change returns.
func replace(path, content string, fields []field, change func(field) string) string {
	var lines []text.Line
	for _, f := range fields {
		if value := change(f); value != f.value {
			if lines == nil {
				lines = text.Lines(content)
			}
			setValue(path, &lines[f.line-1], f, value)
		}
	}
	if lines == nil {
		return content
	}
	return text.Join(lines)
}

// masked returns the value with a mask in place of each secret, and leaves as much of the rest as it can.
func (f field) masked() string {
	if key, value, isSetting := strings.Cut(f.value, ": "); f.key == inEffectKey && isSetting {
		return key + ": " + field{key: key, value: value}.masked()
	}
	if f.hasVariables() {
		return maskVariables(f.value)
	}
	if _, hidden := f.split(); hidden == "" || secret.IsMask(f.value) {
		return f.value
	}
	if f.isMarked() && strings.HasPrefix(f.item(), "name=") { // a webhook's header or secret
		if name, _, hasValue := strings.Cut(f.value, ","); hasValue {
			return name + ",value=" + secret.Mask
		}
		return f.value
	}
	options := strings.Split(f.value, ",")
	for i, option := range options {
		if name, _, _ := strings.Cut(option, "="); f.isSecretOption(name) {
			options[i] = name + "=" + secret.Mask
		}
	}
	masked := secret.MaskURLs(strings.Join(options, ","))
	isLeft := func(part string) bool { return strings.Contains(masked, part) }
	if f.isMarked() || slices.ContainsFunc(secret.Parts(f.key, f.value), isLeft) {
		return secret.Mask
	}
	return masked
}

// inEffectKey starts the lines of a guest's status that have the old value of a pending change: "current: cores: 1".
const inEffectKey = "current"

// separator is what stands between the parts of a value that can be edited apart from each other.
func (f field) separator() string {
	if f.hasVariables() {
		return "\x00"
	}
	return ","
}

// revealed returns the value with the secrets of some known fields in place of its masks, and the fields that it has not used up.
func (f field) revealed(known []field) (value string, rest []field) {
	if !strings.Contains(f.value, secret.Mask) {
		return f.value, known
	}
	isSameKey := func(other field) bool { return other.owner == f.owner && other.key == f.key }
	if i := slices.IndexFunc(known, func(other field) bool { return isSameKey(other) && other.masked() == f.value }); i >= 0 {
		return known[i].value, slices.Concat(known[:i], known[i+1:])
	}
	i := slices.IndexFunc(known, isSameKey)
	if i < 0 || f.item() != "" { // the values of a repeated key share no parts
		return f.value, known
	}
	stored, shown := strings.Split(known[i].value, f.separator()), strings.Split(known[i].masked(), f.separator())
	parts := strings.Split(f.value, f.separator())
	for n, part := range parts {
		if at := slices.Index(shown, part); at >= 0 && len(shown) == len(stored) {
			parts[n] = stored[at]
		}
	}
	return strings.Join(parts, f.separator()), known
}

// hasMask reports whether a part of the value is what masked makes of a secret.
func (f field) hasMask() bool {
	if !strings.Contains(f.value, secret.Mask) || f.isFreeText() {
		return false
	}
	if f.key == "url" && f.value == secret.Mask {
		return true
	}
	filled := f
	filled.value = strings.ReplaceAll(f.value, secret.Mask, "\x01") // any secret that occurs nowhere else
	shown := strings.Split(filled.masked(), f.separator())
	return slices.ContainsFunc(strings.Split(f.value, f.separator()), func(part string) bool {
		return strings.Contains(part, secret.Mask) && slices.Contains(shown, part)
	})
}
