// Package methods is what can be asked about high availability: resources, groups,
// rules, and orders to the master.
//
// It owns the table of these methods, and edits or reads the files below ha. It never
// touches a guest: what is done about the files is up to the CRM.
package methods

import (
	"fmt"
	"strings"

	"etcpve/agents/ha/files"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
)

// A domain is the functions of the methods.
type domain struct {
	files.Tree
	node string // the local node
}

func newDomain(root, node string) domain { return domain{files.Tree{Root: root}, node} }

// Table returns all methods for a cluster file system, as a node tells of it.
func Table(root, node string) []method.Method {
	d := newDomain(root, node)
	audit, console := method.On("/", "Sys.Audit"), method.On("/", "Sys.Console")
	kind := schema.Keys{"type": schema.Choice("ct", "vm").Says("Only resources of this type.")}
	return method.Table(names(), []method.Method{
		{At: "GET /cluster/ha", Text: "List what there is to ask about high availability.", Below: "id", Needs: audit},

		{At: "GET /cluster/ha/resources", Tool: "ha-manager config", Text: "Show the configured resources.", Do: d.sections(files.Resources, ""), Needs: audit, Below: "sid", Keys: kind},
		{At: "POST /cluster/ha/resources", Tool: "ha-manager add <sid>", Text: "Put a guest under the care of HA.", Do: method.Silent(d.add), Needs: console,
			Keys: resource().With(name("sid")).With(schema.Keys{"type": schema.Choice("ct", "vm").Says("Its type, which is known without.")})},
		{At: "GET /cluster/ha/resources/{sid}", Text: "Show how HA cares for a guest.", Do: d.sections(files.Resources, "sid"), Needs: audit},
		{At: "PUT /cluster/ha/resources/{sid}", Tool: "ha-manager set <sid>", Text: "Change how HA cares for a guest.", Do: method.Silent(d.set), Needs: console,
			Keys: deletable(resource())},
		{At: "DELETE /cluster/ha/resources/{sid}", Tool: "ha-manager remove <sid>", Text: "Leave a guest to itself.", Do: method.Silent(d.remove), Needs: console,
			Keys: schema.Keys{"purge": schema.Truth().Else(1).Says("Take it out of all rules too; on unless switched off.")}},
		{At: "POST /cluster/ha/resources/{sid}/migrate", Tool: "ha-manager crm-command migrate <sid> <node>", Text: "Ask the master to migrate a service.",
			Do: d.motion("migrate"), Needs: console, Keys: name("node")},
		{At: "POST /cluster/ha/resources/{sid}/relocate", Tool: "ha-manager crm-command relocate <sid> <node>", Do: d.motion("relocate"), Needs: console, Keys: name("node"),
			Text: "Ask the master to stop a service, and to start it on another node."},

		{At: "GET /cluster/ha/groups", Tool: "ha-manager groupconfig", Text: "List the groups, the older form of node affinity.", Do: d.sections(files.Groups, ""), Needs: audit, Below: "group"},
		{At: "POST /cluster/ha/groups", Tool: "ha-manager groupadd <group>", Text: "Add a group.", Do: method.Silent(d.addGroup), Needs: console, Keys: group().With(name("group")).With(schema.Keys{
			"nodes": nodes().Must(), "type": schema.Choice("group").Says("Always group.")})},
		{At: "GET /cluster/ha/groups/{group}", Text: "Show a group.", Do: d.sections(files.Groups, "group"), Needs: audit},
		{At: "PUT /cluster/ha/groups/{group}", Tool: "ha-manager groupset <group>", Text: "Change a group.", Do: method.Silent(d.setGroup), Needs: console, Keys: deletable(group())},
		{At: "DELETE /cluster/ha/groups/{group}", Tool: "ha-manager groupremove <group>", Text: "Remove a group that no service is in.", Do: method.Silent(d.removeGroup), Needs: console},

		{At: "GET /cluster/ha/rules", Tool: "ha-manager rules config", Text: "Show the rules and whether they hold.", Do: d.listRules, Needs: audit, Below: "rule",
			Columns: "enabled state rule type resources comment", Keys: schema.Keys{
				"resource": schema.Text().Says("Only rules that name this service."),
				"type":     ruleKind().Says("Only rules of this kind."),
			}},
		{At: "POST /cluster/ha/rules", Tool: "ha-manager rules add <type> <rule>", Text: "Add a rule.", Do: method.Silent(d.addRule), Needs: console, Keys: definitions.HARules.Sorted(rule(), false).With(name("rule"))},
		{At: "GET /cluster/ha/rules/{rule}", Text: "Show a rule.", Do: d.oneRule, Needs: audit},
		{At: "PUT /cluster/ha/rules/{rule}", Tool: "ha-manager rules set <type> <rule>", Text: "Change a rule.", Do: method.Silent(d.setRule), Needs: console, Keys: deletable(definitions.HARules.Sorted(rule(), true))},
		{At: "DELETE /cluster/ha/rules/{rule}", Tool: "ha-manager rules remove <rule>", Text: "Remove a rule.", Do: method.Silent(d.removeRule), Needs: console},

		{At: "GET /cluster/ha/status", Text: "List what there is to ask about the state.", Below: "name"},
		{At: "GET /cluster/ha/status/current", Text: "Show quorum, master, LRMs and services.", Do: d.current, Needs: audit},
		{At: "GET /cluster/ha/status/manager_status", Text: "Show what master and LRMs wrote last.", Do: d.managerStatus, Needs: audit},
		{At: "POST /cluster/ha/status/disarm-ha", Tool: "ha-manager crm-command disarm-ha <resource-mode>", Do: method.Silent(d.order("disarm-ha", "resource-mode")), Needs: console,
			Text: "Ask the master to switch HA off: freeze leaves services as they are, ignore leaves them to you.",
			Keys: schema.Keys{"resource-mode": schema.Choice("freeze", "ignore").Must().Says("What becomes of services.")}},
		{At: "POST /cluster/ha/status/arm-ha", Tool: "ha-manager crm-command arm-ha", Text: "Ask the master to switch HA on again.", Do: method.Silent(d.order("arm-ha")), Needs: console},
	}...)
}

// Orders are methods that only a command knows. None has a path.
func Orders(root string) []method.Method {
	d := newDomain(root, "")
	return []method.Method{
		{Tool: "ha-manager crm-command stop <sid> <timeout>", Text: "Ask the master to stop a service; with a timeout of 0 at once.",
			Do: method.Silent(d.order("stop", "sid", "timeout")), Keys: name("sid").With(schema.Keys{"timeout": schema.Integer().Min(0).Must().Says("Seconds.")})},
		{Tool: "ha-manager crm-command node-maintenance enable <node>", Text: "Ask the master to empty a node.",
			Do: method.Silent(d.order("enable-node-maintenance", "node")), Keys: name("node")},
		{Tool: "ha-manager crm-command node-maintenance disable <node>", Text: "Ask the master to use a node again.",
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
		"sid":   schema.Named("pve-ha-resource-or-vm-id").Must().Says("A service, such as vm:100, or a VMID."),
		"rule":  schema.Named("pve-configid").Must().Says("The id of a rule."),
		"group": schema.Named("pve-configid").Must().Says("The id of a group."),
		"node":  method.Node().Must().Says("A node."),
	}
}

// name is the rule of one name where it stands in no path.
func name(key string) schema.Keys { return schema.Keys{key: names()[key]} }

// resource is the settings of a resource.
func resource() schema.Keys {
	return schema.Keys{
		"state":        schema.Choice("started", "stopped", "enabled", "disabled", "ignored").Else("started").Says("The state asked for."),
		"failback":     schema.Truth().Else(1).Says("Move it back to a node its rules prefer."),
		"group":        schema.Named("pve-configid").Says("The group it is in, where there are no rules yet."),
		"max_restart":  schema.Integer().Min(0).Else(1).Says("Starts to try again on one node."),
		"max_relocate": schema.Integer().Min(0).Else(1).Says("Nodes to try after starting failed."),
		"comment":      schema.Text().Long(4096).Says("A note."),
	}
}

func nodes() *schema.Property {
	return schema.Named("pve-ha-node-list").Says("Nodes with priorities, such as n1:2,n2.")
}

// group is the settings of a group.
func group() schema.Keys {
	return schema.Keys{
		"nodes":      nodes(),
		"nofailback": schema.Truth().Says("Do not move services back to a preferred node."),
		"restricted": schema.Truth().Says("Never use other nodes."),
		"comment":    schema.Text().Long(4096).Says("A note."),
	}
}

func ruleKind() *schema.Property { return schema.Choice("node-affinity", "resource-affinity") }

// rule is the settings of a rule.
func rule() schema.Keys {
	return schema.Keys{
		"type":      ruleKind().Must().Says("The kind of rule."),
		"resources": schema.Named("pve-ha-resource-id-list").Says("Services, separated by commas."),
		"nodes":     nodes().Says("Nodes with priorities, such as n1:2,n2; for node affinity."),
		"strict":    schema.Truth().Says("Never use other nodes; for node affinity."),
		"affinity":  schema.Choice("positive", "negative").Says("Together or apart; for resource affinity."),
		"disable":   schema.Truth().Says("Switch the rule off."),
		"comment":   schema.Text().Long(4096).Says("A note."),
	}
}

func deletable(keys schema.Keys) schema.Keys {
	return keys.With(schema.Keys{
		"delete": schema.Named("pve-configid-list").Long(4096).Says("Settings to remove."),
		"digest": schema.Text().Long(64).Says("Only if the SHA-1 of the file is this."),
	})
}
