package rest

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/redact"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/secret"
)

// hideSecrets masks the secrets in an answer that its caller may not change. The method that changes the
// same object says both which keys are secret and who may change them, so a new object needs no code here.
func (a *Agent) hideSecrets(m *method.Method, c *method.Call, answer any) any {
	if m.Verb() != http.MethodGet || c.Root() {
		return answer
	}
	switch wrapped := answer.(type) {
	case method.Part:
		return method.Part{Data: a.hideSecrets(m, c, wrapped.Data), Total: wrapped.Total}
	case method.Staged:
		return method.Staged{Data: a.hideSecrets(m, c, wrapped.Data), Changes: wrapped.Changes}
	case method.Record:
		return hideInObject(m, method.Find(a.Methods, "PUT "+m.Path()), c, wrapped)
	case []method.Record:
		update := a.updateOfItem(m)
		return mapped(wrapped, func(r method.Record) method.Record { return hideInObject(m, update, c, r) })
	}
	return answer
}

// updateOfItem returns the method that changes one of the objects that a method lists, or nil.
func (a *Agent) updateOfItem(list *method.Method) *method.Method {
	prefix := "PUT " + list.Path() + "/{"
	for i, m := range a.Methods {
		if name, isBelow := strings.CutPrefix(m.At, prefix); isBelow && !strings.Contains(name, "/") {
			return &a.Methods[i]
		}
	}
	return nil
}

// hideInObject masks one object that show has returned. update is nil if no method changes it.
func hideInObject(show, update *method.Method, c *method.Call, object method.Record) method.Record {
	kind, _ := object["type"].(string)
	switch {
	case show.MayChange != nil:
		return masker{kind, func(key, _ string) bool { return show.MayChange(c, key) }}.record(nil, object)
	case update == nil:
		return object
	}
	mayChange := func(key, value string) bool {
		values := schema.Values{key: value}
		for _, name := range method.Names(update.Path()) {
			if values[name] = c.Values[name]; values[name] == "" { // an item of a list
				values[name], _ = object[show.Below].(string)
			}
		}
		return update.Refuse(&method.Call{Caller: c.Caller, Rights: c.Rights, Values: values, From: c.From, Site: c.Site}) == nil
	}
	return masker{kind, mayChange}.record(update.Keys, object)
}

// A masker copies the parts of one object, with masks for the secrets that the caller may not change.
type masker struct {
	kind      string
	mayChange func(key, value string) bool
}

func (m masker) record(keys schema.Keys, r method.Record) method.Record {
	r = maps.Clone(r)
	for name, value := range r {
		key := name
		if named, isEntry := r["key"].(string); isEntry && (name == "value" || name == "pending") { // of a list of pending changes
			key = named
		}
		r[name] = m.value(keys, key, value)
	}
	return r
}

func (m masker) value(keys schema.Keys, key string, value any) any {
	text := func(value string) string {
		masked := redact.Setting{Type: m.kind, Key: key, Rule: keys[key]}.Hide(value)
		if masked == value || m.mayChange(key, value) {
			return value
		}
		return masked
	}
	if rule := keys[key]; rule != nil && rule.Format.Keys != nil {
		if parts, isTakenApart := value.(method.Record); isTakenApart {
			return m.record(rule.Format.Keys, parts)
		}
	}
	switch v := value.(type) {
	case string:
		return text(v)
	case []string:
		return mapped(v, text)
	case [][]string:
		return mapped(v, func(pair []string) []string { return mapped(pair, text) })
	case method.Record:
		return m.record(keys, v)
	case []method.Record:
		return mapped(v, func(r method.Record) method.Record { return m.record(keys, r) })
	}
	return value
}

// mapped returns a changed copy of a list, which is nil only if the list is.
func mapped[T any](list []T, change func(T) T) []T {
	list = slices.Clone(list)
	for i, item := range list {
		list[i] = change(item)
	}
	return list
}

// revealSecrets puts the stored secrets in place of the masks within the parameters of an authorized update,
// such as the password in a list of mount options. Method.Accept has dealt with masks for whole values.
func (a *Agent) revealSecrets(ctx context.Context, m *method.Method, c *method.Call) error {
	hasMask := func(value string) bool { return strings.Contains(value, secret.Mask) }
	masked := slices.DeleteFunc(c.Names(), func(name string) bool { return !slices.ContainsFunc(c.Parts(name), hasMask) })
	if len(masked) == 0 || !m.IsUpdate() {
		return nil
	}
	stored := a.storedObject(ctx, m, c)
	kind, _ := stored["type"].(string)
	for _, name := range masked {
		current, isList := stored[name].([]string)
		if value, isText := stored[name].(string); isText {
			current = []string{value}
		}
		setting, sent := redact.Setting{Type: kind, Key: name, Rule: m.Keys[name]}, []string{c.Values[name]}
		if isList {
			sent = c.Parts(name)
		}
		values := setting.Reveal(sent, current)
		if slices.ContainsFunc(values, setting.HasMask) {
			return method.BadParameter(map[string]string{name: redact.UnknownMask})
		}
		if isList && c.Lists[name] != nil {
			c.Lists[name] = values
		}
		if len(values) == 1 {
			c.Values[name] = values[0]
		}
	}
	return nil
}

// storedObject returns what an update is about as root would see it, or nil.
func (a *Agent) storedObject(ctx context.Context, update *method.Method, c *method.Call) method.Record {
	show := method.Find(a.Methods, "GET "+update.Path())
	if show == nil || show.Do == nil {
		return nil
	}
	values := schema.Values{}
	for _, name := range method.Names(update.Path()) {
		values[name] = c.Values[name]
	}
	answer, _ := show.Do(ctx, &method.Call{Caller: method.Administrator, Rights: method.All{}, Values: values}) // a missing object has no secrets
	object, _ := method.Data(answer).(method.Record)
	return object
}
