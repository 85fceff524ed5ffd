// Package pvecm implements the pvecm tool, which manages a cluster through the mounted files and the
// daemon's control socket. It opens the database only to copy it.
package pvecm

import (
	"context"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"etcpve/cfs/cli"
	"etcpve/cfs/cluster"
	"etcpve/cfs/control"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/schema"
)

// Main carries out a command line and returns the exit code.
func Main(args []string, in io.Reader, out, err io.Writer) int {
	return New().Run(context.Background(), args, in, out, err)
}

// New returns the table of commands.
func New() *cli.Tool {
	joininfo := cli.Command{Words: "joininfo", Summary: "Print the join information for a new node: an address of this cluster, its certificate fingerprint and a secret.", Run: joininfo,
		Options: asks(schema.Keys{"valid": about(schema.Matching(`\d+[smh]`).Else("1h"), "How long the join information stays valid, such as 30m or 1h.")})}
	also := joininfo
	also.Words, also.Hidden = "join-info", true
	commands := []cli.Command{
		{Words: "create", Summary: "Create a new cluster with this node as its first member.", Run: create,
			Args: []cli.Param{must("clustername", schema.Named("pve-node").Long(15), "The name of the cluster.")},
			Options: asks(corosync.Linked(schema.Keys{
				"nodeid":            about(id(1), "The cluster node ID of this node."),
				"votes":             about(id(1), "Number of quorum votes of this node. More than 1 only matters if it exceeds the votes of all other nodes together."),
				"token-coefficient": about(schema.Integer().Min(0).Else(125), "Stored in corosync.conf for compatibility; it does not affect failure detection."),
			}))},
		joininfo, also,
		{Words: "add", Summary: "Join this node to an existing cluster, with its guests and storages. The node's current database is moved aside, and the node receives the cluster's files.", Run: add,
			Args: []cli.Param{{Name: "hostname", Rule: about(schema.Text(), "Host name or IP address of an existing cluster member. Omit it with --join-info."), Optional: true}},
			Options: asks(corosync.Linked(schema.Keys{
				"fingerprint": about(schema.Matching(`([A-Fa-f0-9]{2}:){31}[A-Fa-f0-9]{2}`), "SHA-256 fingerprint of the member's certificate. Without it, the fingerprint is shown for you to confirm."),
				"force":       about(schema.Bool(), "Join even if this node is in a cluster, or is already in the cluster configuration."),
				"join-info":   about(schema.Text(), "A file with the output of 'pvecm joininfo', or - for standard input. No password is needed with it."),
				"mount":       about(schema.Text().Else(defaultMount), "Mount point of the cluster file system."),
				"nodeid":      about(id(1), "The cluster node ID of this node; by default, the next free one."),
				"use_ssh":     about(schema.Bool(), "Log in to the member as root with SSH to get the join information, instead of asking for root's password."),
				"votes":       about(id(0), "Number of quorum votes of this node. With 0, the node does not count towards quorum."),
			}))},
		{Words: "addnode", Summary: "Add a node to the cluster configuration, so that it can join later with 'pvecm add --force'.", Run: addnode,
			Args: []cli.Param{must("node", schema.Named("pve-node"), "The name of the node.")},
			Options: asks(corosync.Linked(schema.Keys{
				"apiversion":  about(schema.Integer(), "Version of the cluster join API that the new node uses."),
				"force":       about(schema.Bool(), "Replace an existing entry of the same name whose node is offline."),
				"new_node_ip": about(schema.Named("ip"), "IP address of the new node, used if link0 is not given."),
				"nodeid":      about(id(1), "The cluster node ID of the new node."),
				"votes":       about(id(0), "Number of quorum votes of the node."),
			}))},
	}
	return &cli.Tool{Name: "pvecm", Summary: "create, join and manage a cluster", Known: known, Commands: slices.Concat(commands, keeping(), upkeep(), []cli.Command{checkCommand()})}
}

// known lists the nodes of the cluster, for the completion of shells.
func known(_ context.Context, b cli.Blank) (all []cli.Candidate) {
	if b.Format != "pve-node" || b.Name != "node" {
		return nil
	}
	entries, _ := os.ReadDir(filepath.Join(defaultMount, "nodes")) // none, if it is not mounted
	for _, e := range entries {
		all = append(all, cli.Candidate{Word: e.Name()})
	}
	return all
}

// upkeep is the commands for a cluster that there is.
func upkeep() []cli.Command {
	return []cli.Command{
		{Words: "delnode", Summary: "Remove another node from the cluster. It can join again later under the same name.", Run: delnode,
			Args: []cli.Param{must("node", schema.Named("pve-node"), "The name of the node.")}, Options: asks(nil)},
		{Words: "rename", Summary: "Rename a node that is offline. This updates its guests and files, all references to it, and the cluster configuration. Run the command on another node; only a standalone node can rename itself.", Run: rename,
			Args:    []cli.Param{must("node", schema.Named("pve-node"), "The current name of the node."), must("name", schema.Named("pve-node"), "The new name of the node.")},
			Options: asks(schema.Keys{"mount": about(schema.Text().Else(defaultMount), "Mount point of the cluster file system.")})},
		{Words: "status", Summary: "Show the status of the cluster and its quorum.", Run: status, Options: asks(outputOptions())},
		{Words: "nodes", Summary: "List the cluster nodes that are online.", Run: nodes, Options: asks(outputOptions())},
		{Words: "expected", Summary: "Lower the number of expected votes, at most to the votes of the online nodes. Without quorum, this lets the remaining nodes continue after the majority is permanently lost, and asks for confirmation first.", Run: expected,
			Args:    []cli.Param{must("expected", schema.Integer().Min(1), "The new number of expected votes. A majority of them must be online.")},
			Options: asks(schema.Keys{"force": about(schema.Bool(), "Do not ask for confirmation.")})},
		{Words: "rejoin", Summary: "Recover from a split brain: discard this node's diverged history and adopt that of the majority. Files that only this node had are saved next to its database.", Run: rejoin,
			Options: asks(nil)},
		{Words: "keygen", Summary: "Generate a new cluster secret and write it to a file, which must not exist yet.", Run: keygen,
			Args: []cli.Param{must("filename", schema.Text(), "The file to write the secret to.")}},
		{Words: "qdevice setup", Summary: "Add a QDevice: an external pmxcfs witness that provides an extra vote, so that a two-node cluster survives the loss of one node.", Run: setupWitness,
			Args: []cli.Param{must("address", schema.Named("ip"), "IP address of the witness.")},
			Options: asks(schema.Keys{
				"fingerprint": about(schema.Matching(`([A-Fa-f0-9]{2}:){31}[A-Fa-f0-9]{2}`), "SHA-256 fingerprint of the witness's certificate. Without it, the fingerprint is shown for you to confirm."),
				"force":       about(schema.Bool(), "Add the witness even if the cluster has an odd number of nodes."),
				"network":     about(schema.Named("CIDR"), "The network, in CIDR notation, through which the witness reaches this node."),
			})},
		{Words: "qdevice remove", Summary: "Remove the QDevice (witness) from the cluster.", Run: removeWitness, Options: asks(nil)},
		{Words: "apiver", Summary: "Print the version of the cluster join API.", Run: apiver},
		{Words: "mtunnel", Summary: "Internal command for guest migration: keep a tunnel open, or perform one action at its remote end.", Run: mtunnel,
			Args: []cli.Param{{Name: "extra-args", Rest: true}},
			Options: schema.Keys{
				"get_migration_ip":  about(schema.Bool().Else(0), "Print this node's IP address in the migration network."),
				"migration_network": about(schema.Named("CIDR"), "The migration network, in CIDR notation."),
				"run-command":       about(schema.Bool(), "Run the command given in the remaining arguments."),
				"mount":             about(schema.Text().Else(defaultMount), "Mount point of the cluster file system."),
			}},
		{Words: "updatecerts", Summary: "Create this node's missing directories, keys and certificates, and renew certificates that expire within 30 days. pmxcfs also does this automatically, and running the command again changes nothing.", Run: updatecerts,
			Options: asks(schema.Keys{
				"addresses":           about(schema.Bool(), "Also renew the certificate, with the same key, if it lacks an IP address of this machine."),
				"force":               about(schema.Bool(), "Generate a new certificate even if the current one is still valid."),
				"silent":              about(schema.Bool(), "Print nothing on success."),
				"unmerge-known-hosts": about(schema.Bool().Else(0), "Accepted for compatibility; SSH host keys are stored per node and never merged."),
				"mount":               about(schema.Text().Else(defaultMount), "Mount point of the cluster file system."),
				"node":                about(schema.Named("pve-node"), "Name of this node; by default, the host name."),
			})},
	}
}

// defaultMount is where the tree is mounted.
const defaultMount = "/etc/pve"

// asks adds what commands need that ask the daemon.
func asks(keys schema.Keys) schema.Keys {
	if keys == nil {
		keys = schema.Keys{}
	}
	keys["socket"] = about(schema.Text().Else(control.Path), "Path of the control socket of the running pmxcfs.")
	return keys
}

// id is a number of the definition.
func id(least float64) *schema.Property { return schema.Integer().Min(least).Max(math.MaxUint32) }

func must(name string, rule *schema.Property, text string) cli.Param {
	return cli.Param{Name: name, Rule: about(rule.Must(), text)}
}

func about(p *schema.Property, text string) *schema.Property {
	p.Description = text
	return p
}

// or returns the value of an option, or another one if it was not given.
func or(c *cli.Call, name, other string) string {
	if c.Has(name) {
		return c.Value(name)
	}
	return other
}

// count returns a number that its rule has let pass; 0 if it was not given.
func count(c *cli.Call, name string) uint32 {
	n, _ := strconv.ParseUint(c.Value(name), 10, 32)
	return uint32(n)
}

// hostname is the default name of this node.
func hostname() (string, error) {
	name, err := os.Hostname()
	short, _, _ := strings.Cut(name, ".")
	return short, err
}

// report asks the daemon how the cluster looks; a lone node is in none.
func (d *daemon) report() (r cluster.Report, err error) {
	if err := d.ask("status", nil, &r); err != nil {
		return r, err
	}
	if len(r.Nodes) == 0 && r.Estranged == "" {
		return r, cluster.ErrAlone
	}
	return r, nil
}
