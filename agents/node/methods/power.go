package methods

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"

	"etcpve/agents/kit/method"
	"etcpve/agents/node/systemd"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/settings"
)

// machines are the methods about a node as a machine that is switched on and off.
func (d domain) machines() []method.Method {
	modify := method.On("/nodes/{node}", "Sys.Modify")
	accept := func(context.Context, *method.Call) (any, error) { return nil, nil }
	return []method.Method{
		{At: "POST /nodes/{node}/status", Text: "Reboot or shut down a node. Its guests are shut down first.", OnNode: true, Do: method.Silent(d.leave),
			Needs: method.On("/nodes/{node}", "Sys.PowerMgmt"), Keys: schema.Keys{"command": schema.Choice("reboot", "shutdown").Must().Help("Whether to reboot or shut down the node.")}},
		{At: "POST /nodes/{node}/wakeonlan", Tool: "pvenode wakeonlan <node>", Text: "Power on a node by sending it a Wake-on-LAN packet from this node.", Do: d.wake, Needs: method.On("/nodes/{node}", "Sys.PowerMgmt")},
		{At: "GET /nodes/{node}/subscription", Text: "Show the subscription status, for clients that query it. No subscription is needed.", OnNode: true, Do: subscription},
		{At: "PUT /nodes/{node}/subscription", Text: "Accept a subscription key for compatibility. No subscription is needed, and the key is not stored.", OnNode: true, Do: accept, Needs: modify,
			Keys: schema.Keys{"key": schema.Matching(`\s*pve([1248])([cbsp])-(arm-)?[0-9a-f]{10}\s*`).Long(32).Must().Help("The subscription key. It is not stored.")}},
		{At: "POST /nodes/{node}/subscription", Text: "Accept a subscription check for compatibility. No subscription is needed.", OnNode: true, Do: accept, Needs: modify,
			Keys: schema.Keys{"force": schema.Bool().Else(0).Help("Accepted for compatibility; has no effect.")}},
		{At: "DELETE /nodes/{node}/subscription", Text: "Accept the removal of the subscription key for compatibility. No subscription is needed.", OnNode: true, Do: accept, Needs: modify},
	}
}

// subscription answers with a subscription that never ends. Monitoring plugins expect a due date in an active one.
func subscription(context.Context, *method.Call) (any, error) {
	return method.Record{"status": "active", "message": "no subscription is needed", "productname": "etcpve", "nextduedate": "2099-12-31"}, nil
}

func (d domain) leave(ctx context.Context, c *method.Call) error {
	if c.Values["command"] == "reboot" {
		blocker, err := d.zfsModule().RebootBlocker(ctx)
		if err != nil {
			return err
		}
		if blocker != "" {
			return fmt.Errorf("node %s would lose its ZFS pools at a reboot: %s; 'pvenode zfs install' builds the module, and 'systemctl reboot' reboots anyway", d.Node, blocker)
		}
	}
	target := map[string]string{"reboot": "reboot.target", "shutdown": "poweroff.target"}[c.Values["command"]]
	return d.Systemd.Run(ctx, systemd.Job{Verb: "start", Unit: target, NoBlock: true, Final: true})
}

// wake sends the packet by which a NIC knows that it is meant: six bytes of ones, and its
// address sixteen times.
func (d domain) wake(_ context.Context, c *method.Call) (any, error) {
	node := c.Values["node"]
	text, err := d.Tree.ReadFile(filepath.Join("nodes", node, "config"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	value, _ := settings.Parse(string(text)).Get("wakeonlan")
	how, err := definitions.Node["wakeonlan"].Format.Keys.Read(value)
	if err != nil || how["mac"] == "" {
		return nil, &method.Refusal{Status: http.StatusInternalServerError, Text: fmt.Sprintf("No wake on LAN MAC address defined for '%s'!", node)}
	}
	mac, err := net.ParseMAC(how["mac"])
	if err != nil {
		return nil, err
	}
	to := how["broadcast-address"]
	if to == "" {
		to = "255.255.255.255"
	}
	dialer := net.Dialer{Control: broadcast(how["bind-interface"])}
	conn, err := dialer.Dial("udp4", net.JoinHostPort(to, "9"))
	if err != nil {
		return nil, err
	}
	_, err = conn.Write(append(bytes.Repeat([]byte{0xff}, 6), bytes.Repeat(mac, 16)...))
	return how["mac"], errors.Join(err, conn.Close())
}
