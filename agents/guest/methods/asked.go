package methods

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"strings"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/privilege"
	"etcpve/agents/guest/view"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/layout"
)

// An Asked is a call about a guest that there is.
type Asked struct {
	*method.Call
	Domain Domain
	Node   string // of the guest
	Guest  view.Guest

	// The task that does what is asked for, if one is needed. Checks may choose another.
	Task     string
	Params   map[string]string
	By       string // the node that does it
	BypassHA bool   // HA has no say in it
}

// A Check refuses what is asked of a guest, or leaves it to another task.
type Check func(context.Context, *Asked) error

// VMIDOf reads a VMID of a call, which its keys have checked.
func VMIDOf(c *method.Call, key string) uint32 {
	vmid, _ := layout.ParseVMID(strings.TrimLeft(c.Values[key], "+0"))
	return vmid
}

// on is a node as its guests are looked at.
func (d Domain) on(node string) view.Node {
	return view.Node{Tree: d.Tree, Name: node, Kind: d.Kind}
}

// For is a call about a guest whose configuration is known, or is yet to be made.
func (d Domain) For(c *method.Call, g view.Guest) *Asked {
	a := &Asked{Call: c, Domain: d, Node: c.Values["node"], By: c.Values["node"], Guest: g, Params: maps.Clone(c.Values)}
	delete(a.Params, "node")
	delete(a.Params, "vmid")
	return a
}

// About makes a function about a guest the function of a method.
func (d Domain) About(do func(context.Context, *Asked) (any, error)) func(context.Context, *method.Call) (any, error) {
	return func(ctx context.Context, c *method.Call) (any, error) {
		g, err := d.on(c.Values["node"]).Load(VMIDOf(c, "vmid"))
		if err != nil {
			return nil, err
		}
		return do(ctx, d.For(c, g))
	}
}

// Name is what messages call the guest: "VM 100".
func (a *Asked) Name() string {
	return fmt.Sprintf("%s %d", guestkit.Noun(a.Domain.Kind), a.Guest.VMID)
}

// Unlocked refuses a guest that is busy.
func Unlocked(_ context.Context, a *Asked) error {
	if a.Bool("skiplock") {
		return nil
	}
	return guestkit.CheckLock(a.Guest.Config)
}

// Runs reports whether the guest runs, paused or not.
func (a *Asked) Runs(ctx context.Context) bool {
	_, runs := a.Domain.Driver.Observe(ctx, a.Node, a.Guest.VMID)
	return runs
}

// IsStopped reports whether the guest is known not to run.
func (a *Asked) IsStopped(ctx context.Context) bool {
	status, runs := a.Domain.Driver.Observe(ctx, a.Node, a.Guest.VMID)
	return !runs && status != view.Unknown
}

// Running refuses a guest that does not run. If that is unknown, its node has the last word.
func Running(ctx context.Context, a *Asked) error {
	if a.IsStopped(ctx) {
		return a.ByRunState(fmt.Errorf("%s not running", a.Name()))
	}
	return nil
}

// ByRunState returns a refusal that rests on whether the guest runs. The report of another node
// may lag behind, so the API leaves the refusal to that node.
func (a *Asked) ByRunState(refusal error) error { return cmp.Or(a.Domain.passOn(a.Call), refusal) }

// services are what HA looks after.
func (a *Asked) services() (resources.Services, error) {
	text, err := a.Domain.Tree.ReadFile(resources.File)
	if os.IsNotExist(err) {
		err = nil
	}
	return resources.Parse(string(text)), err
}

// sid is what HA calls the guest.
func (a *Asked) sid() string { return resources.ID(a.Domain.Kind, a.Guest.VMID) }

// Managed reports whether HA looks after the guest.
func (a *Asked) Managed() (bool, error) {
	all, err := a.services()
	return all.Managed(a.sid()), err
}

// Authorizer says what the caller may do with the guest.
func (a *Asked) Authorizer() privilege.Authorizer {
	storages := a.Domain.Storages
	storages.Node = a.Node
	return privilege.Authorizer{Call: a.Call, Tree: a.Domain.Tree, Storages: storages, Kind: a.Domain.Kind, VMID: a.Guest.VMID}
}

// Unpaused refuses a guest that is paused.
func Unpaused(ctx context.Context, a *Asked) error {
	if status, _ := a.Domain.Driver.Observe(ctx, a.Node, a.Guest.VMID); status == "paused" {
		return fmt.Errorf("%s is paused - cannot shutdown", guestkit.Noun(a.Domain.Kind))
	}
	return nil
}
