// Package hostnet applies nodes/NODE/interfaces to the node's network, and rolls back a change
// that cuts the node off.
//
// Everything that a rollback or a boot needs is on the node's own disk. The agent, tasks, tools and
// the guard process share it under one lock. Package links changes the kernel, and package reach
// decides whether the node is cut off.
package hostnet

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"

	"etcpve/agents/network/links"
	"etcpve/agents/network/reach"
	"etcpve/cfs/format/hostfiles"
	"etcpve/cfs/format/interfaces"
	"etcpve/cfs/layout/pvefs"
)

// A Node is the network of the local machine.
type Node struct {
	Tree     pvefs.Tree
	Name     string
	Root     string // has the machine's etc, run and usr
	StateDir string // survives a reboot
	RunDir   string // does not
	LinksDir string // of the engine, shared with the SDN
	Log      *slog.Logger

	// Guard is a command that calls RunGuard in a process of its own. Without it, only a
	// running agent or task rolls back.
	Guard reach.Guard
}

// Path returns the node's file, relative to the tree.
func (n Node) Path() string { return hostfiles.Path(n.Name, hostfiles.Interfaces) }

// LocalFile returns the machine's own file, from which it boots.
func (n Node) LocalFile() string { return n.machine("etc/network/interfaces") }

func (n Node) machine(path string) string { return filepath.Join(n.Root, path) }

// Clients returns where the API notes who has requested a change.
func (n Node) Clients() reach.Clients { return reach.Clients(filepath.Join(n.RunDir, "clients")) }

// ReachOptions say where a trial finds out who talks to the node.
func (n Node) ReachOptions() reach.Options {
	return reach.Options{Tree: n.Tree, SSH: n.machine("etc/ssh"), API: n.Clients()}
}

// A Version is one state of the node's files.
type Version struct {
	Text string            // of interfaces
	Pins map[string]string `json:",omitempty"` // the MAC address of each pinned name

	// Sources has the files that Text sourced when it was applied. It is nil for a version that an
	// earlier release has confirmed, whose sourced files are left to ifupdown.
	Sources interfaces.Sources `json:",omitzero"`

	// IsLocal marks the local file, applied while the tree could not be written. It never becomes the
	// good version: once it is confirmed, it is drift.
	IsLocal bool `json:",omitempty"`
}

// is compares the files of the tree. A change of a sourced file alone is drift.
func (v Version) is(other *Version) bool {
	return other != nil && v.Text == other.Text && maps.Equal(v.Pins, other.Pins)
}

// A target is a version as it applies to the hardware that the machine has now.
type target struct {
	engine   *links.Engine
	config   links.Config // for the engine
	file     *interfaces.File
	warnings []string

	described       links.Config      // config, and the interfaces that are left to ifupdown
	present         map[string]bool   // the kernel's links
	foreign         map[string]string // why the engine leaves an interface alone
	leftToIfupdown  map[string]bool
	hasOtherManager bool // systemd-networkd or NetworkManager configures an interface
}

func (n Node) targetOf(v Version) (target, error) {
	nics, err := ListLinks()
	if err != nil {
		return target{}, err
	}
	names, sources := kernelNames(v.Pins, nics), interfaces.Sources{}
	for path, content := range v.Sources {
		sources[path] = interfaces.Rename(content, names)
	}
	f := sources.Parse(interfaces.Rename(v.Text, names), nil)
	if n.ifupdown() == classicIfupdown && v.Sources != nil {
		f.UseClassicDefaults()
	}
	t := target{file: f, warnings: append(missingNICs(f, v.Pins, nics), f.CommandsForPorts()...), present: map[string]bool{}, foreign: n.managedByOthers(nics)}
	for _, l := range nics {
		t.present[l.Name] = true
	}
	t.hasOtherManager = len(t.foreign) > 0
	t.described, _ = links.FromInterfaces(f) // the engine reports the invalid interfaces as problems
	n.addResolvconf(&t)
	t.leaveToIfupdown(n.ifupdown() != noIfupdown)
	for _, ignored := range t.described.Ignored {
		if !t.leftToIfupdown[ignored.Interface] {
			t.warnings = append(t.warnings, ignored.Error())
		}
	}
	t.engine = &links.Engine{Owner: links.Host, Dir: n.LinksDir, Skip: func(name string) string { return t.foreign[name] }}
	return t, nil
}

// set brings the kernel to the target with a method of its engine, and returns what could not be applied.
func (t target) set(ctx context.Context, log *slog.Logger, method func(context.Context, links.Config) (links.Result, error)) (problems []string, err error) {
	result, err := method(ctx, t.config)
	for _, step := range result.Steps {
		log.Debug("network changed", "step", step.String())
	}
	return problemsOf(result), err
}

func problemsOf(result links.Result) (texts []string) {
	for _, p := range result.Problems {
		texts = append(texts, p.Error())
	}
	return texts
}

// joined makes one error of several texts, and nil of none.
func joined(texts []string) (err error) {
	for _, text := range texts {
		err = errors.Join(err, errors.New(text))
	}
	return err
}

// Check returns why a text cannot be applied.
func Check(path, text string) (err error) {
	refused, _ := interfaces.Check(text)
	for _, e := range refused {
		e.File = path
		err = errors.Join(err, &e)
	}
	return err
}

// WithMissingStanzas appends a stanza for each port that a text lacks, and the kernel or a sourced file
// has. ifupdown needs none, but the tree does, so that a mistyped name is refused on any node.
func WithMissingStanzas(text string, sources interfaces.Sources, all []Link) string {
	f := interfaces.Parse(text, nil)
	var used, known []string
	for name := range f.Interfaces {
		used = append(used, f.Lower(name)...)
	}
	for _, l := range all {
		known = append(append(known, l.Name), l.Names...)
	}
	for _, s := range sources.Parse(text, nil).Stanzas {
		known = append(known, s.Name)
	}
	for n, name := range known {
		if f.Interfaces[name] == nil && slices.Contains(used, name) && slices.Index(known, name) == n {
			text += fmt.Sprintf("\niface %s inet manual\n", name)
		}
	}
	return text
}
