// Package unsafedefault finds the objects of a tree that rely on an unsafe default of an earlier release or of Proxmox VE.
//
// Its table has a row for each such default. From it, pmxcfs writes the list of package inherited, and
// 'etcpve health', 'etcpve inherited' and 'pvecm check' name the objects.
package unsafedefault

import (
	"errors"
	"fmt"

	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/view"
)

// A Default is a row of the table.
type Default struct {
	Kind inherited.Kind
	// Summary says in one sentence, without its full stop, what is unsafe about the objects.
	Summary string
	// Find returns the objects that do not state a value, whether or not they are inherited.
	Find func(*view.View) ([]Place, error)
	// Always says that the default has not changed, so that new objects are listed too and none is recorded.
	Always bool
	// IsKnownToAllNodes says that the last release has the safe default, so that recording need not wait for an upgrade.
	IsKnownToAllNodes bool
}

// A Place is an object that relies on a default.
type Place struct {
	Object string // its name in inherited.File
	File   string // the file that defines it; its entry ends when a save of this file ends the reliance
	Remedy string // the command that settles it
}

// Table has a row for each default.
var Table = []Default{
	haLocalPaths,
	haOldCopies,
	haRulesDisabledByZero,
	remoteJobsThatStart,
	skippedRules,
	unfilteredCards,
	unfilteredTags,
	unrestrictedCards,
	openForwarding,
	unverifiedRealms,
	unmarkedDirectories,
	volumesWithoutBackup,
}

// A Finding is a place that behaves by an unsafe default.
type Finding struct {
	*Default
	Place
}

// Entry returns the finding's line of inherited.File.
func (f Finding) Entry() inherited.Entry { return inherited.Entry{Kind: f.Kind, Object: f.Object} }

// InForce returns the places of a tree that behave by an unsafe default, in the order of the table.
// If some rows fail, it returns what the others have found too.
func InForce(v *view.View, list *inherited.List) (all []Finding, err error) {
	found, err := Find(v, func(*Default) bool { return true })
	for _, f := range found {
		if f.Always || list.Has(f.Kind, f.Object) {
			all = append(all, f)
		}
	}
	return all, err
}

// Find returns the places of the wanted rows, whether or not they are inherited.
func Find(v *view.View, isWanted func(*Default) bool) (all []Finding, err error) {
	for i := range Table {
		d := &Table[i]
		if !isWanted(d) {
			continue
		}
		places, e := d.Find(v)
		if e != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", d.Kind, e))
		}
		for _, p := range places {
			all = append(all, Finding{d, p})
		}
	}
	return all, err
}

// Inherited returns the entries that a tree needs for the wanted rows, so that its objects go on as
// before. The tree may be one that pmxcfs has not opened yet, such as a backup.
func Inherited(v *view.View, isWanted func(*Default) bool) (entries []inherited.Entry, err error) {
	found, err := Find(v, func(d *Default) bool { return !d.Always && isWanted(d) })
	if err != nil {
		return nil, err
	}
	// The list is read last. If Find has seen an object that was added after another node's recording, so is that recording.
	list, err := inherited.Read(v)
	if err != nil {
		return nil, err
	}
	for _, f := range found {
		if list.Has(f.Kind, f.Object) {
			entries = append(entries, f.Entry())
		}
	}
	return entries, nil
}
