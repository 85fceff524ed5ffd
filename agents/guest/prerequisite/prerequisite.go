// Package prerequisite lists what the start of a guest looks for on its node, besides the volumes of
// its drives and mount points.
//
// The checks of a start on the guest's own node (readiness), on the target of a migration (move) and on
// all other nodes (placement) work from this one list.
package prerequisite

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// A Kind says what the name of an Item is.
type Kind string

// The kinds. Those of mappings are the names of their files below mapping/.
const (
	Hookscript       Kind = "hookscript" // a volume ID
	Snippet          Kind = "snippet"    // a volume ID
	Bridge           Kind = "bridge"
	Path             Kind = "path"
	PCIDevice        Kind = "PCI device" // addresses, separated by semicolons
	PCIMapping       Kind = "pci"
	USBMapping       Kind = "usb"
	DirectoryMapping Kind = "directory"
)

// An Item is one thing without which a start fails.
type Item struct {
	Key  string // of the setting that names it
	Kind Kind
	Name string
}

// options are those of numbered settings that name an item. A VM starts without its USB device, but not without the mapping.
var options = []struct {
	of             layout.Kind
	series, option string
	kind           Kind
}{
	{layout.QEMU, "hostpci", "mapping", PCIMapping},
	{layout.QEMU, "hostpci", "host", PCIDevice},
	{layout.QEMU, "usb", "mapping", USBMapping},
	{layout.QEMU, "virtiofs", "dirid", DirectoryMapping},
	{layout.LXC, "dev", "path", Path},
}

// Of returns the items of some settings. It skips invalid lines, which the guest's status reports.
func Of(kind layout.Kind, s *guest.Section) (items []Item) {
	add := func(key string, kind Kind, name string) {
		if name != "" {
			items = append(items, Item{key, kind, name})
		}
	}
	add("hookscript", Hookscript, s.Get("hookscript"))
	if slices.ContainsFunc(guest.Volumes(kind, s), guest.Volume.IsCloudInit) {
		snippets, _ := s.Values(kind, "cicustom")
		delete(snippets, schema.Unread)
		for _, part := range slices.Sorted(maps.Keys(snippets)) {
			add("cicustom", Snippet, snippets[part])
		}
	}
	for _, nic := range guest.Nets(kind, s) {
		add(nic.Key, Bridge, nic.Bridge)
	}
	for _, o := range options {
		for _, key := range s.Series(o.series) {
			if values, err := s.Values(kind, key); err == nil && o.of == kind {
				add(key, o.kind, values[o.option])
			}
		}
	}
	for _, key := range slices.Concat(s.Series("serial"), s.Series("parallel")) {
		if filepath.IsAbs(s.Get(key)) {
			add(key, Path, s.Get(key))
		}
	}
	for _, raw := range s.Raw {
		add(raw.Key, Path, boundPath(raw))
	}
	return items
}

// boundPath returns the path of the node that a raw line of a container has to bind, or "".
func boundPath(raw guest.Raw) string {
	fields := strings.Fields(raw.Value) // as in fstab
	if raw.Key != "lxc.mount.entry" || len(fields) < 4 || !filepath.IsAbs(fields[0]) {
		return ""
	}
	options := strings.Split(fields[3], ",")
	isBind := slices.Contains(options, "bind") || slices.Contains(options, "rbind")
	if !isBind || slices.Contains(options, "optional") {
		return ""
	}
	return strings.ReplaceAll(fields[0], `\040`, " ")
}

// HasHook reports whether a program of the operator runs before the start. It may provide any item but the hookscript.
func HasHook(s *guest.Section) bool {
	return s.Has("hookscript") || slices.ContainsFunc(s.Raw, func(r guest.Raw) bool {
		return r.Key == "lxc.hook.pre-start" || r.Key == "lxc.hook.pre-mount"
	})
}
