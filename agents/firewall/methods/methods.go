// Package methods defines the API methods for firewall rules, security groups, IP sets, aliases and
// options of the cluster, nodes, guests and VNets.
//
// They edit only the affected lines of the rule files. The firewall agent updates the kernel.
package methods

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/firewall"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// Options say where the answers come from.
type Options struct {
	Tree pvefs.Tree // the cluster file system
	Node string     // the local node
	Log  string     // what the firewall has logged here
}

// A domain is the functions of the methods.
type domain struct{ Options }

// A scope is whose rules they are. Each has a file, and methods of the same form.
type scope struct {
	domain
	kind          firewall.Scope
	at            string // path of its methods
	audit, modify []method.Need
}

// Table returns all methods.
func Table(o Options) []method.Method {
	d := domain{o}
	cluster := scope{d, firewall.Cluster, "/cluster/firewall", method.On("/", "Sys.Audit"), method.On("/", "Sys.Modify")}
	node := scope{d, firewall.Host, "/nodes/{node}/firewall", method.On("/nodes/{node}", "Sys.Audit"), method.On("/nodes/{node}", "Sys.Modify")}
	vnet := scope{domain: d, kind: firewall.VNet, at: "/cluster/sdn/vnets/{vnet}/firewall"} // file checks the privileges
	methods := slices.Concat(cluster.common(), cluster.named(), cluster.groups(), node.common(), vnet.common(), []method.Method{
		{At: "GET /cluster/firewall/macros", Text: "List the firewall macros: predefined sets of protocols and ports that rules can use.", Do: macros, Columns: "macro descr"},
		node.log(method.On("/nodes/{node}", "Sys.Syslog")),
	})
	for _, kind := range []layout.Kind{layout.QEMU, layout.LXC} {
		of := scope{d, firewall.Guest, "/nodes/{node}/" + string(kind) + "/{vmid}/firewall", method.On("/vms/{vmid}", "VM.Audit"), method.On("/vms/{vmid}", "VM.Config.Network")}
		methods = slices.Concat(methods, of.common(), of.named(), []method.Method{of.log(method.On("/vms/{vmid}", "VM.Console"))})
	}
	return method.Table(schema.Keys{
		"vmid":  method.VMID().Must(),
		"vnet":  schema.Matching(`[a-zA-Z][a-zA-Z0-9]*[a-zA-Z0-9]`).Short(2).Long(8).Must().Help("Name of the VNet."),
		"pos":   schema.Integer().Min(0).Help("Position of the rule in the list, counted from 0."),
		"name":  called(64).Must().Help("Name of the alias or IP set."),
		"group": called(18).Must().Help("Name of the security group."),
		"cidr":  schema.Named("IPorCIDRorAlias").Must().Help("An IP address, a network in CIDR notation, or an alias."),
	}, methods...)
}

// called is the rule of a name.
func called(longest int) *schema.Property {
	return schema.Matching(`[A-Za-z][A-Za-z0-9\-\_]+`).Short(2).Long(longest)
}

func digest() schema.Keys {
	return schema.Keys{"digest": schema.Digest(64)}
}

// common are the methods that all scopes have.
func (s scope) common() []method.Method {
	all := []method.Method{
		{At: "GET " + s.at, Text: "List the API paths for the firewall.", Below: "name"},
		{At: "GET " + s.at + "/options", Text: "Show the firewall options.", Do: s.options, Needs: s.audit},
		{At: "PUT " + s.at + "/options", Text: "Change the firewall options.", Do: method.Silent(s.setOptions), Needs: s.modify, Keys: optionKeys(s.kind).With(digest()).With(schema.Keys{
			"delete": schema.Named("pve-configid-list").Help("Names of the options to delete, separated by commas."),
		})},
	}
	if s.kind == firewall.VNet {
		all[0].For = method.Root // as in Proxmox VE
	}
	return append(all, s.rules("/rules")...)
}

// rules are the methods of a list of rules.
func (s scope) rules(below string) []method.Method {
	keys := ruleKeys().With(digest())
	changed := keys.With(schema.Keys{
		"action": action(), "type": direction(),
		"delete": schema.KeysToDelete(),
		"moveto": schema.Integer().Min(0).Help("Move the rule in front of the rule at this position. Other parameters are ignored."),
	})
	keys["pos"] = schema.Integer().Min(0).Help("Position of the new rule, counted from 0. By default, the rule is inserted first.")
	keys["moveto"] = schema.Integer().Min(0).Help("Insert the new rule in front of the rule at this position, whatever pos and firewall-rule-pos say.")
	return []method.Method{
		{At: "GET " + s.at + below, Text: "List the firewall rules.", Do: s.listRules, Needs: s.audit, Below: "pos", Columns: "pos type action macro iface source dest proto dport sport enable comment"},
		{At: "POST " + s.at + below, Text: "Add a firewall rule. The rule is disabled unless enable is set.", Do: method.Silent(s.addRule), Needs: s.modify, Keys: keys},
		{At: "GET " + s.at + below + "/{pos}", Text: "Show a firewall rule.", Do: s.oneRule, Needs: s.audit},
		{At: "PUT " + s.at + below + "/{pos}", Text: "Change a firewall rule, or move it to another position.", Do: method.Silent(s.setRule), Needs: s.modify, Keys: changed},
		{At: "DELETE " + s.at + below + "/{pos}", Text: "Delete a firewall rule.", Do: method.Silent(s.removeRule), Needs: s.modify, Keys: digest()},
	}
}

// named are the methods of aliases and sets.
func (s scope) named() []method.Method {
	comment := schema.Keys{"comment": schema.Text().Help("A free-form comment.")}
	cidr := schema.Keys{"cidr": schema.Named("IPorCIDR").Must().Help("An IP address, or a network in CIDR notation.")}
	rename := schema.Keys{"rename": called(64).Help("For an alias: its new name. For an IP set: the current name of the set that is renamed to name.")}
	name := schema.Keys{"name": called(64).Must().Help("Name of the alias or IP set.")}
	entry := schema.Keys{"comment": comment["comment"], "nomatch": schema.Bool().Help("Exclude this address or network from the IP set.")}
	aliases, sets := s.at+"/aliases", s.at+"/ipset"
	return []method.Method{
		{At: "GET " + aliases, Text: "List the firewall aliases, which are names for IP addresses and networks.", Do: s.listAliases, Needs: s.audit, Below: "name", Columns: "name cidr comment"},
		{At: "POST " + aliases, Text: "Create a firewall alias.", Do: method.Silent(s.addAlias), Needs: s.modify, Keys: name.With(cidr).With(comment)},
		{At: "GET " + aliases + "/{name}", Text: "Show a firewall alias.", Do: s.oneAlias, Needs: s.audit},
		{At: "PUT " + aliases + "/{name}", Text: "Change or rename a firewall alias.", Do: method.Silent(s.setAlias), Needs: s.modify, Keys: comment.With(rename).With(digest()).With(schema.Keys{
			"cidr": schema.Named("IPorCIDR").Help(cidr["cidr"].Description)})},
		{At: "DELETE " + aliases + "/{name}", Text: "Delete a firewall alias.", Do: method.Silent(s.removeAlias), Needs: s.modify, Keys: digest()},

		{At: "GET " + sets, Text: "List the IP sets.", Do: s.listSets, Needs: s.audit, Below: "name", Columns: "name comment"},
		{At: "POST " + sets, Text: "Create an IP set, or rename an existing one.", Do: method.Silent(s.addSection("ipset", "name")), TakesEmpty: true, Needs: s.modify, Keys: name.With(comment).With(rename).With(digest())},
		{At: "GET " + sets + "/{name}", Text: "List the entries of an IP set.", Do: s.listEntries, Needs: s.audit, Below: "cidr", Columns: "cidr nomatch comment"},
		{At: "POST " + sets + "/{name}", Text: "Add an address or network to an IP set.", Do: method.Silent(s.addEntry), Needs: s.modify, Keys: entry.With(schema.Keys{
			"cidr": schema.Named("IPorCIDRorAlias").Must().Help("An IP address, a network in CIDR notation, or an alias.")})},
		{At: "DELETE " + sets + "/{name}", Text: "Delete an IP set.", Do: method.Silent(s.removeSection("ipset", "name")), Needs: s.modify,
			Keys: schema.Keys{"force": schema.Bool().Help("Delete the IP set even if it still has entries.")}},
		{At: "GET " + sets + "/{name}/{cidr...}", Text: "Show an entry of an IP set.", Do: s.oneEntry, Needs: s.audit},
		{At: "PUT " + sets + "/{name}/{cidr...}", Text: "Change an entry of an IP set.", Do: method.Silent(s.setEntry), Needs: s.modify, Keys: entry.With(digest())},
		{At: "DELETE " + sets + "/{name}/{cidr...}", Text: "Remove an entry from an IP set.", Do: method.Silent(s.removeEntry), Needs: s.modify, Keys: digest()},

		{At: "GET " + s.at + "/refs", Text: "List the aliases and IP sets that rules can use as source or destination.", Do: s.references, Needs: s.audit, Columns: "type scope name ref comment",
			Keys: schema.Keys{"type": schema.Choice("alias", "ipset").Help("List only aliases or only IP sets.")}},
	}
}

// groups are the methods of groups of rules, which only the cluster has.
func (s scope) groups() []method.Method {
	return append([]method.Method{
		{At: "GET /cluster/firewall/groups", Text: "List the security groups, which are reusable lists of firewall rules.", Do: s.listGroups, Below: "group", Columns: "group comment"},
		{At: "POST /cluster/firewall/groups", Text: "Create a security group, or rename an existing one.", Do: method.Silent(s.addSection("group", "group")), TakesEmpty: true, Needs: s.modify,
			Keys: digest().With(schema.Keys{
				"group": called(18).Must().Help("Name of the security group."), "rename": called(18).Help("The current name of the security group that is renamed to group."), "comment": schema.Text().Help("A free-form comment."),
			})},
		{At: "DELETE /cluster/firewall/groups/{group}", Text: "Delete an empty security group.", Do: method.Silent(s.removeSection("group", "group")), Needs: s.modify},
	}, s.rules("/groups/{group}")...)
}

func macros(context.Context, *method.Call) (any, error) {
	all := []method.Record{}
	for _, m := range firewall.Macros() {
		all = append(all, method.Record{"macro": m.Name, "descr": describe(m)})
	}
	return all, nil
}

// describe says what a macro stands for.
func describe(m firewall.Macro) (text string) {
	for i, r := range m.Rules {
		if i > 0 {
			text += "; "
		}
		text += r.Proto
		if ports := r.Dport + r.ICMPType; ports != "" {
			text += " " + ports
		}
	}
	return text
}

// file is where the rules of a scope are. For a VNet the caller needs one of the privileges.
func (s scope) file(c *method.Call, onVNet ...string) (string, error) {
	switch s.kind {
	case firewall.VNet:
		return s.vnetFile(c, onVNet...)
	case firewall.Cluster:
		return layout.ClusterFirewall, nil
	case firewall.Host:
		return layout.HostFirewallPath(c.Values["node"]), nil
	}
	// The guest need not exist: clients make rules before their guest, and remove them after it.
	vmid, ok := layout.ParseVMID(strings.TrimLeft(c.Values["vmid"], "+0"))
	if !ok {
		return "", method.BadParameter(map[string]string{"vmid": "not a VMID"})
	}
	return layout.FirewallPath(vmid), nil
}

// read returns the rules of a scope, and the digest of their file.
func (s scope) read(c *method.Call) (*firewall.Document, string, error) {
	name, err := s.file(c, "SDN.Audit", "SDN.Allocate")
	if err != nil {
		return nil, "", err
	}
	text, err := readFile(s.Tree.Path(name))
	return firewall.Parse(s.kind, name, text), layout.Digest(text), err
}

// edit changes the rules of a scope, and refuses what makes something wrong that was not
// wrong before.
func (s scope) edit(ctx context.Context, c *method.Call, change func(*firewall.Document) (string, error)) error {
	name, err := s.file(c, "SDN.Allocate")
	if err != nil {
		return err
	}
	if s.kind == firewall.VNet {
		if err := s.Tree.MkdirAll(filepath.Dir(name)); err != nil {
			return err
		}
	}
	// A value is one word of a line, and no line of its own.
	for name, value := range c.Values {
		if name != "comment" && name != "delete" && strings.ContainsFunc(value, func(r rune) bool { return r == '#' || unicode.IsSpace(r) }) {
			return method.BadParameter(map[string]string{name: "must not contain spaces or '#'"})
		}
	}
	return s.Tree.Edit(ctx, name, func(text string) (string, error) {
		if want := c.Values["digest"]; want != "" && want != layout.Digest(text) {
			return "", errors.New("detected modified configuration - file changed by other user? Try again")
		}
		before := firewall.Parse(s.kind, name, text)
		text, err := change(before)
		if err != nil {
			return "", err
		}
		known := map[string]bool{}
		for _, p := range before.Problems {
			known[p.Key+p.Message] = true
		}
		for _, p := range firewall.Parse(s.kind, name, text).Problems {
			if !known[p.Key+p.Message] {
				return "", errors.New(strings.TrimPrefix(p.Key+": "+p.Message, ": "))
			}
		}
		return text, nil
	})
}
