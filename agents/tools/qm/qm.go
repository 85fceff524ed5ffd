// Package qm implements the qm tool for VMs, with the output of Proxmox VE's. Commands that need the
// terminal, local files or the VM's process are here; the others are the methods of
// agents/qemu/methods.
package qm

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	guests "etcpve/agents/guest/methods"
	"etcpve/agents/kit/method"
	"etcpve/agents/qemu"
	"etcpve/agents/qemu/methods"
	"etcpve/agents/storage"
	"etcpve/agents/tools"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A Node is where the tool works.
type Node struct {
	Tree   pvefs.Tree // the cluster file system
	Node   string     // the local node
	RunDir string     // of the node's VMs

	TaskLogs string // where the logs of tasks are
	Storages storage.Catalog
	Volumes  qemu.Volumes
	Sys      string // the kernel's view of NICs; default /sys

	remote bool // Node is not the local node
}

// methods are all that the tools have a command for.
func (p Node) methods() []method.Method {
	d := guests.Domain{Tree: p.Tree, Node: p.Node, Storages: p.Storages, Logs: p.TaskLogs, Log: slog.New(slog.DiscardHandler)}
	return append(methods.Table(d, p.RunDir), methods.Commands(d, p.RunDir)...)
}

// New returns the tool for a place.
func New(p Node) *cli.Tool {
	return tools.Face{Name: "qm", Summary: "manage virtual machines", Node: p.Node, Methods: p.methods(), Where: p.home, Own: anywhere(p),
		Advise: tools.GuestAdvice(p.Tree, layout.QEMU),
		Aliases: map[string]string{
			"importdisk": "disk import", "move-disk": "disk move", "move_disk": "disk move", "rescan": "disk rescan",
			"resize": "disk resize", "unlink": "disk unlink", "agent": "guest cmd",
		},
		Ways: map[string]tools.Way{
			"list":              {Text: "List the VMs of this node.", Print: printList},
			"config":            {Print: tools.PrintConfig},
			"pending":           {Print: tools.PrintPending},
			"cloudinit pending": {Print: tools.PrintPending},
			"cloudinit dump":    {Print: printAnswer},
			"listsnapshot":      {Print: tools.PrintSnapshots},
			"set":               {Text: "Change the configuration of a VM. The options are the keys described in qm.conf(5).", Prompt: []string{"cipassword"}, Content: []string{"sshkeys"}, Before: askCloudInit},
			"create":            {Prompt: []string{"cipassword"}, Content: []string{"sshkeys"}, File: "archive", Before: askCloudInit},
			"guest cmd":         {Print: printResult},
			"guest exec-status": {Print: printAnswer},
			"guest passwd":      {Prompt: []string{"password"}, Before: askGuestPassword},
			"disk import":       {File: "source"},
		}}.Tool()
}

// NewRestore returns qmrestore for a place: another way to write qm create with an
// archive.
func NewRestore(p Node) *cli.Tool {
	return tools.Face{Name: "qmrestore", Summary: "restore virtual machines", Node: p.Node, Methods: p.methods(),
		Ways: map[string]tools.Way{"": {File: "archive"}}}.Tool()
}

// home names the node of the VM that a method is about.
func (p Node) home(m *method.Method, v schema.Values) (string, error) {
	if m.At != "" && !strings.Contains(m.At, "{vmid}") {
		return p.Node, nil
	}
	vmid := vmidOf(&cli.Call{Values: v})
	if node := p.view().RunsOn(vmid); node != "" && guests.ReachesStrays(m) {
		return node, nil
	}
	there, remote := p.of(vmid)
	if remote && m.OnNode {
		words, _, _ := strings.Cut(m.Tool, " <")
		return "", fmt.Errorf("VM %d is on node '%s': run %s there", vmid, there.Node, words)
	}
	_, err := there.load(vmid)
	return there.Node, err
}

// askCloudInit asks for a password that is to be set and was not given.
func askCloudInit(_ context.Context, c *cli.Call, v schema.Values) (err error) {
	if password, given := v["cipassword"]; given && password == "" {
		v["cipassword"], err = askPassword(c)
	}
	return err
}

// askGuestPassword asks for the password of a user in the guest.
func askGuestPassword(_ context.Context, c *cli.Call, v schema.Values) (err error) {
	if v["password"] == "" {
		if v["password"], err = askPassword(c); err != nil {
			return err
		}
	}
	return nil
}

// own are the commands that no method is behind.
func (p Node) own() []cli.Command {
	return slices.Concat(p.states(), p.images(), p.consoles())
}

func vmid() []cli.Param { return []cli.Param{{Name: "vmid", Rule: method.VMID().Must()}} }

// and adds arguments to the VMID.
func and(more ...cli.Param) []cli.Param { return append(vmid(), more...) }
