package cluster

import (
	"fmt"
	"maps"
	"slices"

	"etcpve/agents/plan"
	"etcpve/cfs/format"
	"etcpve/cfs/format/rules/owned"
	"etcpve/cfs/format/rules/refs"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

func notesOf(agent string, problems []text.Error) (notes []plan.Note) {
	for _, p := range problems {
		notes = append(notes, plan.Note{Source: plan.Source{Agent: agent, Path: p.File}, Key: p.Key, Text: p.Error()})
	}
	return notes
}

// KeptNotes returns the warnings about the keys of a file that would not get the saved value.
func KeptNotes(path string, kept []owned.Kept) (notes []plan.Note) {
	for _, k := range kept {
		notes = append(notes, plan.Note{Source: plan.Source{Agent: "save", Path: path}, Key: k.Key, Text: path + ": " + k.Text})
	}
	return notes
}

// AsSaved gives files the content that saving them would lead to, and returns the warnings about that.
func AsSaved(tree *view.View, files plan.Files) (notes []plan.Note) {
	for _, path := range slices.Sorted(maps.Keys(files)) {
		current, _ := tree.Text(path) // the plan reports a file that cannot be read
		if content, kept := (owned.Tree{View: tree}).Keep(path, current, string(files[path])); kept != nil || content != string(files[path]) {
			files[path], notes = []byte(content), append(notes, KeptNotes(path, kept)...)
		}
	}
	return notes
}

// checkTexts adds what the file system would say of each file: its syntax, and a VMID that is taken.
func checkTexts(r *plan.Result, tree *view.View, files plan.Files) {
	saved := map[uint32]string{}
	for _, path := range slices.Sorted(maps.Keys(files)) {
		if files[path] == nil {
			continue
		}
		refused, warnings := format.CheckSave(tree, path, files[path])
		if g, isGuest := layout.GuestOf(path); isGuest {
			other := saved[g.VMID]
			if exists, _ := tree.Exists(path); !exists && other == "" {
				old, found, _ := tree.Locate(g.VMID) // withoutUnchanged has read the tree
				if content, listed := files[old.Path()]; found && (!listed || content != nil) {
					other = old.Path()
				}
			}
			if saved[g.VMID] = path; other != "" {
				refused = append(refused, text.Error{File: path, Message: fmt.Sprintf("VMID %d is already used by %s", g.VMID, other)})
			}
		}
		r.Errors, r.Warnings = append(r.Errors, notesOf("syntax", refused)...), append(r.Warnings, notesOf("syntax", warnings)...)
	}
}

// checkReferences adds the references that the change breaks, and its forbidden changes.
func checkReferences(r *plan.Result, tree *view.View, files plan.Files) {
	const agent = "references"
	problems, err := refs.Check(tree, tree.With(files))
	r.Errors, r.Warnings = append(r.Errors, notesOf(agent, problems.Refused)...), append(r.Warnings, notesOf(agent, problems.Warnings)...)
	if err != nil {
		r.Unknown = append(r.Unknown, plan.Note{Source: plan.Source{Agent: agent}, Text: err.Error()})
	}
}
