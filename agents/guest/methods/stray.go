package methods

import (
	"cmp"
	"context"
	"strings"

	"etcpve/agents/kit/method"
)

// ReachesStrays reports whether a method works on the node that runs a guest, wherever its file is.
func ReachesStrays(m *method.Method) bool {
	_, what, _ := strings.Cut(m.At, "/status/")
	return what == "stop" || what == "shutdown" || what == "current"
}

// aboutRunning is About for those methods. They may be called for the node that has the guest's
// file or for the node that runs it.
func (d Domain) aboutRunning(do func(context.Context, *Asked) (any, error)) func(context.Context, *method.Call) (any, error) {
	return func(ctx context.Context, c *method.Call) (any, error) {
		vmid, node := VMIDOf(c, "vmid"), d.on(c.Values["node"])
		g, err := node.LoadRunning(vmid)
		if err != nil {
			return nil, err
		}
		a := d.For(c, g)
		a.Node = cmp.Or(node.RunsOn(vmid), a.Node)
		a.BypassHA = g.Path == "" // HA cannot stop a guest without a configuration
		return do(ctx, a)
	}
}
