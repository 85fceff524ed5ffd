package node

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"etcpve/agents/firewall"
	"etcpve/agents/firewall/facts"
	"etcpve/agents/kit/audit"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/cardfilter"
	"etcpve/cfs/format/clusterlog"
	fw "etcpve/cfs/format/firewall"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

// Report returns the status of the cluster's rule file, and of all others. A file is in force
// if nothing failed and none of its own lines is wrong.
func (a *Agent) Report(_ string, _ facts.Texts, o Observed, err error) (cluster reconcile.Report) {
	if o.Rules == nil {
		return cluster
	}
	wrong := map[string][]text.Error{}
	for _, p := range o.Problems {
		wrong[p.File] = append(wrong[p.File], p)
	}
	cluster.Path = clusterFile // withdrawn, unless the file is there
	var others []reconcile.Report
	for _, f := range o.Files {
		if f.Removed { // it has no status; the cluster log has a notice
			continue
		}
		r, failure := reportOf(f, o.Compiled, wrong[f.Path])
		if reason := whyUnfiltered(f, o.Input); reason != "" {
			r.Lines = append(r.Lines, reconcile.Line{Key: "warning", Value: "this file filters nothing: " + reason})
		}
		r.Lines = append(r.Lines, nicWarnings(f, o.Input)...)
		for _, n := range o.Unfiltered {
			if f.Path == layout.FirewallPath(n.VMID) {
				r.Lines = append(r.Lines, reconcile.Line{Key: "warning", Value: fmt.Sprintf("net%d is not filtered yet: its firewall=1 is pending", n.Number)})
			}
		}
		if f.Path == clusterFile { // the loop adds the failures of the run
			r.Lines = slices.Concat(r.Lines, nodeWarnings(o), shadowWarnings(o), tagWarnings(o))
			cluster = r
			continue
		}
		if failure = errors.Join(failure, err); failure != nil {
			r.Errors = append(r.Errors, strings.Split(failure.Error(), "\n")...)
		}
		others = append(others, r)
	}
	if cluster.Others = others; o.Waiting {
		cluster.Again = time.Second
	}
	return cluster
}

// nodeWarnings says that the node is open to everybody, or closed even to its neighbors.
func nodeWarnings(o Observed) []reconcile.Line {
	switch {
	case o.Stopped && o.Cluster != nil && o.Cluster.Enabled("enable", false):
		return []reconcile.Line{{Key: "warning", Value: "the firewall is stopped, and filters nothing; run pve-firewall start"}}
	case o.Rules.Enabled && o.Input.DropsInputByDefault() && !o.HasManagers():
		return []reconcile.Line{{Key: "warning", Value: "the node's local network is not known, as with a /32 address, so only your own rules open SSH and the API; " +
			"list the addresses that manage the node in [IPSET management]"}}
	}
	return nil
}

// tagWarnings says why guests get no tagged frames.
func tagWarnings(o Observed) []reconcile.Line {
	if !o.Rules.Enabled || !o.DropsTaggedFrames() {
		return nil
	}
	return []reconcile.Line{{Key: "warning", Value: "filtered cards and VNets drop all frames with a VLAN tag, because filtering them would cut off " +
		strings.Join(o.Node.VLANsWithOwnMAC, ", ") + "; give it the MAC address of its bridge"}}
}

// mostShadowed limits the rules that a status names.
const mostShadowed = 3

// shadowWarnings names the ACCEPT rules of other programs, such as a VPN's, that the node's firewall overrules.
func shadowWarnings(o Observed) []reconcile.Line {
	rules := o.kernel.Shadowed()
	if len(rules) == 0 || !o.Input.DropsInputByDefault() {
		return nil
	}
	named := "'" + strings.Join(rules[:min(len(rules), mostShadowed)], "', '") + "'"
	if len(rules) > mostShadowed {
		named += fmt.Sprintf(" and %d more", len(rules)-mostShadowed)
	}
	return []reconcile.Line{{Key: "warning", Value: "the node's firewall drops packets before they reach the rules " + named +
		"; accept them in host.fw too, or set 'append_input: 1' there"}}
}

// notice tells the cluster log what it has not heard yet.
func (a *Agent) notice(notices []string) {
	for _, n := range notices {
		if !slices.Contains(a.noticed, n) {
			a.Log.Warn(n)
			audit.Log(a.Tree, "pve-firewall", clusterlog.Warning, "root@pam", n)
		}
	}
	a.noticed = notices
}

const clusterFile = layout.ClusterFirewall

// inert are options that are read and have no effect, so that nobody relies on
// them.
var inert = []reconcile.Pending{
	{Key: "nftables", Reason: "has no effect; the firewall always uses iptables"},
	{Key: "log_nf_conntrack", Reason: "has no effect; connections are not logged, only packets"},
}

// reportOf says of a file what of it is not in force, and why.
func reportOf(f facts.File, d Compiled, wrong []text.Error) (r reconcile.Report, failure error) {
	r = reconcile.Report{Path: f.Path, Content: f.Content, PerNode: f.Path == clusterFile || strings.HasPrefix(f.Path, "sdn/")}
	for _, p := range append(f.Problems[:len(f.Problems):len(f.Problems)], wrong...) {
		r.Pending = append(r.Pending, reconcile.Pending{Key: fmt.Sprintf("line %d", p.Line), Reason: reasonOf(p)})
	}
	switch {
	case d.Stopped:
		r.Pending = append(r.Pending, reconcile.Pending{Key: "firewall", Reason: "stopped manually; to start it again, run pve-firewall start"})
	case d.fellBack && (f.Path == clusterFile || strings.HasSuffix(f.Path, "/host.fw")):
		r.Errors = append(r.Errors, fellBackMessage)
	case f.Kept:
		failure = fmt.Errorf("%s: contains errors; the previous version stays in force", f.Path)
	}
	for _, o := range inert {
		if value, ok := f.Document.Option(o.Key); ok && value != "0" {
			r.Pending = append(r.Pending, o)
		}
	}
	return r, failure
}

// whyUnfiltered returns why a file that asks for filtering has no effect, or "".
func whyUnfiltered(f facts.File, in firewall.Input) string {
	d := f.Document
	isEnabled := d.Enabled("enable", d.Scope == fw.Host)
	_, isExplicit := d.Option("enable")
	switch {
	case !isEnabled && (isExplicit || len(d.Rules) == 0):
		return ""
	case !isEnabled:
		return "it has rules, but lacks 'enable: 1' in [OPTIONS]"
	case in.Cluster == nil || !in.Cluster.Enabled("enable", false):
		return "the firewall of the cluster is off; set 'enable: 1' in " + clusterFile
	}
	for _, g := range in.Guests {
		if g.Rules == d && !slices.ContainsFunc(g.NICs, func(n firewall.NIC) bool { return n.Firewall || in.IsRestricted(g, n) }) {
			return "no network device of the guest has firewall=1"
		}
	}
	return ""
}

// nicWarnings names the NICs of a guest that its rules do not apply to, unless they say firewall=0.
func nicWarnings(f facts.File, in firewall.Input) (lines []reconcile.Line) {
	at := slices.IndexFunc(in.Guests, func(g firewall.Guest) bool { return g.Rules == f.Document })
	if at < 0 || !cardfilter.Of(in.Cluster, f.Document).InForce {
		return nil
	}
	g := in.Guests[at]
	for _, n := range g.NICs {
		var warning string
		switch {
		case n.IsExempt:
			continue
		case in.IsRestricted(g, n):
			warning = "has no bridge, so no rule applies to it, and the outgoing policy blocks all its traffic"
		case g.IsUserMode(n):
			warning = "has no bridge, so no rule applies to it, and it reaches whatever the node reaches"
		case !n.Firewall:
			warning = "is not filtered; give it firewall=1, or firewall=0 if that is intended"
		default:
			continue
		}
		lines = append(lines, reconcile.Line{Key: "warning", Value: n.Key() + " " + warning})
	}
	return lines
}

func reasonOf(p text.Error) string {
	if p.Key == "" {
		return p.Message
	}
	return p.Key + ": " + p.Message
}

// same reports whether two inputs give the same rule set. Documents that did
// not change are the same ones.
func same(a, b firewall.Input) bool {
	if a.Cluster != b.Cluster || a.Vanished != b.Vanished || a.Inherited != b.Inherited || a.Host != b.Host || len(a.Guests) != len(b.Guests) || len(a.VNets) != len(b.VNets) {
		return false
	}
	for i, g := range a.Guests {
		h := b.Guests[i]
		if g.Rules != h.Rules || g.Vanished != h.Vanished || g.VMID != h.VMID || g.Container != h.Container || !reflect.DeepEqual(g.NICs, h.NICs) {
			return false
		}
	}
	for i, v := range a.VNets {
		if v != b.VNets[i] {
			return false
		}
	}
	return reflect.DeepEqual(a.Node, b.Node)
}
