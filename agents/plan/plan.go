// Package plan describes what the agents of a cluster would do about a change of files.
// Making a plan never saves a file and never applies a step.
package plan

import (
	"context"
	"slices"
)

// Files is a change of the tree: the new content of each path, and nil for a removed file.
// An empty file is []byte{}. A moved file is removed at one path and added at another.
type Files = map[string][]byte

// A Func returns the plan for a change. It checks no permissions. The error is only for a
// plan that cannot be begun: nodes and agents that do not answer are listed in the result.
type Func func(ctx context.Context, files Files) (Result, error)

// A Result is the plan of the whole cluster.
type Result struct {
	Steps   []Step `json:"steps"`   // for one object, in the order in which they are taken
	Pending []Note `json:"pending"` // what would be saved but wait, such as for a restart of the guest
	Errors  []Note `json:"errors"`  // what would be refused or could not be applied
	Unknown []Note `json:"unknown"` // nodes, agents and objects for which there is no answer

	Warnings []Note `json:"warnings"` // what would be saved but is probably not intended
}

// Merge returns the entries of several results in their order. No list of it is nil.
func Merge(results ...Result) Result {
	all := Result{[]Step{}, []Note{}, []Note{}, []Note{}, []Note{}}
	for _, r := range results {
		all.Steps, all.Pending, all.Errors = append(all.Steps, r.Steps...), append(all.Pending, r.Pending...), append(all.Errors, r.Errors...)
		all.Unknown, all.Warnings = append(all.Unknown, r.Unknown...), append(all.Warnings, r.Warnings...)
	}
	return all
}

// A Source tells which agent speaks, and about which file.
type Source struct {
	Node  string `json:"node"`
	Agent string `json:"agent"`
	Path  string `json:"path,omitempty"`
}

// A Step is one action of an agent.
type Step struct {
	Source
	Object     string `json:"object"` // such as "vm 100"
	Verb       string `json:"verb"`   // such as "start"
	Text       string `json:"text"`   // as the agent logs it
	Reason     string `json:"reason"`
	Interrupts bool   `json:"interrupts"` // it stops or pauses a guest, or takes a device or storage from one
	Destroys   bool   `json:"destroys"`   // it deletes or overwrites data
}

// A Note is a remark about a file, or about one of its keys.
type Note struct {
	Source
	Key  string `json:"key,omitempty"`
	Text string `json:"text"`
}

// IsEmpty reports whether the change is known to cause nothing.
func (r Result) IsEmpty() bool {
	return len(r.Steps)+len(r.Pending)+len(r.Errors)+len(r.Unknown)+len(r.Warnings) == 0
}

// Interrupts reports whether a step interrupts a guest.
func (r Result) Interrupts() bool {
	return slices.ContainsFunc(r.Steps, func(s Step) bool { return s.Interrupts })
}

// Destroys reports whether a step destroys data.
func (r Result) Destroys() bool {
	return slices.ContainsFunc(r.Steps, func(s Step) bool { return s.Destroys })
}

// Only returns the entries whose path is accepted, such as those that a user may see.
func (r Result) Only(accept func(path string) bool) Result {
	notes := func(all []Note) []Note {
		return slices.DeleteFunc(append([]Note{}, all...), func(n Note) bool { return !accept(n.Path) })
	}
	steps := slices.DeleteFunc(append([]Step{}, r.Steps...), func(s Step) bool { return !accept(s.Path) })
	return Result{steps, notes(r.Pending), notes(r.Errors), notes(r.Unknown), notes(r.Warnings)}
}
