// Package datacenter reads the cluster-wide options from the text of datacenter.cfg. A value that
// cannot be parsed counts as unset.
package datacenter

import (
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/settings"
)

// File is what Parse reads, relative to /etc/pve.
const File = "datacenter.cfg"

// A Config is what the file sets; the zero value sets nothing.
type Config struct{ document settings.Document }

// Parse reads the text of File; "" sets nothing.
func Parse(text string) Config { return Config{*settings.Parse(text)} }

// Get returns a value, or "".
func (c Config) Get(key string) string {
	value, _ := c.document.Get(key)
	return value
}

// IsTrue returns a boolean, false if it is not set.
func (c Config) IsTrue(key string) bool { return schema.IsTrue(c.Get(key), false) }

// Values returns the parts of a value such as "secure,network=10.0.0.0/24".
// Booleans are "0" and "1". Unknown parts and values are left out, so that the other parts still apply.
func (c Config) Values(key string) schema.Values {
	p, value := definitions.Datacenter[key], c.Get(key)
	if p == nil || p.Format.Keys == nil || value == "" {
		return nil
	}
	values, _ := p.Format.Keys.Read(value) // the status names an unknown value
	delete(values, schema.Unread)
	return values
}
