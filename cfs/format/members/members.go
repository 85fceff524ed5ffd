// Package members parses .members, which lists the cluster's nodes and whether they are online.
package members

import (
	"encoding/json"
	"fmt"
	"slices"
)

// Members are the nodes of the cluster as one of them sees them.
type Members struct {
	Self     string          // the node that sees them
	Name     string          // of the cluster
	Cluster  bool            // false: a node of its own, which the rest does not describe
	Quorate  bool            // Self belongs to a majority
	Nodes    map[string]Node // by name, Self among them
	Protocol int             // of Self
	Voters   []string        // of which a majority is the quorum, the witness among them; nil if pmxcfs names none
	Witness  *Node           // nil without a quorum device
	DiskFull bool            // Self has no room for its database, and therefore no quorum
}

// A Node is a member.
type Node struct {
	Online   bool
	IP       string // empty if it is not known
	Protocol int    // 0 if it is offline, or announces none
}

// Parse reads the content of the file.
func Parse(content []byte) (Members, error) {
	var file struct {
		Self     string `json:"nodename"`
		Protocol int    `json:"protocol"`
		Cluster  *struct {
			Name    string `json:"name"`
			Quorate int    `json:"quorate"`
		} `json:"cluster"`
		Nodes map[string]struct {
			Online   int    `json:"online"`
			IP       string `json:"ip"`
			Protocol int    `json:"protocol"`
			Voter    int    `json:"voter"`
		} `json:"nodelist"`
		Witness *struct {
			Online int `json:"connected"`
			Voter  int `json:"voter"`
		} `json:"witness"`
		DiskFull int `json:"disk-full"`
	}
	if err := json.Unmarshal(content, &file); err != nil {
		return Members{}, fmt.Errorf(".members: %w", err)
	}
	m := Members{Self: file.Self, Protocol: file.Protocol, Cluster: file.Cluster != nil, Nodes: map[string]Node{}, DiskFull: file.DiskFull != 0}
	if file.Witness != nil {
		m.Witness = &Node{Online: file.Witness.Online != 0}
		if file.Witness.Voter != 0 {
			m.Voters = append(m.Voters, WitnessName)
		}
	}
	if m.Cluster {
		m.Name, m.Quorate = file.Cluster.Name, file.Cluster.Quorate != 0
	} else {
		m.Protocol = Protocol // a single node announces none: an upgrade restarts its pmxcfs before its agents
	}
	for name, n := range file.Nodes {
		m.Nodes[name] = Node{Online: n.Online != 0, IP: n.IP, Protocol: n.Protocol}
		if n.Voter != 0 {
			m.Voters = append(m.Voters, name)
		}
	}
	slices.Sort(m.Voters)
	return m, nil
}
