package kinds

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	book "etcpve/agents/guest"
	"etcpve/agents/guest/identity"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/verbs"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// user is in whose name the tasks are: who may write the file may have its disks.
const user = "root@pam"

// Wishes has made what the configurations of guests ask for: a line "scsi1: local:32" is a
// wish for 32 GiB of the storage local, and a NIC without an address is one for that. So a
// disk or a NIC can be added with an editor alone. It leaves alone what is locked, disks
// that wait in [PENDING] and what other nodes have.
//
// It looks after the guests of one node. All of it is required.
type Wishes struct {
	Tree  string // where the cluster file system is mounted
	Node  string // the local node
	Kinds []layout.Kind
	Log   *slog.Logger
}

// A Wish asks for what one guest lacks.
type Wish struct {
	Kind   layout.Kind
	VMID   uint32
	Wishes map[string]string // values by key
}

// String is the action as it is printed and logged.
func (a Wish) String() string {
	return "ask for what is to be made for " + strings.Join(slices.Sorted(maps.Keys(a.Wishes)), ", ")
}

// Loop returns the loop of the agent.
func (a *Wishes) Loop() *reconcile.Loop {
	var watches []reconcile.Watch
	for _, kind := range a.Kinds {
		dir := "nodes/" + a.Node + "/" + kind.Dir()
		watches = append(watches, reconcile.Watch{Dir: dir, Key: func(name string) (string, bool) {
			g, ok := layout.GuestOf(dir + "/" + name)
			return fmt.Sprint(g.VMID), ok
		}})
	}
	return reconcile.New(a, reconcile.Options{Name: "wishes", Tree: a.Tree, Node: a.Node, Log: a.Log, Watches: watches})
}

// Run works until ctx ends.
func (a *Wishes) Run(ctx context.Context) error { return a.Loop().Run(ctx) }

// Desired reads the configuration of a guest; nil if it has none here.
func (a *Wishes) Desired(_ context.Context, key string) (*guest.Config, error) {
	vmid, ok := layout.ParseVMID(key)
	if !ok {
		return nil, fmt.Errorf("guest %s: not a VMID", key)
	}
	for _, kind := range a.Kinds {
		g := layout.Guest{VMID: vmid, Node: a.Node, Kind: kind}
		text, err := os.ReadFile(filepath.Join(a.Tree, g.Path()))
		if os.IsNotExist(err) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("guest %d: %w", vmid, err)
		}
		c, _ := guest.Parse(kind, vmid, string(text))
		return c, nil
	}
	return nil, nil
}

// Observe has nothing to look at: a wish that came true is no longer in the file.
func (a *Wishes) Observe(context.Context, string) (struct{}, error) { return struct{}{}, nil }

// Plan is pure.
func (a *Wishes) Plan(c *guest.Config, _ struct{}) []Wish {
	if c == nil || c.Main.Has("lock") {
		return nil
	}
	wishes := job.Wishes(c.Kind, c.Main)
	for _, s := range []*guest.Section{c.Main, c.Pending} { // what waits is in effect from the next start on
		for _, key := range s.Series("net") {
			if identity.Nameless(c.Kind, key, s.Get(key)) {
				wishes[key] = s.Get(key)
			}
		}
	}
	if len(wishes) == 0 {
		return nil
	}
	return []Wish{{Kind: c.Kind, VMID: c.VMID, Wishes: wishes}}
}

// Apply waits until the task has ended: a wish is asked for once.
func (a *Wishes) Apply(ctx context.Context, _ string, action Wish) error {
	params := maps.Clone(action.Wishes)
	params[verbs.FromFile] = "1"
	err := task.Ask(ctx, a.Tree, a.Node, task.Request{
		Type: book.TaskType(action.Kind, "config"), ID: fmt.Sprint(action.VMID), User: user, Params: params,
	})
	if err != nil {
		return fmt.Errorf("guest %d: %w", action.VMID, err)
	}
	return nil
}

// Report says nothing: the agent that runs the guests speaks of their files.
func (a *Wishes) Report(string, *guest.Config, struct{}, error) reconcile.Report {
	return reconcile.Report{}
}

var _ reconcile.Agent[*guest.Config, struct{}, Wish] = (*Wishes)(nil)
