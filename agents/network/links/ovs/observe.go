// Package ovs reads the database of Open vSwitch, and computes and runs the ovs-vsctl commands that
// give a bridge or port its settings.
package ovs

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/agents/network/links/spec"
)

// DefaultSocket is where the database of Debian's package listens.
const DefaultSocket = "/run/openvswitch/db.sock"

// Package is the Debian package of Open vSwitch.
const Package = "openvswitch-switch"

// A Switch is an Open vSwitch, named by the socket of its database.
type Switch string

// A State is the content of the database.
type State struct {
	Unavailable string // why the switch cannot be used
	Missing     bool   // the reason is that it is not installed
	Userspace   bool   // the kernel lacks the datapath; set by the caller
	Ports       map[string]*Port
}

// A Port is a port, or a bridge with the port that has its name.
type Port struct {
	Name    string
	Kind    spec.Kind // spec.Existing for a link of the kernel
	Bridge  string    // empty for a bridge
	Members []string  // of a bond
	Error   string    // why the switch cannot use it
	Owner   string    // who applied it last
	Applied *spec.OVS // what they applied

	rows map[string]row // by table
}

// A row has the values of each column, sorted. Those of a map are under COLUMN:KEY.
type row map[string][]string

func (r row) value(column string) string { return strings.Join(r[column], ",") }

// The keys in external_ids that remember what was applied. Unlike the record of an owner they
// survive a reboot, as the database does.
const (
	ownerKey   = "external_ids:etcpve-owner"
	appliedKey = "external_ids:etcpve-applied"
)

// Run runs ovs-vsctl, which makes all its commands one transaction and waits until the switch has
// applied it.
func (s Switch) Run(ctx context.Context, args ...string) ([]byte, error) {
	return host.System{}.Run(ctx, host.Command{Argv: append([]string{"ovs-vsctl", "--db=unix:" + string(s), "--timeout=20"}, args...)})
}

// TimedOut reports whether an error of Run says that the switch did not answer.
func TimedOut(err error) bool {
	exit, is := errors.AsType[*host.ExitError](err)
	return is && (exit.Code == -1 || exit.Code == 142) // SIGALRM
}

// Observe reads the database.
func (s Switch) Observe(ctx context.Context) State {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", string(s))
	if err != nil {
		if _, err := exec.LookPath("ovs-vsctl"); err != nil {
			return State{Unavailable: "Open vSwitch is not installed", Missing: true}
		}
		return State{Unavailable: "Open vSwitch is not running: start the service " + Package}
	}
	_ = conn.Close()
	out, err := s.Run(ctx, "--format=json", "list", spec.BridgeTable, "--", "list", spec.PortTable, "--", "list", spec.InterfaceTable)
	var tables [3]map[string]row
	decoder := json.NewDecoder(bytes.NewReader(out))
	decoder.UseNumber()
	for n := 0; n < len(tables) && err == nil; n++ {
		tables[n], err = decodeTable(decoder)
	}
	if err != nil {
		return State{Unavailable: fmt.Sprintf("read the database of Open vSwitch: %v", err)}
	}
	state := State{Ports: map[string]*Port{}}
	for _, bridge := range tables[0] {
		for _, id := range bridge["ports"] {
			p := newPort(bridge, tables[1][id], tables[2])
			state.Ports[p.Name] = p
		}
	}
	return state
}

// decodeTable returns the rows of a table by their UUID.
func decodeTable(decoder *json.Decoder) (map[string]row, error) {
	var table struct {
		Headings []string
		Data     [][]any
	}
	if err := decoder.Decode(&table); err != nil {
		return nil, err
	}
	rows := map[string]row{}
	for _, cells := range table.Data {
		r := row{}
		for n, cell := range cells[:min(len(cells), len(table.Headings))] {
			r.decodeCell(table.Headings[n], cell)
		}
		rows[r.value("_uuid")] = r
	}
	return rows, nil
}

// decodeCell reads a value in the notation of RFC 7047.
func (r row) decodeCell(column string, cell any) {
	pair, isPair := cell.([]any)
	if !isPair || len(pair) != 2 {
		r[column] = append(r[column], fmt.Sprint(cell))
		return
	}
	items, isList := pair[1].([]any)
	if !isList { // a UUID
		r.decodeCell(column, pair[1])
		return
	}
	r[column] = nil
	for _, item := range items {
		if entry, is := item.([]any); is && pair[0] == "map" && len(entry) == 2 {
			r.decodeCell(fmt.Sprint(column, ":", entry[0]), entry[1])
		} else {
			r.decodeCell(column, item)
		}
	}
	slices.Sort(r[column])
}

func newPort(bridge, port row, interfaces map[string]row) *Port {
	p := &Port{Name: port.value("name"), Bridge: bridge.value("name"), Owner: port.value(ownerKey), rows: map[string]row{spec.PortTable: port}}
	if json.Unmarshal([]byte(port.value(appliedKey)), &p.Applied) != nil {
		p.Applied = nil
	}
	for _, id := range port["interfaces"] {
		i := interfaces[id]
		if failure := i.value("error"); failure != "" {
			p.Error = failure
		}
		if i.value("name") == p.Name {
			p.rows[spec.InterfaceTable] = i
		} else {
			p.Members = append(p.Members, i.value("name"))
		}
	}
	slices.Sort(p.Members)
	switch kind := p.rows[spec.InterfaceTable].value("type"); {
	case p.Name == p.Bridge:
		p.Kind, p.Bridge, p.rows[spec.BridgeTable] = spec.OVSBridge, "", bridge
	case len(p.Members) > 0:
		p.Kind = spec.OVSBond
	case kind == "internal":
		p.Kind = spec.OVSInternal
	case kind != "" && kind != "system":
		p.Kind = spec.OVSTunnel
	}
	return p
}
