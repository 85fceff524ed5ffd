package method

import (
	"net/http"
	"slices"

	"etcpve/cfs/format/secret"
)

// IsUpdate reports whether a method changes an existing object, which keeps the settings that a call omits.
func (m *Method) IsUpdate() bool {
	list := m.Keys["delete"]
	return m.Verb() == http.MethodPut || list != nil && list.Type != "boolean"
}

// DropMasks takes the parameters out of an update whose value is the mask that an answer has
// shown for a secret, so that the secret stays.
func (m *Method) DropMasks(c *Call) {
	for name, value := range c.Values {
		rule := m.Keys[name]
		if !secret.IsMask(value) || len(c.Lists[name]) > 1 || rule == nil || !bool(rule.Optional) || !m.IsUpdate() {
			continue
		}
		if rule.IsSecret || secret.IsKey(name) || name == "url" || name == "http_proxy" {
			delete(c.Values, name)
			delete(c.Lists, name)
			c.Given = slices.DeleteFunc(c.Given, func(given string) bool { return given == name })
			c.HadMasks = true
		}
	}
}
