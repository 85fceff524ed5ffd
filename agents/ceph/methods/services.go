package methods

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/safety"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/tasks"
)

func (d domain) serviceRows() []method.Method {
	service := schema.Keys{
		"service": schema.Matching(`(ceph|mon|mds|osd|mgr)(\.` + daemonName + `)?`).Else("ceph.target").Help("A daemon such as osd.3, a type such as osd, or ceph.target for all daemons of the node."),
	}
	guarded := service.With(schema.Keys{"force": schema.Bool().Else(0).Help("Do not ask Ceph whether the cluster keeps working without the daemon.")})
	rolling := schema.Keys{
		"service-type":  schema.Choice("mon", "mgr", "mds", "osd").Must().Help("The type of the daemons to restart."),
		"dry-run":       schema.Bool().Else(0).Help("Only list the daemons that would be restarted."),
		"force":         schema.Bool().Else(0).Help("Start even if Ceph has health warnings."),
		"only-outdated": schema.Bool().Else(0).Help("Restart only daemons that are older than the installed program."),
		"timeout":       schema.Integer().Min(30).Max(1800).Else(600).Help("How many seconds each daemon may take to come back."),
	}
	return []method.Method{
		{At: "POST" + onNode + "/start", Tool: "pveceph start", Text: "Start Ceph daemons of the node.", OnNode: true, Needs: mayModify, Do: d.control("cephstart"), Keys: service},
		{At: "POST" + onNode + "/stop", Tool: "pveceph stop", Text: "Stop Ceph daemons of the node, if the cluster keeps working without them.", OnNode: true, Needs: mayModify, Do: d.control("cephstop"), Keys: guarded},
		{At: "POST" + onNode + "/restart", Tool: "pveceph restart", Text: "Restart Ceph daemons of the node, if the cluster keeps working without them.", OnNode: true, Needs: mayModify, Do: d.control("cephrestart"), Keys: guarded},
		{At: "POST /cluster/ceph/restart-bulk", Tool: "pveceph restart-bulk <service-type>", Text: "Restart the daemons of one type on all nodes, one at a time.", Needs: mayModify, Do: d.restartRolling, Keys: rolling},
		{At: "POST" + onNode + "/restart-bulk", Text: "Restart the OSDs of the node, one at a time.", OnNode: true, Needs: mayModify, Do: d.restartRolling, Keys: rolling.With(schema.Keys{
			"service-type": schema.Choice("osd").Must().Help("The type of the daemons to restart."),
			"set-noout":    schema.Bool().Else(1).Help("Set noout for the OSDs during the restart."),
			"resume":       schema.Bool().Else(0).Help("Continue an interrupted restart."),
		})},
		{At: "POST /etcpve/ceph/rotate-keys", Text: "Replace Ceph's keys of the type aes, restarting one daemon at a time.", For: method.Root, Do: d.rotateKeys,
			Keys: tasks.Parameters(rotationTask).Without("prepare-node", "set-noout", "timeout")},
		{At: "GET" + onNode + "/cmd-safety", Text: "Ask Ceph whether it is safe to stop or destroy a daemon.", OnNode: true, Needs: mayAudit, Do: d.checkSafety, Keys: schema.Keys{
			"service": schema.Choice("osd", "mon", "mds").Must().Help("The type of the daemon."),
			"id":      schema.Text().Must().Help("The name of the daemon, or the number of the OSD."),
			"action":  schema.Choice("stop", "destroy").Must().Help("The action to check."),
		}},
	}
}

// control returns the method that asks for a task of the Ceph agent about daemons of this node.
func (d domain) control(kind string) func(context.Context, *method.Call) (any, error) {
	return func(ctx context.Context, c *method.Call) (any, error) {
		if _, err := d.readConf(); err != nil {
			return nil, err
		}
		service := c.Values["service"]
		if service == "" || service == "ceph" {
			service = "ceph.target"
		}
		return d.startTask(ctx, c, kind, service, pick(c, "force"))
	}
}

func (d domain) restartRolling(ctx context.Context, c *method.Call) (any, error) {
	if err := d.requireMonitors(); err != nil {
		return nil, err
	}
	params := pick(c, "service-type", "dry-run", "force", "only-outdated", "timeout", "set-noout", "resume")
	if c.Has("node") {
		params["only-node"] = c.Values["node"]
	}
	return d.startTask(ctx, c, "cephrestartbulk", c.Values["service-type"], params)
}

const rotationTask = "cephrotatekeys"

func (d domain) rotateKeys(ctx context.Context, c *method.Call) (any, error) {
	if err := d.requireMonitors(); err != nil {
		return nil, err
	}
	return d.startTask(ctx, c, rotationTask, "", pick(c, "clients", "force"))
}

func (d domain) checkSafety(ctx context.Context, c *method.Call) (any, error) {
	if err := d.requireMonitors(); err != nil {
		return nil, err
	}
	kind, id := c.Values["service"], c.Values["id"]
	// In JSON, safe-to-destroy also succeeds for an OSD that is not safe to destroy.
	command := client.Command{Prefix: kind + " ok-to-stop", Args: client.Args{"ids": []string{id}, "format": "plain"}, Timeout: readTimeout}
	switch kind + " " + c.Values["action"] {
	case "osd destroy":
		command.Prefix = "osd safe-to-destroy"
	case "mon destroy":
		command.Prefix, command.Args = "mon ok-to-rm", client.Args{"id": id}
	}
	if kind == cephcluster.OSDDaemon { // Ceph says yes for a number that does not exist
		if _, err := d.findOSD(ctx, id); err != nil {
			return nil, err
		}
	}
	_, err := d.Ceph.Run(ctx, command)
	if refusal, ok := errors.AsType[*client.Error](err); ok {
		return method.Record{"safe": 0, "status": refusal.Message}, nil
	}
	return method.Record{"safe": 1}, err
}

func (d domain) nodeRows() []method.Method {
	const at = " /etcpve/ceph/nodes/{name}"
	name := schema.Keys{"name": method.Node().Must()}
	return []method.Method{
		{At: "PUT" + at + "/maintenance", Tool: "pveceph node maintenance <name> <enable>", Text: "Start or end the maintenance of a node, during which Ceph does not move the data of its OSDs.",
			Needs: mayModify, Do: d.setMaintenance, Keys: name.With(schema.Keys{"enable": schema.Bool().Must().Help("1 starts the maintenance, and 0 ends it.")})},
		{At: "DELETE" + at, Tool: "pveceph node remove <name>", Text: "Remove the monitor, the other daemons and the OSDs of a node that is dead.", For: method.Root, Do: d.removeNode, Keys: name},
	}
}

// requireCephNode refuses a node that the file does not mention.
func requireCephNode(config *cephcluster.Config, name string) error {
	_, known := config.Node(name)
	for _, o := range config.OSDs {
		known = known || o.Node == name
	}
	if !known {
		return fmt.Errorf("node '%s' has no Ceph daemons", name)
	}
	return nil
}

func (d domain) setMaintenance(ctx context.Context, c *method.Call) (any, error) {
	name, set := c.Values["name"], map[string]string{"maintenance": ""}
	if c.Bool("enable") {
		set["maintenance"] = "1"
		if warning := safety.StopWarning(ctx, d.Tree, name); warning != "" {
			c.Warnf("warning: %s", warning)
		}
	}
	return d.saveAndFollow(ctx, c, "cephmaintenance", name, edit{}, func(config *cephcluster.Config) ([]change, error) {
		return []change{{Type: cephcluster.TypeNode, Name: name, Set: set}}, requireCephNode(config, name)
	})
}

func (d domain) removeNode(ctx context.Context, c *method.Call) (any, error) {
	name := c.Values["name"]
	members, err := d.view().Members()
	if name == d.Node || members.Nodes[name].Online {
		return nil, fmt.Errorf("node '%s' is online; destroy its OSDs and daemons one by one", name)
	} else if err != nil {
		return nil, err
	}
	osds, err := d.osdMap(ctx)
	if err != nil {
		return nil, err
	}
	return d.saveAndFollow(ctx, c, "cephremovenode", name, edit{Patience: recoveryPatience}, func(config *cephcluster.Config) ([]change, error) {
		changes := []change{setServices(name, nil)}
		changes[0].Set["maintenance"], changes[0].Set["mon-address"] = "", ""
		for _, o := range config.OSDs {
			if o.Node != name || o.UUID == "" {
				continue
			}
			if entry, _ := osds.OSDWithUUID(o.UUID); entry.Up == 1 {
				return nil, errors.New("osd." + strconv.Itoa(entry.Number) + " of node '" + name + "' is still up")
			}
			changes = append(changes, destroyOSD(o))
		}
		return changes, requireCephNode(config, name)
	})
}
