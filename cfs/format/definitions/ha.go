package definitions

import (
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
)

// HAResources is ha/resources.cfg: guests under high availability.
var HAResources = &section.Definition{
	StopsAt:   section.OnlyKeys("group", "state"), // with the defaults of the others, HA can still recover the guest
	ID:        named("pve-vmid"),                  // of the guest
	IDsByType: true,
	Base: schema.Keys{
		"auto-rebalance": boolean().Help("Let automatic balancing move the guest; the default is 1."),
		"comment":        text(4096).Help("Free-form comment."),
		"failback":       boolean().Help("Move the guest back when a node with a higher priority comes online; the default is 1."),
		"group":          named("pve-configid").Help("HA group of the resource; the legacy form of a node affinity rule."),
		"max_relocate":   integer(0).Help("How often HA tries another node after the guest has failed to start; the default is 1."),
		"max_restart":    integer(0).Help("How often HA retries a failed start on the same node; the default is 1."),
		"state":          oneOf("started stopped enabled disabled ignored").Help("Requested state: started (the default), stopped, disabled (stopped and not recovered), or ignored (left alone by HA)."),
	},
	Types: kinds(map[string]string{
		"ct": "auto-rebalance? comment? failback? group? max_relocate? max_restart? state?",
		"vm": "auto-rebalance? comment? failback? group? max_relocate? max_restart? state?",
	}),
}

// HARules is ha/rules.cfg: where and beside what they may run.
var HARules = &section.Definition{
	ID: named("pve-configid"),
	Base: schema.Keys{
		"comment":   text(4096).Help("Free-form comment."),
		"disable":   boolean().Help("Disable the rule without deleting it. To enable it, delete the line: the value 0 is refused."),
		"resources": required(named("pve-ha-resource-id-list")).Help("HA resources to which the rule applies, such as vm:100,ct:101."),
	},
	Isolated: true,
	Types: map[string]*section.Type{
		"node-affinity": {
			Properties: schema.Keys{
				"affinity": oneOf("positive negative").Help("Keep the resources on the listed nodes (positive, the default), or away from them (negative)."),
				"nodes":    required(named("pve-ha-node-list")).Help("Nodes on which the resources should run, each with an optional priority, such as n1:2,n2:1. Higher is preferred. With negative affinity, the nodes to avoid; priorities are then ignored."),
				"strict":   boolean().Help("Run the resources only on the nodes that the rule prefers, even if none of them is online."),
			},
			Options: takes("comment? disable? resources"),
		},
		"resource-affinity": {
			Properties: schema.Keys{"affinity": required(oneOf("positive negative")).Help("Keep the resources on the same node (positive) or on different nodes (negative).")},
			Options:    takes("comment? disable? resources"),
		},
	},
}

// HAGroups is ha/groups.cfg: the older form of node affinity.
var HAGroups = &section.Definition{
	StopsAt: section.OnlyKeys("nodes", "restricted"),
	ID:      named("pve-configid"),
	Base: schema.Keys{
		"comment":    text(4096).Help("Free-form comment."),
		"nodes":      named("pve-ha-node-list").Help("Nodes on which the resources should run, each with an optional priority, such as n1:2,n2:1. Higher is preferred."),
		"nofailback": boolean().Help("Do not move resources back when a node with a higher priority comes online."),
		"restricted": boolean().Help("Run the resources only on the listed nodes, even if none of them is online."),
	},
	Types: kinds(map[string]string{
		"group": "comment? nodes nofailback? restricted?",
	}),
}
