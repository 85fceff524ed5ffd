// Package pct implements the pct tool for containers, with the output of Proxmox VE's. Commands that
// need the terminal or local files are here; the others are the methods of agents/lxc/methods.
package pct

import (
	"fmt"
	"log/slog"
	"strings"

	"etcpve/agents/guest/conf"
	guests "etcpve/agents/guest/methods"
	"etcpve/agents/guest/view"
	"etcpve/agents/kit/endpoint"
	"etcpve/agents/kit/method"
	"etcpve/agents/lxc/create"
	"etcpve/agents/lxc/methods"
	"etcpve/agents/lxc/node"
	"etcpve/agents/storage"
	"etcpve/agents/tools"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A Node is where the tool works.
type Node struct {
	Tree     pvefs.Tree // the cluster file system
	Node     string     // the local node
	RunDir   string     // of the node's containers
	Path     string     // where liblxc finds them
	Output   string     // where those are that single programs print
	Locks    string     // of guests
	TaskLogs string     // where the logs of tasks are
	Storages storage.Catalog
	Signer   endpoint.Signer // logs root in to other nodes
	Umask    int             // of the caller: for what is run in containers, and for copies
}

// node is what tasks know of this node.
func (p Node) node() node.Node {
	return node.Node{Files: conf.Files{Tree: p.Tree, Node: p.Node, Kind: layout.LXC, Locks: p.Locks}, RunDir: p.RunDir, Output: p.Output, Catalog: p.Storages}
}

// methods are all that the tool has a command for.
func (p Node) methods() []method.Method {
	d := guests.Domain{Tree: p.Tree, Node: p.Node, Storages: p.Storages, Logs: p.TaskLogs, Log: slog.New(slog.DiscardHandler)}
	maker := create.Maker{At: p.node()}
	return append(methods.Table(d, p.RunDir, p.Output), maker.Methods(p.TaskLogs)...)
}

// New returns the tool for a place.
func New(p Node) *cli.Tool {
	return tools.Face{Name: "pct", Summary: "manage containers", Node: p.Node, Methods: p.methods(), Where: p.home, Own: append(p.own(), p.volumes()...),
		Advise:  tools.GuestAdvice(p.Tree, layout.LXC),
		Aliases: map[string]string{"move_volume": "move-volume"},
		Ways: map[string]tools.Way{
			"restore":      {Of: "create", Text: "Restore a container from a backup. The options are the same as for create. Give - to read the backup from standard input; piped data is buffered in /var/tmp.", Set: schema.Values{"restore": "1"}, File: "ostemplate", Prompt: []string{"password"}, Content: []string{"sshkeys"}, Before: readCredentials},
			"create":       {File: "ostemplate", Prompt: []string{"password"}, Content: []string{"sshkeys"}, Before: readCredentials},
			"list":         {Text: "List the containers of this node.", Print: printList},
			"config":       {Print: printConfig},
			"pending":      {Print: tools.PrintPending},
			"listsnapshot": {Print: tools.PrintSnapshots},
			"set":          {Text: "Change the configuration of a container. The options are the keys described in pct.conf(5).", Content: []string{"sshkeys"}},
		}}.Tool()
}

// home names the node of the container that a method is about.
func (p Node) home(m *method.Method, v schema.Values) (string, error) {
	if m.At != "" && !strings.Contains(m.At, "{vmid}") {
		return p.Node, nil
	}
	nodes, err := p.Tree.ReadDir("nodes")
	if err != nil {
		return "", err
	}
	vmid, _ := layout.ParseVMID(strings.TrimLeft(v["vmid"], "+0"))
	if node := p.runsOn(vmid); node != "" && guests.ReachesStrays(m) {
		return node, nil
	}
	for _, node := range nodes {
		path := layout.Guest{VMID: vmid, Node: node.Name(), Kind: layout.LXC}.Path()
		if _, err := p.Tree.Stat(path); err == nil {
			return node.Name(), nil
		}
	}
	return p.Node, nil // whose method says that there is none
}

// runsOn returns the node that runs a container by its holder record, or "".
func (p Node) runsOn(vmid uint32) string {
	return view.Node{Tree: p.Tree, Kind: layout.LXC}.RunsOn(vmid)
}

// printConfig prints the settings in order, then the environment and the raw settings as the file has them.
func printConfig(c *cli.Call, answer any) error {
	settings := answer.(method.Record)
	raw, _ := settings["lxc"].([][]string)
	env, _ := settings["env"].(string)
	delete(settings, "lxc")
	delete(settings, "env")
	err := tools.PrintConfig(c, settings)
	for variable := range strings.FieldsFuncSeq(env, func(r rune) bool { return r == 0 }) {
		fmt.Fprintln(c.Out, "lxc.environment.runtime:", variable)
	}
	for _, pair := range raw {
		fmt.Fprintln(c.Out, strings.Join(pair, ": "))
	}
	return err
}

func printList(c *cli.Call, answer any) error {
	all := answer.([]method.Record)
	if len(all) == 0 {
		return nil
	}
	const form = "%-10v %-10v %-12v %-20v\n"
	fmt.Fprintf(c.Out, form, "VMID", "Status", "Lock", "Name")
	for _, ct := range all {
		lock := ct["lock"]
		if lock == nil {
			lock = ""
		}
		fmt.Fprintf(c.Out, form, ct["vmid"], ct["status"], lock, ct["name"])
	}
	return nil
}
