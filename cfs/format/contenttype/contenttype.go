// Package contenttype decides what a storage may hold, from the key content of storage.cfg.
//
// The volumes of guests have two general types and three specific ones. images stands for vm-vol
// and vm-state, and rootdir for ct-vol. Directories and the listings of the storage plugins know
// only the general types.
package contenttype

import (
	"cmp"
	"slices"

	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// The content types.
const (
	Images   = "images"
	VMVolume = "vm-vol"   // a disk of a VM
	VMState  = "vm-state" // the saved memory of a snapshot or of a hibernated VM
	Rootdir  = "rootdir"
	CTVolume = "ct-vol" // a volume of a container
	ISO      = "iso"
	Vztmpl   = "vztmpl"
	Backup   = "backup"
	Snippets = "snippets"
	Import   = "import"
)

// generalTypes has the general type of each specific one.
var generalTypes = map[string]string{VMVolume: Images, VMState: Images, CTVolume: Rootdir}

// General returns the general type that includes a specific one. It returns any other type unchanged.
func General(content string) string { return cmp.Or(generalTypes[content], content) }

func isSpecific(content string) bool { return generalTypes[content] != "" }

var stateName = lazyregexp.New(`(^|[:/])vm-\d+-state-[^/]*$`)

// OfVolume returns the specific type of a guest's volume, given its general type and its name or ID.
// It returns any other type unchanged.
func OfVolume(general, name string) string {
	switch {
	case general == Rootdir:
		return CTVolume
	case general != Images:
		return general
	case stateName.MatchString(name):
		return VMState
	}
	return VMVolume
}

// A List is the content types of a storage, sorted and named as in storage.cfg.
type List []string

// Parse reads a value of the key content.
func Parse(value string) List {
	all := slices.DeleteFunc(schema.SplitList(value), func(content string) bool { return content == "none" })
	slices.Sort(all)
	return slices.Compact(all)
}

// Default returns the content types of a storage without the key content.
func Default(storageType string) List {
	switch storageType {
	case "cephfs", "datastore", "pbs", "s3":
		return List{Backup}
	case "esxi":
		return List{Import}
	case "btrfs", "dir", "lvmthin", "zfspool":
		return List{Images, Rootdir}
	}
	return List{Images}
}

// Has reports whether a storage is meant for a content type. It is meant for a general type if it
// is for one of the specific types in it.
func (l List) Has(content string) bool {
	return slices.ContainsFunc(l, func(own string) bool {
		return own == content || own == General(content) || General(own) == content
	})
}

// HasGuests reports whether a storage is meant for some volumes of guests.
func (l List) HasGuests() bool { return l.Has(Images) || l.Has(Rootdir) }

// Accepts is Has, but rootdir also admits the volumes of VMs, which are named like the images of
// containers. A list that names a specific type is taken literally.
func (l List) Accepts(content string) bool {
	if General(content) == Images && l.Has(Rootdir) && !slices.ContainsFunc(l, isSpecific) {
		return true
	}
	return l.Has(content)
}

// TypeOfNew returns the type that a storage must accept for a new volume of a guest. owner is "" for
// a VMID without a guest, whose image can be for either kind.
func (l List) TypeOfNew(owner layout.Kind, format, name string) string {
	fitsFutureContainer := owner == "" && l.Has(Rootdir)
	if format == "subvol" || owner == layout.LXC || fitsFutureContainer {
		return Rootdir
	}
	return OfVolume(Images, name)
}

// General returns the list with the general types in place of the specific ones.
func (l List) General() List {
	all := make(List, len(l))
	for i, content := range l {
		all[i] = General(content)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// WithSpecific returns the list, each general type followed by the specific types in it.
func (l List) WithSpecific() (all List) {
	for _, content := range l {
		all = append(all, content)
		for _, specific := range []string{VMVolume, VMState, CTVolume} {
			if generalTypes[specific] == content {
				all = append(all, specific)
			}
		}
	}
	return all
}
