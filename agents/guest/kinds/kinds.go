// Package kinds holds the table of guest types, and the code that treats all types alike: checking
// whether a guest runs, dispatching its tasks, and allocating the volumes that its file requests.
//
// agents/wiring fills the table. agents/guest/DESIGN.md explains how to add a type.
package kinds

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"etcpve/agents/guest/job"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/task"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A Kind is a kind of guest on one node. To make one costs nothing and touches nothing.
type Kind interface {
	// Driver answers what work on a guest has to ask.
	Driver() job.Driver
	// Agent makes the guests be what their files say, and measures them.
	Agent() (Agent, error)
	// Tasks are what can be done with a guest once.
	Tasks() (Tasks, error)
	// Methods are what can be asked about the guests, by API and tools.
	Methods() []method.Method
}

// An Agent works until its context ends. The guests go on without it.
type Agent interface {
	Run(ctx context.Context) error
	// Loop is for those who want its plan.
	Loop() *reconcile.Loop
}

// A Runner is a driver that can tell and do without the cluster file system what high
// availability has to know and do when that is away.
type Runner interface {
	// Alive reports whether a guest uses its disks, whatever its agent says.
	Alive(vmid uint32) bool
	// Started returns the guests that may run.
	Started() ([]uint32, error)
	// Kill ends a guest at once.
	Kill(vmid uint32) error
	// Travels reports whether guests can move to another node while they run.
	Travels() bool
}

// Tasks are what is done by type of task, and what cleans up after a dead agent.
type Tasks struct{ Handlers, Repairs map[string]task.Handler }

// A Table has the kinds of guest of a node.
type Table map[layout.Kind]Kind

// Names are the kinds in order.
func (t Table) Names() []layout.Kind { return slices.Sorted(maps.Keys(t)) }

// Runs reports whether a guest of the node runs. One that cannot be asked counts as off.
func (t Table) Runs(kind layout.Kind, vmid uint32) bool {
	k := t[kind]
	if k == nil {
		return false
	}
	runs, err := k.Driver().Running(context.Background(), vmid)
	return err == nil && runs
}

// Runners are the drivers of the kinds that high availability can look after.
func (t Table) Runners() map[layout.Kind]Runner {
	all := map[layout.Kind]Runner{}
	for name, kind := range t {
		if r, ok := kind.Driver().(Runner); ok {
			all[name] = r
		}
	}
	return all
}

// Tasks are those of all kinds on a node. Where kinds call a task alike, as "resize", it
// is done by the kind of its guest.
func (t Table) Tasks(tree pvefs.Tree, node string) (Tasks, error) {
	handlers, repairs := map[string]byKind{}, map[string]byKind{}
	for _, name := range t.Names() {
		tasks, err := t[name].Tasks()
		if err != nil {
			return Tasks{}, fmt.Errorf("%s: %w", name, err)
		}
		add(handlers, name, tasks.Handlers)
		add(repairs, name, tasks.Repairs)
	}
	return Tasks{choose(handlers, tree, node), choose(repairs, tree, node)}, nil
}

// byKind is what kinds do for one type of task.
type byKind map[layout.Kind]task.Handler

func add(all map[string]byKind, kind layout.Kind, some map[string]task.Handler) {
	for what, do := range some {
		if all[what] == nil {
			all[what] = byKind{}
		}
		all[what][kind] = do
	}
}

func choose(all map[string]byKind, tree pvefs.Tree, node string) map[string]task.Handler {
	chosen := map[string]task.Handler{}
	for what, kinds := range all {
		chosen[what] = func(ctx context.Context, r task.Request, log *task.Log) error {
			kind, err := kinds.of(tree, node, r.ID)
			if err != nil {
				return err
			}
			return kinds[kind](ctx, r, log)
		}
	}
	return chosen
}

// of returns the kind whose guest a task is about. Of a guest that is not there, any kind
// says so, and finds what it had made.
func (k byKind) of(tree pvefs.Tree, node, id string) (layout.Kind, error) {
	names := slices.Sorted(maps.Keys(k))
	if len(names) == 1 {
		return names[0], nil
	}
	vmid, _ := layout.ParseVMID(id) // the task says that it is none
	for _, kind := range names {
		_, err := tree.Stat(layout.Guest{VMID: vmid, Node: node, Kind: kind}.Path())
		if err == nil {
			return kind, nil
		}
		if !errors.Is(err, os.ErrNotExist) {
			return "", err
		}
	}
	return names[0], nil
}
