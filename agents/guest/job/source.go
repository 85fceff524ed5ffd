package job

import (
	"maps"

	"etcpve/cfs/format/guest"
)

// SourceOf names the template that a configuration asks for, "" if there is none.
func SourceOf(c *guest.Config) string {
	switch key := c.Main.SourceKey(c.Kind); key {
	case guest.CloneFrom:
		options, _ := c.Main.Values(c.Kind, key) // the file was checked when it was saved
		return key + ": " + options["vmid"]
	case guest.OSTemplate:
		return key + ": " + c.Main.Get(key)
	}
	return ""
}

// AsRequest returns the line that asks for a volume on the storage of a drive, with its options.
func AsRequest(v guest.Volume) string {
	storage, _, _ := v.Storage()
	v.Options = maps.Clone(v.Options)
	delete(v.Options, "size")
	delete(v.Options, "format")
	if v.IsCloudInit() {
		v.Volume = storage + ":cloudinit"
	} else {
		v.Volume = storage + ":0"
	}
	return v.String()
}
