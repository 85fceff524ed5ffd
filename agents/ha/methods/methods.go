// Package methods defines the API methods for HA resources, groups, rules and CRM commands. They
// read and edit the files below ha, on which the CRM acts.
package methods

import (
	"fmt"
	"strings"

	"etcpve/agents/ha/files"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout/pvefs"
)

// A domain is the functions of the methods.
type domain struct {
	files.Tree
	node string // the local node
}

func newDomain(root pvefs.Tree, node string) domain { return domain{files.Tree{Root: root}, node} }

// Table returns all methods for a cluster file system, as a node tells of it.
func Table(root pvefs.Tree, node string) []method.Method {
	d := newDomain(root, node)
	audit, console := method.On("/", "Sys.Audit"), method.On("/", "Sys.Console")
	kind := schema.Keys{"type": schema.Choice("ct", "vm").Help("List only HA resources of this type.")}
	return method.Table(names(), []method.Method{
		{At: "GET /cluster/ha", Text: "List the API paths for high availability (HA).", Below: "id", Needs: audit},

		{At: "GET /cluster/ha/resources", Tool: "ha-manager config", Text: "List the HA resources: the guests that high availability manages.", Do: d.sections(files.Resources, ""), Needs: audit, Below: "sid", Keys: kind},
		{At: "POST /cluster/ha/resources", Tool: "ha-manager add <sid>", Text: "Add a guest as an HA resource, so that high availability manages it.", Do: method.Silent(d.add), Needs: console,
			Keys: resource().With(name("sid")).With(schema.Keys{"type": schema.Choice("ct", "vm").Help("Type of the resource. It is detected automatically if omitted.")})},
		{At: "GET /cluster/ha/resources/{sid}", Text: "Show the configuration of an HA resource.", Do: d.sections(files.Resources, "sid"), Needs: audit},
		{At: "PUT /cluster/ha/resources/{sid}", Tool: "ha-manager set <sid>", Text: "Change the configuration of an HA resource.", Do: method.Silent(d.set), Needs: console,
			Keys: deletable(resource())},
		{At: "DELETE /cluster/ha/resources/{sid}", Tool: "ha-manager remove <sid>", Text: "Remove a guest from HA management. The guest itself is not deleted.", Do: method.Silent(d.remove), Needs: console,
			Keys: schema.Keys{"purge": schema.Bool().Else(1).Help("Also remove the resource from all HA rules.")}},
		{At: "POST /cluster/ha/resources/{sid}/migrate", Tool: "ha-manager crm-command migrate <sid> <node>", Text: "Request the migration of an HA resource to another node.",
			Do: d.motion("migrate"), Needs: console, Keys: name("node").With(schema.Keys{
				"resource-type":        schema.Choice("ct", "vm").Help("Type of the resource. It is detected automatically if omitted."),
				"skip-config-check":    schema.Bool().Else(0).Help("Has no effect: HA always checks that the target node knows the guest's settings."),
				"with-conntrack-state": schema.Bool().Else(0).Help("Has no effect: HA always migrates the connections that the firewall tracks."),
			})},
		{At: "POST /cluster/ha/resources/{sid}/relocate", Tool: "ha-manager crm-command relocate <sid> <node>", Do: d.motion("relocate"), Needs: console, Keys: name("node"),
			Text: "Request the relocation of an HA resource: it is stopped, then started on another node."},

		{At: "GET /cluster/ha/groups", Tool: "ha-manager groupconfig", Text: "List the HA groups, the predecessor of node affinity rules.", Do: d.sections(files.Groups, ""), Needs: audit, Below: "group"},
		{At: "POST /cluster/ha/groups", Tool: "ha-manager groupadd <group>", Text: "Create an HA group.", Do: method.Silent(d.addGroup), Needs: console, Keys: group().With(name("group")).With(schema.Keys{
			"nodes": nodes().Must(), "type": schema.Choice("group").Help("The section type, which is always group.")})},
		{At: "GET /cluster/ha/groups/{group}", Text: "Show an HA group.", Do: d.sections(files.Groups, "group"), Needs: audit},
		{At: "PUT /cluster/ha/groups/{group}", Tool: "ha-manager groupset <group>", Text: "Change an HA group.", Do: method.Silent(d.setGroup), Needs: console, Keys: deletable(group())},
		{At: "DELETE /cluster/ha/groups/{group}", Tool: "ha-manager groupremove <group>", Text: "Delete an HA group that no resource uses.", Do: method.Silent(d.removeGroup), Needs: console},

		{At: "GET /cluster/ha/rules", Tool: "ha-manager rules config", Text: "List the HA rules, with any conflicts that keep them from being applied.", Do: d.listRules, Needs: audit, Below: "rule",
			Columns: "enabled state rule type resources comment", Keys: schema.Keys{
				"resource": schema.Text().Help("List only the rules that refer to this HA resource."),
				"type":     ruleKind().Help("List only rules of this type."),
			}},
		{At: "POST /cluster/ha/rules", Tool: "ha-manager rules add <type> <rule>", Text: "Create an HA rule for node affinity or resource affinity.", Do: method.Silent(d.addRule), Needs: console, Keys: definitions.HARules.Sorted(rule(), false).With(name("rule"))},
		{At: "GET /cluster/ha/rules/{rule}", Text: "Show an HA rule.", Do: d.oneRule, Needs: audit},
		{At: "PUT /cluster/ha/rules/{rule}", Tool: "ha-manager rules set <type> <rule>", Text: "Change an HA rule.", Do: method.Silent(d.setRule), Needs: console, Keys: deletable(definitions.HARules.Sorted(rule(), true))},
		{At: "DELETE /cluster/ha/rules/{rule}", Tool: "ha-manager rules remove <rule>", Text: "Delete an HA rule.", Do: method.Silent(d.removeRule), Needs: console},

		{At: "GET /cluster/ha/status", Text: "List the API paths for the HA status.", Below: "name"},
		{At: "GET /cluster/ha/status/current", Text: "Show the HA status: quorum, the master, the local resource manager (LRM) of each node, and the resources.", Do: d.current, Needs: audit},
		{At: "GET /cluster/ha/status/manager_status", Text: "Show the full status that the HA master and the local resource managers (LRMs) last wrote.", Do: d.managerStatus, Needs: audit},
		{At: "POST /cluster/ha/status/disarm-ha", Tool: "ha-manager crm-command disarm-ha <resource-mode>", Do: method.Silent(d.order("disarm-ha", "resource-mode")), Needs: console,
			Text: "Disarm (turn off) HA for the whole cluster. With the mode freeze, resources stay in their current state; with ignore, you can manage them by hand.",
			Keys: schema.Keys{"resource-mode": schema.Choice("freeze", "ignore").Must().Help("How HA resources are treated while HA is disarmed: freeze keeps their state, ignore lets you manage them by hand.")}},
		{At: "POST /cluster/ha/status/arm-ha", Tool: "ha-manager crm-command arm-ha", Text: "Arm HA again after it was disarmed.", Do: method.Silent(d.order("arm-ha")), Needs: console},

		{At: "PUT /nodes/{node}/maintenance", Text: "Put a node into HA's maintenance mode, in which its HA resources move to other nodes, or take it out.",
			Do: method.Silent(d.setMaintenance), Needs: method.On("/", "Sys.Modify"),
			Keys: schema.Keys{"maintenance-mode": schema.Choice("enable", "disable").Must().Help("Whether the node enters or leaves maintenance mode.")}},
	}...)
}

// Orders are methods that only a command knows. None has a path.
func Orders(root pvefs.Tree) []method.Method {
	d := newDomain(root, "")
	return []method.Method{
		{Tool: "ha-manager crm-command stop <sid> <timeout>", Text: "Request that an HA resource is shut down. With a timeout of 0, it is stopped immediately.",
			Do: method.Silent(d.stop), Keys: name("sid").With(schema.Keys{"timeout": schema.Integer().Min(0).Must().Help("Seconds to wait for a clean shutdown; 0 stops the guest immediately.")})},
		{Tool: "ha-manager crm-command node-maintenance enable <node>", Text: "Put a node into maintenance mode. HA moves its resources to other nodes.",
			Do: method.Silent(d.enableMaintenance), Keys: name("node")},
		{Tool: "ha-manager crm-command node-maintenance disable <node>", Text: "Take a node out of maintenance mode, so that HA uses it again.",
			Do: method.Silent(d.order("disable-node-maintenance", "node")), Keys: name("node")},
	}
}

// Along says which services move with another, by the answer to that motion. It is "" if
// none does.
func Along(verb string, answer any) string {
	r, _ := answer.(method.Record)
	along, _ := r["comigrated-resources"].([]string)
	if len(along) == 0 {
		return ""
	}
	return fmt.Sprintf("positive affinity with service '%s': %s to node '%s' too: %s", r["sid"], verb, r["requested-node"], strings.Join(along, ", "))
}

// names are the rules of what stands in paths.
func names() schema.Keys {
	return schema.Keys{
		"sid":   schema.Named("pve-ha-resource-or-vm-id").Must().Help("ID of the HA resource, such as vm:100 or ct:101, or just the VMID."),
		"rule":  schema.Named("pve-configid").Must().Help("ID of the HA rule."),
		"group": schema.Named("pve-configid").Must().Help("ID of the HA group."),
		"node":  method.Node().Must().Help("Name of the node."),
	}
}

// name is the rule of one name where it stands in no path.
func name(key string) schema.Keys { return schema.Keys{key: names()[key]} }

// resource is the settings of a resource.
func resource() schema.Keys {
	return schema.Keys{
		"state":          schema.Choice("started", "stopped", "enabled", "disabled", "ignored").Else("started").Help("The state in which HA should keep the resource."),
		"failback":       schema.Bool().Else(1).Help("Move the resource back when a node with a higher priority in its rules becomes available."),
		"auto-rebalance": schema.Bool().Else(1).Help("Let automatic balancing move the resource."),
		"group":          schema.Named("pve-configid").Help("The HA group of the resource. Only for clusters that do not use HA rules yet."),
		"max_restart":    schema.Integer().Min(0).Else(1).Help("Maximum number of restart attempts on the same node after a failed start."),
		"max_relocate":   schema.Integer().Min(0).Else(1).Help("Maximum number of attempts to relocate the resource to another node after a failed start."),
		"comment":        schema.Text().Long(4096).Help("A free-form comment."),
	}
}

func nodes() *schema.Property {
	return schema.Named("pve-ha-node-list").Help("The nodes, each with an optional priority, such as n1:2,n2. Higher priorities are preferred.")
}

// group is the settings of a group.
func group() schema.Keys {
	return schema.Keys{
		"nodes":      nodes(),
		"nofailback": schema.Bool().Help("Do not move resources back when a node with a higher priority becomes available."),
		"restricted": schema.Bool().Help("Run the group's resources only on the listed nodes."),
		"comment":    schema.Text().Long(4096).Help("A free-form comment."),
	}
}

func ruleKind() *schema.Property { return schema.Choice("node-affinity", "resource-affinity") }

// rule is the settings of a rule.
func rule() schema.Keys {
	return schema.Keys{
		"type":      ruleKind().Must().Help("Type of the HA rule."),
		"resources": schema.Named("pve-ha-resource-id-list").Help("The HA resources that the rule applies to, separated by commas, such as vm:100,ct:101."),
		"nodes":     nodes().Help("For node affinity: the nodes, each with an optional priority, such as n1:2,n2. Higher priorities are preferred."),
		"strict":    schema.Bool().Help("For node affinity: run the resources only on the listed nodes, or with negative affinity never on them."),
		"affinity":  schema.Choice("positive", "negative").Help("For resource affinity: positive keeps the resources on the same node, negative keeps them on different nodes. For node affinity: positive, the default, keeps them on the listed nodes, negative away from them."),
		"disable":   schema.Bool().Help("Disable the rule."),
		"comment":   schema.Text().Long(4096).Help("A free-form comment."),
	}
}

func deletable(keys schema.Keys) schema.Keys {
	return keys.With(schema.Keys{
		"delete": schema.KeysToDelete().Long(4096),
		"digest": schema.Digest(64),
	})
}
