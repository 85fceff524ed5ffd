package rest

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/contenttype"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/noeffect"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// A formField is a parameter, with the facts that a form needs to show it without rules of its own.
type formField struct {
	*schema.Property
	Format  any        `json:"format,omitempty"` // a name, or the fields of a property string
	Items   *formField `json:"items,omitempty"`
	Default any        `json:"default,omitempty"`

	// Ignored says that a key of a property string has no effect. It needs no field, but its value has to stay.
	Ignored bool `json:"ignored,omitempty"`

	// A change of a guest's setting takes one of Privileges, and that of a CD drive one of CDPrivileges.
	// Only root changes a setting that has none.
	Privileges   []string `json:"privileges,omitempty"`
	CDPrivileges []string `json:"cdPrivileges,omitempty"`

	Contents map[string]storageContent `json:"contents,omitempty"` // by the type of the storage
}

// storageContent is what a type of storage can hold, and what it holds unless it is told.
type storageContent struct {
	Allowed []string `json:"allowed"`
	Default []string `json:"default"`
}

// formMethod returns the method that the parameter "at" names: "POST /nodes/{node}/qemu".
func (a *Agent) formMethod(r *http.Request) (*method.Method, error) {
	at := r.URL.Query().Get("at")
	m := cmp.Or(method.Find(a.Methods, at), method.Find(a.Methods, strings.TrimSuffix(at, "}")+"...}")) // as apidoc.json names it
	if m == nil {
		return nil, &method.Refusal{Status: http.StatusNotFound, Text: "there is no such method"}
	}
	return m, nil
}

// schema answers what a method takes. Forms are made from it, so it leaves out the options that have no effect.
func (a *Agent) schema(w http.ResponseWriter, r *http.Request) {
	m, err := a.formMethod(r)
	if err != nil {
		a.answer(w, r, false, nil, err)
		return
	}
	fields := formFields(m.Keys)
	kind, isGuestConfig := guestConfigs[m.Path()]
	for key, field := range fields {
		switch {
		case slices.ContainsFunc(noeffect.Options, func(o noeffect.Option) bool { return o.Matches(m.At, key) }):
			delete(fields, key)
		case isGuestConfig && a.PrivilegesOfKey != nil:
			field.Privileges, field.CDPrivileges = a.PrivilegesOfKey(kind, key)
		case field.Format == "pve-storage-content-list":
			field.Contents = storageContents()
		}
	}
	a.answer(w, r, false, fields, nil)
}

var guestConfigs = map[string]layout.Kind{"/nodes/{node}/qemu/{vmid}/config": layout.QEMU, "/nodes/{node}/lxc/{vmid}/config": layout.LXC}

func formFields(keys schema.Keys) map[string]*formField {
	fields := map[string]*formField{}
	for key, rule := range keys {
		fields[key] = formFieldOf(rule)
	}
	return fields
}

func formFieldOf(rule *schema.Property) *formField {
	field := &formField{Property: rule, Default: defaultOf(rule), Ignored: strings.HasPrefix(rule.Description, "Has no effect")}
	if rule.Format.Keys != nil {
		field.Format = formFields(rule.Format.Keys)
	} else if rule.Format.Name != "" {
		field.Format = rule.Format.Name
	}
	if rule.Items != nil {
		field.Items = formFieldOf(rule.Items)
	}
	return field
}

var statedDefault = lazyregexp.New(`(?i)\bthe default(?: is|,) ([\w/-]+)[.,](?: |$)`)

// defaultOf returns the value in effect while a parameter is not set, or nil. Some switches and
// choices have it only in their description.
func defaultOf(rule *schema.Property) any {
	choices := rule.Enum
	if rule.Type == "boolean" {
		choices = []string{"0", "1"}
	}
	if rule.Default != nil || choices == nil {
		return rule.Default
	}
	if stated := statedDefault.FindStringSubmatch(rule.Description); stated != nil && slices.Contains(choices, stated[1]) {
		return stated[1]
	}
	return nil
}

func storageContents() map[string]storageContent {
	contents := map[string]storageContent{}
	for name, t := range definitions.Storage.Types {
		allowed := slices.DeleteFunc(slices.Clone(t.Words["content"]), func(word string) bool { return word == "none" })
		contents[name] = storageContent{Allowed: allowed, Default: contenttype.Default(name)}
	}
	return contents
}

// A mistake is what is wrong with the value of a field.
type mistake struct {
	Reason string `json:"reason"`
	Format string `json:"format,omitempty"` // the named format that the value lacks, if that is the reason

	// Character is one without which the value would be right.
	Character string `json:"character,omitempty"`
}

// checkField answers what is wrong with "value" for the parameter "name" of a method, and null if nothing
// is. The name "net0.ip" is a key of a property string. Fields that the method does not have are never wrong.
func (a *Agent) checkField(w http.ResponseWriter, r *http.Request) {
	m, err := a.formMethod(r)
	if _, unknown := a.identify(r); unknown != nil {
		err = refused(unknown)
	}
	if err != nil {
		a.answer(w, r, false, nil, err)
		return
	}
	a.answer(w, r, false, mistakeIn(m.Keys, r.URL.Query().Get("name"), r.URL.Query().Get("value")), nil)
}

func mistakeIn(keys schema.Keys, name, value string) *mistake {
	parameter, key, isKey := strings.Cut(name, ".")
	rule := keys[parameter]
	if rule != nil && rule.Items != nil {
		rule = rule.Items
	}
	if rule != nil && isKey {
		rule = rule.Format.Keys[key]
	}
	if rule == nil {
		return nil
	}
	wrong, ok := errors.AsType[*schema.Error](rule.Check(value))
	if !ok {
		return nil
	}
	found := &mistake{Reason: strings.TrimSpace(wrong.Reason)}
	if rule.CheckLimits(value) == nil {
		found.Format = rule.Format.Name
	}
	if rule.Type == "string" && rule.Enum == nil && (rule.Pattern != "" || found.Format != "") {
		found.Character = offendingCharacter(rule, value)
	}
	return found
}

// offendingCharacter returns a character that is no ASCII letter or digit and alone makes a value wrong, or "".
func offendingCharacter(rule *schema.Property, value string) string {
	const mostTried = 16
	tried := map[rune]bool{}
	for _, r := range value {
		isPlain := r < utf8.RuneSelf && (unicode.IsLetter(r) || unicode.IsDigit(r))
		if isPlain || tried[r] || len(tried) == mostTried {
			continue
		}
		tried[r] = true
		if rest := strings.ReplaceAll(value, string(r), ""); rest != "" && rule.Check(rest) == nil {
			return string(r)
		}
	}
	return ""
}
