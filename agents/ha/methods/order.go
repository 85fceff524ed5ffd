package methods

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"etcpve/agents/guest/placement"
	"etcpve/agents/ha"
	"etcpve/agents/ha/files"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/resources/rules"
	"etcpve/cfs/format/view"
)

// order queues a command for the master, made of a verb and the values of parameters.
func (d domain) order(verb string, names ...string) func(context.Context, *method.Call) error {
	return func(ctx context.Context, c *method.Call) error {
		words := []string{verb}
		for _, name := range names {
			value := c.Values[name]
			var err error
			switch name {
			case "sid":
				value, err = d.managed(c)
			case "node":
				err = d.exists(value)
			}
			if err != nil {
				return err
			}
			words = append(words, value)
		}
		return d.Queue(ctx, strings.Join(words, " "))
	}
}

func (d domain) setMaintenance(ctx context.Context, c *method.Call) error {
	if c.Values["maintenance-mode"] == "enable" {
		return d.enableMaintenance(ctx, c)
	}
	return d.order("disable-node-maintenance", "node")(ctx, c)
}

// stop queues the stop of a service, unless its LRM is stopped: the master drops that order when it thaws the service.
func (d domain) stop(ctx context.Context, c *method.Call) error {
	sid, err := d.managed(c)
	if err != nil {
		return err
	}
	status, _ := d.Status() // without it, the master has no service to freeze
	if s := status.Services[sid]; s != nil && d.isLRMStopped(s.Node) {
		return fmt.Errorf("cannot stop service '%s': pve-ha-lrm is stopped on node '%s'; start it, or run 'ha-manager set %[1]s --state ignored' first", sid, s.Node)
	}
	return d.order("stop", "sid", "timeout")(ctx, c)
}

// enableMaintenance warns of the guests that will not leave the node, and queues the command.
func (d domain) enableMaintenance(ctx context.Context, c *method.Call) error {
	status, err := d.Status()
	if err != nil {
		return err
	}
	if status.Disarm != nil {
		return errors.New("HA is disarmed and moves no guests; run 'ha-manager crm-command arm-ha' first")
	}
	tree := view.Of(d.Root)
	all, err := tree.Guests()
	if err != nil {
		c.Warnf("cannot tell which guests will stay on the node: %s", err)
	}
	services, _ := tree.HA()
	for _, g := range all {
		sid := resources.ID(g.Kind, g.VMID)
		if g.Node != c.Values["node"] || !services.Managed(sid) {
			continue
		}
		if why := files.WhyNoLiveMigration(tree, g, ""); why != "" {
			c.Warnf("%s: %s", sid, why)
		}
	}
	return d.order("enable-node-maintenance", "node")(ctx, c)
}

// motion queues the motion of a service, unless the master would drop it or the node lacks a storage,
// and answers with what moves with it.
func (d domain) motion(verb string) func(context.Context, *method.Call) (any, error) {
	queue := d.order(verb, "sid", "node")
	return func(ctx context.Context, c *method.Call) (any, error) {
		sid, err := d.managed(c)
		if err != nil {
			return nil, err
		}
		if kind := c.Values["resource-type"]; kind != "" && !strings.HasPrefix(sid, kind+":") {
			return nil, method.BadParameter(map[string]string{"resource-type": fmt.Sprintf("resource '%s' is not of type '%s'", sid, kind)})
		}
		node := c.Values["node"]
		constraints, e1 := d.readConstraints()
		status, e2 := d.Status()
		if err := cmp.Or(e1, e2); err != nil {
			return nil, err
		}
		verdict := d.checkOtherNodes(sid, placement.Migration)[node]
		if verdict.MissingStorages != nil {
			return nil, fmt.Errorf("cannot %s service '%s' to node '%s': it lacks the storage %s", verb, sid, node, strings.Join(verdict.MissingStorages, ", "))
		}
		if err := queue(ctx, c); err != nil {
			return nil, err
		}
		if why := verdict.Obstacle(); why != "" { // it may not hold for a stopped guest, or be over by then
			c.Warnf("warning: service '%s': node %s %s", sid, node, why)
		}
		r := method.Record{"sid": sid, "requested-node": node}
		if along := companions(sid, node, constraints, status); len(along) > 0 {
			r["comigrated-resources"] = along
		}
		d.warnIfStuck(c, sid, status)
		d.warnOfReturn(c, sid, node, constraints, status)
		return r, nil
	}
}

// readConstraints returns what the valid rules ask for.
func (d domain) readConstraints() (rules.Constraints, error) {
	text, e1 := d.Read(files.Rules)
	nodes, e2 := d.Nodes()
	all, _ := rules.Parse(text)
	_, sound := rules.Check(all, nodes)
	return rules.Derive(sound), cmp.Or(e1, e2)
}

// companions returns the services on other nodes that move to a node with a service.
func companions(sid, node string, constraints rules.Constraints, status ha.ManagerStatus) (along []string) {
	for _, other := range constraints.Together(sid) {
		if s := status.Services[other]; s != nil && s.Node != node && s.Target != node {
			along = append(along, "'"+other+"'")
		}
	}
	return along
}

// managed is the service a call names, which has to be under the care of HA.
func (d domain) managed(c *method.Call) (string, error) {
	sid, err := d.sid(c)
	if err != nil {
		return "", err
	}
	configured, err := d.configured(c)
	if err != nil {
		return "", err
	}
	if _, found := configured[sid]; !found {
		return "", fmt.Errorf("service '%s' is not managed by HA", sid)
	}
	return sid, nil
}

func (d domain) exists(node string) error {
	nodes, err := d.Nodes()
	if err == nil && !slices.Contains(nodes, node) {
		err = fmt.Errorf("no such cluster node '%s'", node)
	}
	return err
}
