package refs

import (
	"hash/maphash"
	"maps"
	"slices"
	"unique"

	"etcpve/cfs/format"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/text"
)

// An Index knows which files of a tree define and name which objects, so that the problems
// of one file are found without reading the others. It is for one goroutine.
type Index struct {
	self string // the only node, where there is no corosync.conf
	read func(path string) (content string, exists bool)
	seed maphash.Seed

	files     map[string]indexed
	definers  map[uint64][]string                // by the hash of the object, to save memory; sorted
	referrers map[format.Kind]map[string]pathSet // by ID; only for kinds that one file defines
}

type pathSet map[string]struct{}

// indexed is what has to be taken out of the index when a file changes.
type indexed struct {
	defines []uint64
	refers  []unique.Handle[format.Object]
}

// NewIndex returns an empty index of the tree of a node, whose files are read by a function.
func NewIndex(node string, read func(path string) (content string, exists bool)) *Index {
	return &Index{
		self: node, read: read, seed: maphash.MakeSeed(),
		files: map[string]indexed{}, definers: map[uint64][]string{}, referrers: map[format.Kind]map[string]pathSet{},
	}
}

// Update reads a file that was created, changed or removed.
func (x *Index) Update(path string) {
	x.forget(path)
	content, exists := x.read(path)
	if !exists {
		return
	}
	var entry indexed
	contents := format.Scan(path, content)
	for _, d := range contents.Defines {
		hash := maphash.Comparable(x.seed, d.Object)
		if i, listed := slices.BinarySearch(x.definers[hash], path); !listed {
			x.definers[hash], entry.defines = slices.Insert(x.definers[hash], i, path), append(entry.defines, hash)
		}
	}
	for _, r := range contents.Refers {
		if r.Need == format.Unchecked || r.To.Kind == format.Guest {
			continue
		}
		o := unique.Make(r.To) // a copy, which does not keep the file's text in memory
		if x.referrers[r.To.Kind] == nil {
			x.referrers[r.To.Kind] = map[string]pathSet{}
		}
		byID := x.referrers[r.To.Kind]
		if byID[r.To.ID] == nil {
			byID[o.Value().ID] = pathSet{}
		}
		if _, listed := byID[r.To.ID][path]; !listed {
			byID[r.To.ID][path], entry.refers = struct{}{}, append(entry.refers, o)
		}
	}
	if entry.defines != nil || entry.refers != nil {
		x.files[path] = entry
	}
}

func (x *Index) forget(path string) {
	for _, hash := range x.files[path].defines {
		i, _ := slices.BinarySearch(x.definers[hash], path)
		if x.definers[hash] = slices.Delete(x.definers[hash], i, i+1); len(x.definers[hash]) == 0 {
			delete(x.definers, hash)
		}
	}
	for _, handle := range x.files[path].refers {
		o := handle.Value()
		byID := x.referrers[o.Kind]
		if delete(byID[o.ID], path); len(byID[o.ID]) == 0 {
			delete(byID, o.ID)
		}
	}
	delete(x.files, path)
}

func (x *Index) definersOf(o format.Object) []string {
	return x.definers[maphash.Comparable(x.seed, o)]
}

func (x *Index) exists(o format.Object) bool {
	if o.Kind == format.Node && x.files[corosync.File].defines == nil {
		return o.ID == x.self
	}
	return len(x.definersOf(o)) > 0 || o.IsBuiltin()
}

// Findings are the problems that the status of a file shows.
type Findings struct {
	Blocking []text.Error // the file cannot be applied as it is
	Warnings []text.Error
}

// Findings returns the broken references in a file, those in other files to objects that this
// file would have to define, and the addresses that it shares with another guest.
func (x *Index) Findings(path string, contents format.Contents) (f Findings) {
	for _, r := range contents.Refers {
		switch {
		case r.Need == format.Unchecked || x.exists(r.To):
		case r.Need == format.Optional:
			f.Warnings = append(f.Warnings, missing(r))
		default:
			f.Blocking = append(f.Blocking, missing(r))
		}
	}
	for _, d := range contents.Defines {
		if d.Kind != format.MAC && d.Kind != format.UUID {
			continue
		}
		definers := x.definersOf(d.Object)
		if i := slices.IndexFunc(definers, func(other string) bool { return other != path }); i >= 0 {
			f.Warnings = append(f.Warnings, problemAt(d.Place, d.Object.String()+" is also used in "+definers[i]))
		}
	}
	return Findings{limited(f.Blocking), append(limited(f.Warnings), limited(x.brokenElsewhere(path))...)}
}

// brokenElsewhere returns the first references in other files to objects that are missing from this one.
func (x *Index) brokenElsewhere(path string) (all []text.Error) {
	row, ok := format.FileOf(path)
	if !ok || !row.IsShared() {
		return nil
	}
	others := pathSet{}
	for _, kind := range row.Defines {
		for id, paths := range x.referrers[kind] {
			if !x.exists(format.Object{Kind: kind, ID: id}) {
				maps.Copy(others, paths)
			}
		}
	}
	delete(others, path)
	for _, other := range slices.Sorted(maps.Keys(others)) {
		content, _ := x.read(other)
		for _, r := range format.Scan(other, content).Refers {
			if r.Need != format.Unchecked && slices.Contains(row.Defines, r.To.Kind) && !x.exists(r.To) {
				all = append(all, missing(r))
			}
		}
		if len(all) > listedProblems {
			break
		}
	}
	return all
}
