package cluster

import (
	"cmp"
	"maps"
	"slices"

	"etcpve/agents/plan"
	"etcpve/cfs/format/corosync"
)

// An outlook says what becomes of the quorum.
type outlook int

const (
	kept outlook = iota
	uncertain
	lost
)

// defaultVoters is quorum.max_voters if corosync.conf does not set it.
const defaultVoters = 5

func (f *failure) addQuorum(online map[string]bool) error {
	text, err := f.tree.Text(corosync.File)
	if err != nil {
		return err
	}
	var d corosync.Definition
	if text != "" {
		root, err := corosync.Parse(text)
		if err == nil {
			d, err = corosync.Define(root)
		}
		if err != nil {
			return err
		}
	}
	at, without := plan.Source{Agent: "quorum"}, "without "+offlineNodes(online)
	switch f.quorum = quorumWith(d, online); f.quorum {
	case lost:
		f.Errors = append(f.Errors, plan.Note{Source: at, Text: without + " the cluster has no quorum: /etc/pve is read-only, and no guest can be started or recovered"})
	case uncertain:
		f.Unknown = append(f.Unknown, plan.Note{Source: at, Text: without + " the quorum depends on which nodes are voters; see 'pvecm status'. The steps assume that it is kept"})
	}
	return nil
}

// quorumWith says whether the nodes that are online have quorum. An odd number of the members vote,
// and the files do not say which. A quorum device counts as online.
func quorumWith(d corosync.Definition, online map[string]bool) outlook {
	decider, decides := d.Decider()
	switch {
	case !slices.Contains(slices.Collect(maps.Values(online)), true), decides && !decider.Witness && !online[decider.Name]:
		return lost
	case decides || len(d.Nodes) == 0:
		return kept
	}
	candidates, offline := 0, 0
	for _, n := range d.Nodes {
		if n.Votes == 0 {
			continue
		}
		if candidates++; !n.Witness && !online[n.Name] {
			offline++
		}
	}
	voters := min(candidates, cmp.Or(d.MaxVoters, defaultVoters))
	if voters > 2 && voters%2 == 0 {
		voters--
	}
	switch {
	case 2*(voters-offline) > voters:
		return kept
	case 2*(candidates-offline) <= voters:
		return lost
	}
	return uncertain
}
