// Package redact removes or hides the secrets in a configuration file, and puts them back. A secret is
// a key or option that its schema marks, a password among mount options, a container's variable with the
// name of a secret, the credentials and query of a URL, or the path of a webhook.
package redact

import (
	"slices"
	"strings"

	"etcpve/cfs/format"
	"etcpve/cfs/format/datacenter"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/hostfiles"
	"etcpve/cfs/format/interfaces"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/secret"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/settings"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/user"
)

// A field is a value in a file.
type field struct {
	line              int
	owner, key, value string           // the owner is the section or user
	rule              *schema.Property // nil for an unknown key
}

// keysField is the index of the second-factor keys among the fields of a user.
const keysField = 7

var secretText = schema.Text().Secret()

func isInterfaces(path string) bool {
	return strings.HasPrefix(path, "nodes/") && strings.HasSuffix(path, "/"+hostfiles.Interfaces)
}

var (
	urlWithPath    = lazyregexp.New(`://[^/]*/.`)
	secretTemplate = lazyregexp.New(`{{[^}]*\bsecrets\.`)
)

// mayHaveTokenInPath reports whether the URL of a webhook has a path, in which most chat services
// expect their token. A URL that uses a template for a secret has its token elsewhere.
func mayHaveTokenInPath(url string) bool {
	return urlWithPath.MatchString(url) && !secretTemplate.MatchString(url)
}

func fieldsOf(path, content string) (all []field) {
	if d, isSectioned := format.Sectioned(path); isSectioned {
		for _, s := range section.ParseDocument(content, d.Bare).Sections {
			for _, e := range s.Entries {
				rule, _ := d.Property(s.Type, e.Key)
				f := Setting{s.Type, e.Key, rule}.with(e.Value)
				f.line, f.owner = e.Line, s.Type+": "+s.ID
				all = append(all, f)
			}
		}
	}
	if isInterfaces(path) {
		for _, s := range interfaces.Secrets(content) {
			all = append(all, field{s.Line, s.Interface, s.Key, s.Value, secretText})
		}
	}
	switch path {
	case datacenter.File:
		for _, s := range settings.Parse(content).Settings() {
			all = append(all, field{s.Line, "", s.Key, s.Value, definitions.Datacenter[s.Key]})
		}
	case user.File:
		for _, r := range user.ParseDocument(content).Records() {
			if keys := r.Field(keysField); r.Kind == "user" && !isFactorPointer(keys) {
				all = append(all, field{r.Line, r.Field(0), "keys", keys, secretText})
			}
		}
	}
	return all
}

// isFactorPointer reports whether the keys of a user only say that the real ones are in priv/tfa.cfg.
func isFactorPointer(keys string) bool { return keys == "x" || strings.HasPrefix(keys, "x!") }

// publicHeaders are the HTTP headers of a webhook that are known to hold no credentials.
var publicHeaders = []string{"name=accept", "name=content-type", "name=user-agent"}

// item tells the values of a repeated key apart by their first option. It is "" for other keys.
func (f field) item() string {
	if f.rule == nil || f.rule.Type != "array" {
		return ""
	}
	first, _, _ := strings.Cut(f.value, ",")
	return strings.ToLower(first)
}

// isMarked reports whether the schema says that the whole value is secret.
func (f field) isMarked() bool {
	isPublic := slices.Contains(publicHeaders, f.item()) || f.key == "keys" && isFactorPointer(f.value)
	return f.rule != nil && f.rule.IsSecret && !isPublic
}

// isFreeText reports whether a field holds a remark for people.
func (f field) isFreeText() bool {
	return strings.HasPrefix(f.key, "comment") || strings.HasPrefix(f.key, "notes") || f.key == "description"
}

// isSecretOption reports whether an option of a property string or of a storage's mount is secret.
func (f field) isSecretOption(name string) bool {
	if f.key == "options" {
		return secret.IsMountOption(name)
	}
	return f.rule != nil && f.rule.Format.Keys[name] != nil && f.rule.Format.Keys[name].IsSecret
}

// split returns the part of a value that may be shown and the part that may not. Only a list of
// options can have both.
func (f field) split() (public, hidden string) {
	searched := f.value
	if f.isFreeText() { // the query of a link to a ticket is no secret
		searched = strings.ReplaceAll(searched, "?", " ")
	}
	if f.isMarked() || len(secret.Parts(f.key, searched)) > 0 {
		return "", f.value
	}
	if f.key != "options" && (f.rule == nil || f.rule.Format.Keys == nil) {
		return f.value, ""
	}
	var shown, secrets []string
	for option := range strings.SplitSeq(f.value, ",") {
		if name, _, _ := strings.Cut(option, "="); f.isSecretOption(name) {
			secrets = append(secrets, option)
		} else {
			shown = append(shown, option)
		}
	}
	return strings.Join(shown, ","), strings.Join(secrets, ",")
}

// setValue gives a field another value. Without one, a key loses its line.
func setValue(path string, l *text.Line, f field, value string) {
	switch at := strings.LastIndex(l.Text, f.value); {
	case path == user.File:
		fields := strings.Split(l.Text, ":")
		fields = append(fields, make([]string, max(0, keysField+3-len(fields)))...)
		fields[keysField+1] = value
		l.Text = strings.Join(fields, ":")
	case value == "" || at < 0:
		*l = text.Line{}
	default:
		l.Text = l.Text[:at] + value
	}
}

// Remove returns a file that is not a guest's without its secrets.
func Remove(path, content string) string {
	return replace(path, content, fieldsOf(path, content), func(f field) string { public, _ := f.split(); return public })
}

// Restore returns a file that is not a guest's with the secrets of its current version that it does not set itself.
func Restore(path, content, current string) string { return RestoreSince(path, content, current, "") }

// RestoreSince is Restore for content that was edited from base. A secret that base has was deleted on purpose.
func RestoreSince(path, content, current, base string) string {
	content = Reveal(path, content, current)
	known := slices.DeleteFunc(fieldsOf(path, base), func(f field) bool { _, hidden := f.split(); return hidden == "" })
	for _, was := range fieldsOf(path, current) {
		isSameField := func(f field) bool { return f.owner == was.owner && f.key == was.key && f.item() == was.item() }
		public, hidden := was.split()
		if hidden == "" || slices.ContainsFunc(known, isSameField) {
			continue
		}
		fields := fieldsOf(path, content)
		i := slices.IndexFunc(fields, isSameField)
		if i < 0 {
			if public == "" {
				content = withField(path, content, was)
			}
			continue
		}
		f, value := fields[i], was.value
		if _, own := f.split(); own != "" || public == "" && f.value != "" {
			continue
		}
		if f.value != public {
			value = f.value + "," + hidden
		}
		lines := text.Lines(content)
		setValue(path, &lines[f.line-1], f, value)
		content = text.Join(lines)
	}
	return content
}

// withField adds the line of a field, if the file has its section.
func withField(path, content string, f field) string {
	if path == datacenter.File {
		return f.key + ": " + f.value + "\n" + content
	}
	if isInterfaces(path) {
		return interfaces.WithSecret(content, interfaces.Secret{Interface: f.owner, Key: f.key, Value: f.value})
	}
	definition, isSectioned := format.Sectioned(path)
	if !isSectioned {
		return content
	}
	d := section.ParseDocument(content, definition.Bare)
	if i := slices.IndexFunc(d.Sections, func(s section.Section) bool { return s.Type+": "+s.ID == f.owner }); i >= 0 {
		_ = d.SetIn(d.Sections[i], f.key, append(d.Sections[i].All(f.key), f.value)...) // the values were read from lines
	}
	return d.String()
}
