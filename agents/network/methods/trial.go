package methods

import (
	"context"
	"errors"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"etcpve/agents/kit/method"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/network/hostnet"
	"etcpve/cfs/format/interfaces"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// ownMethods are those that Proxmox VE does not have.
func (d domain) ownMethods() []method.Method {
	const at = " /etcpve/nodes/{node}/network"
	modify := method.On("/nodes/{node}", "Sys.Modify")
	return []method.Method{
		{At: "GET" + at, Tool: "pvenode network status", OnNode: true, Needs: method.On("/nodes/{node}", "Sys.Audit"), Do: d.status,
			Text: "Show whether the node's network configuration is in effect, and the seconds until an unconfirmed change is rolled back."},
		{At: "GET" + at + "/consequences", OnNode: true, Needs: method.On("/nodes/{node}", "Sys.Audit"), Do: d.consequences,
			Text: "List the SDN zones and guests that the pending changes of the node's network cut off, and the likely mistakes in them.",
			Keys: schema.Keys{
				"remove": schema.Named("pve-iface").Help("List what the removal of this interface cuts off instead."),
				"retry":  schema.Bool().Else(0).Help("Judge the change that was rolled back instead, and add its diff."),
			}},
		{At: "POST" + at + "/confirm", Tool: "pvenode network confirm", OnNode: true, Needs: modify, Do: method.Silent(d.confirm),
			Text: "Keep the network change that is being tested."},
		{At: "POST" + at + "/rollback", Tool: "pvenode network rollback", OnNode: true, Needs: modify, Do: method.Silent(d.rollBack),
			Text: "Roll back the network change that is being tested, without waiting for its timeout."},
		{At: "POST" + at + "/retry", Tool: "pvenode network retry", OnNode: true, Needs: modify, Do: method.Silent(d.retry),
			Text: "Apply the network configuration again that was rolled back."},
		{At: "POST" + at + "/adopt", Tool: "pvenode network adopt", OnNode: true, Needs: modify, Do: method.Silent(d.adopt),
			Text: "Copy the node's /etc/network/interfaces to nodes/NODE/interfaces in /etc/pve."},
		{At: "POST" + at + "/bridge", Tool: "pvenode network bridge", OnNode: true, Needs: modify, Do: d.firstBridge,
			Text: "Create a bridge on a network card, move the card's addresses, gateways and DHCP lease to it, and apply the change.",
			Keys: schema.Keys{
				"iface": schema.Named("pve-iface").Else("vmbr0").Help("The name of the bridge."),
				"port":  schema.Named("pve-iface").Help("The network card. The default is the one with the default gateway, or the only one with an address."),
			}},
		{At: "POST" + at + "/pin", Tool: "pve-network-interface-pinning generate", OnNode: true, Needs: modify, Do: d.pin, Columns: "interface name mac",
			Text: "Give network cards names that follow their MAC addresses, and use these names in the node's network configuration.",
			Keys: schema.Keys{
				"interface":   schema.Named("pve-iface").Help("Pin only this network card."),
				"target-name": schema.Named("pve-iface").Needs("interface").Help("The new name of the network card."),
				"prefix":      schema.Matching(`[a-zA-Z][a-zA-Z0-9_]{0,11}`).Else("nic").Help("The beginning of the new names, which end in a number."),
			}},
	}
}

func (d domain) status(context.Context, *method.Call) (any, error) {
	s, err := d.Host.Status()
	if err != nil {
		return nil, err
	}
	s = withFailure(s, reconcile.Read(d.Host.Tree, d.Host.Path()))
	r := method.Record{"state": s.State, "managed": method.Flag(s.IsManaged), "timeout": int64(s.Timeout.Seconds())}
	switch s.State {
	case hostnet.Testing:
		r["remaining"], r["deadline"] = int64(math.Ceil(s.Remaining.Seconds())), time.Now().Add(s.Remaining).Unix()
		r.Put("waiting-for", s.WaitingFor)
	case hostnet.RolledBack:
		r["reason"], r["time"] = s.Reason, s.Time.Unix()
	}
	r.Put("errors", strings.Join(s.Problems, "; "))
	return r, nil
}

// withFailure calls a confirmed configuration failed if the agent cannot bring all of it into effect.
func withFailure(s hostnet.Status, said reconcile.Document) hostnet.Status {
	if s.State == hostnet.Applied && said.State == reconcile.Failed {
		s.State, s.Problems = string(reconcile.Failed), said.Errors
	}
	return s
}

func conflictWithoutTrial(err error) error {
	if errors.Is(err, hostnet.ErrNoTrial) {
		return &method.Refusal{Status: http.StatusConflict, Text: err.Error()}
	}
	return err
}

func (d domain) confirm(ctx context.Context, _ *method.Call) error {
	return conflictWithoutTrial(d.Host.Confirm(ctx))
}

func (d domain) rollBack(ctx context.Context, c *method.Call) error {
	return conflictWithoutTrial(d.Host.RollBack(ctx, c.Caller.String()+" has requested the rollback"))
}

func (d domain) retry(ctx context.Context, _ *method.Call) error { return d.Host.Retry(ctx) }

func (d domain) adopt(ctx context.Context, _ *method.Call) error { return d.Host.Adopt(ctx) }

func (d domain) pin(ctx context.Context, c *method.Call) (any, error) {
	if _, isStaged, err := d.text(); err != nil {
		return nil, err
	} else if isStaged {
		return nil, errStaged
	}
	request := hostnet.Pinning{Interface: c.Values["interface"], Name: c.Values["target-name"], Prefix: c.Values["prefix"]}
	if request.Prefix == "" {
		request.Prefix = "nic"
	}
	pins, err := d.Host.Pin(ctx, request)
	if err != nil {
		return nil, err
	}
	all := []method.Record{}
	for _, pin := range pins {
		all = append(all, method.Record{"interface": pin.From, "name": pin.To, "mac": pin.MAC})
		if pin.From != pin.To {
			d.warnOfOldName(c, pin)
		}
	}
	return all, nil
}

// warnOfOldName names the files that need the new name of a card from the next boot on.
func (d domain) warnOfOldName(c *method.Call, pin hostnet.Pin) {
	node := d.Host.Name
	for _, path := range []string{d.Host.Path(), layout.HostFirewallPath(node), layout.ClusterFirewall, "nodes/" + node + "/config", "sdn/controllers.cfg", "sdn/fabrics.cfg"} {
		text, _ := view.Of(d.Host.Tree).Text(path) // only a hint is lost
		if slices.Contains(interfaces.List(strings.NewReplacer("\r", " ", "\n", " ", "=", " ", ".", " ").Replace(text)), pin.From) {
			c.Warnf("%s still mentions %s, which is named %s after the next boot", path, pin.From, pin.To)
		}
	}
}
