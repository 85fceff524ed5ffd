package refs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"etcpve/cfs/format"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// Problems are the result of checking a change.
type Problems struct {
	Refused  []text.Error // tools and the API do not make the change
	Warnings []text.Error
}

func (p *Problems) add(refused bool, e text.Error) {
	if refused {
		p.Refused = append(p.Refused, e)
	} else {
		p.Warnings = append(p.Warnings, e)
	}
}

func problemAt(p format.Place, message string) text.Error {
	return text.Error{File: p.File, Line: p.Line, Key: p.Key, Message: message}
}

func missing(r format.Reference) text.Error {
	if r.To.Kind == format.Node {
		return problemAt(r.Place, r.To.String()+" is not a member of the cluster")
	}
	return problemAt(r.Place, r.To.String()+" does not exist")
}

// Check returns the references that a change breaks and the forbidden changes in it; after is
// before.With(the changed files). Problems that were there before are not reported, so they never
// block another change. Other files are read only to find an object that is newly named, and
// the references to one that is deleted.
func Check(before, after *view.View) (Problems, error) {
	return check(before, after, func(f *format.File) []format.Kind { return f.Refers })
}

// check searches for references to a deleted object only in the files whose kinds include it.
func check(before, after *view.View, kinds func(*format.File) []format.Kind) (p Problems, err error) {
	var old, now format.Contents
	for _, path := range after.Replaced() {
		if err := errors.Join(addContents(&old, before, path), addContents(&now, after, path)); err != nil {
			return p, err
		}
	}
	if err := p.addNewReferences(after, old, now); err != nil {
		return p, err
	}
	if err := p.addDeletions(before, after, old, now, kinds); err != nil {
		return p, err
	}
	p.Refused = append(p.Refused, changedOptions(valuesOf(old.Fixed), now.Fixed)...)
	p.addProtected(old, now)
	return p, p.addGroupProblems(before, after)
}

// addGroupProblems applies the rules of each group of files of which one has changed.
func (p *Problems) addGroupProblems(before, after *view.View) error {
	checked := map[*format.RuleGroup]bool{nil: true}
	for _, path := range after.Replaced() {
		f, ok := format.FileOf(path)
		if !ok || checked[f.Group] {
			continue
		}
		checked[f.Group] = true
		problems, err := f.Group.Check(before, after)
		if err != nil {
			return err
		}
		references := p.Refused
		for _, e := range problems {
			if !slices.ContainsFunc(references, func(r text.Error) bool { return r.File == e.File && r.Line == e.Line }) {
				p.Refused = append(p.Refused, e)
			}
		}
	}
	return nil
}

func addContents(all *format.Contents, v *view.View, path string) error {
	content, err := v.Read(path)
	if errors.Is(err, fs.ErrNotExist) || layout.IsPrivate(path) && errors.Is(err, fs.ErrPermission) {
		return nil
	}
	c := format.Scan(path, string(content))
	all.Defines, all.Refers = append(all.Defines, c.Defines...), append(all.Refers, c.Refers...)
	all.Fixed, all.Protected = append(all.Fixed, c.Fixed...), append(all.Protected, c.Protected...)
	return err
}

// identity is a place that stays the same when lines shift or a guest moves to another node.
func identity(p format.Place) format.Place {
	if _, isGuest := layout.GuestOf(p.File); isGuest {
		_, p.File = layout.Split(p.File)
	}
	p.Line = 0
	return p
}

// A link identifies a reference across a change.
type link struct {
	from format.Place
	to   format.Object
}

func linksOf(references []format.Reference) map[link]format.Need {
	links := make(map[link]format.Need, len(references))
	for _, r := range references {
		l := link{identity(r.Place), r.To}
		links[l] = max(links[l], r.Need)
	}
	return links
}

func (p *Problems) addNewReferences(after *view.View, old, now format.Contents) error {
	had, exists := linksOf(old.Refers), map[format.Object]bool{}
	for _, d := range now.Defines {
		exists[d.Object] = true
	}
	for _, r := range now.Refers {
		if r.Need <= had[link{identity(r.Place), r.To}] {
			continue
		}
		if _, known := exists[r.To]; !known {
			found, err := Exists(after, r.To)
			if err != nil {
				return err
			}
			exists[r.To] = found
		}
		if !exists[r.To] {
			p.add(r.Need == format.Required, missing(r))
		}
	}
	return nil
}

func (p *Problems) addDeletions(before, after *view.View, old, now format.Contents, kinds func(*format.File) []format.Kind) error {
	deleted, listed := map[format.Object]bool{}, map[format.Kind]bool{}
	for _, d := range old.Defines {
		deleted[d.Object] = !d.IsBuiltin()
	}
	for _, d := range now.Defines {
		delete(deleted, d.Object)
	}
	var paths []string
	for o, gone := range deleted {
		if gone && format.Outlives(before, o) {
			deleted[o], gone = false, false
		}
		if !gone || listed[o.Kind] {
			continue
		}
		listed[o.Kind] = o.Kind != format.Guest && o.Kind != format.Node // those have files of their own
		more, err := candidates(after, o, kinds)
		if err != nil {
			return err
		}
		paths = append(paths, more...)
	}
	slices.Sort(paths)
	var all format.Contents
	for _, path := range slices.Compact(paths) {
		if err := addContents(&all, after, path); err != nil {
			return err
		}
	}
	for _, r := range all.Refers {
		if deleted[r.To] && (r.Need != format.Unchecked || r.OnDelete == format.Refuse) {
			p.add(r.OnDelete == format.Refuse, problemAt(r.Place, r.To.String()+" is still in use"))
		}
	}
	return nil
}

// An option identifies a fixed option across versions of a file.
type option struct {
	place format.Place
	of    string
}

func valuesOf(fixed []format.Fixed) map[option]string {
	values := make(map[option]string, len(fixed))
	for _, f := range fixed {
		values[option{identity(f.Place), f.Of}] = f.Value
	}
	return values
}

func changedOptions(original map[option]string, now []format.Fixed) (all []text.Error) {
	for _, f := range now {
		if was, ok := original[option{identity(f.Place), f.Of}]; ok && was != f.Value {
			all = append(all, problemAt(f.Place, fmt.Sprintf("this option is fixed: %s was created with '%s', not '%s'", f.Of, was, f.Value)))
		}
	}
	return all
}

// addProtected reports a protected guest or disk that is gone. A change may lift the protection and remove a disk at once.
func (p *Problems) addProtected(old, now format.Contents) {
	kept, defined := map[format.Place]bool{}, map[format.Place]bool{}
	for _, place := range now.Protected {
		kept[identity(place)] = true
	}
	for _, d := range now.Defines {
		defined[identity(d.Place)] = true
	}
	for _, place := range old.Protected {
		file := identity(format.Place{File: place.File})
		if place.Line == 0 && !defined[file] || kept[file] && !kept[identity(place)] {
			p.add(true, problemAt(place, "cannot be removed - protection mode enabled"))
		}
	}
}

// A RefusedError is a change that Check refuses.
type RefusedError struct{ Problems []text.Error }

// listedProblems is the number of problems that an error or a status document lists.
const listedProblems = 20

// Error lists the problems, one in each line.
func (e *RefusedError) Error() string {
	var lines []string
	for _, p := range limited(e.Problems) {
		lines = append(lines, p.Error())
	}
	return strings.Join(lines, "\n")
}

func limited(all []text.Error) []text.Error {
	if len(all) <= listedProblems {
		return all
	}
	return append(all[:listedProblems:listedProblems], text.Error{Message: "further problems are not listed"})
}

// Guard returns a context in which pvefs.Tree.Edit returns a *RefusedError for a change that Check refuses.
func Guard(ctx context.Context) context.Context {
	return pvefs.WithCheck(ctx, func(tree pvefs.Tree, name string, before, after []byte) error {
		if _, isListed := format.FileOf(name); !isListed {
			return nil
		}
		old := view.Of(tree).With(map[string][]byte{name: before})
		now := old.With(map[string][]byte{name: append([]byte{}, after...)})
		p, err := check(old, now, func(f *format.File) []format.Kind { return f.Blocks })
		if err == nil && len(p.Refused) > 0 {
			err = &RefusedError{p.Refused}
		}
		return err
	})
}
