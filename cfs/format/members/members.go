// Package members parses .members, which lists the cluster's nodes and whether they are online.
package members

import (
	"encoding/json"
	"fmt"
)

// Members are the nodes of the cluster as one of them sees them.
type Members struct {
	Self     string          // the node that sees them
	Name     string          // of the cluster
	Cluster  bool            // false: a node of its own, which the rest does not describe
	Quorate  bool            // Self belongs to a majority
	Nodes    map[string]Node // by name, Self among them
	Protocol int             // of Self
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
		} `json:"nodelist"`
	}
	if err := json.Unmarshal(content, &file); err != nil {
		return Members{}, fmt.Errorf(".members: %w", err)
	}
	m := Members{Self: file.Self, Protocol: file.Protocol, Cluster: file.Cluster != nil, Nodes: map[string]Node{}}
	if m.Cluster {
		m.Name, m.Quorate = file.Cluster.Name, file.Cluster.Quorate != 0
	} else {
		m.Protocol = Protocol // a single node announces none: an upgrade restarts its pmxcfs before its agents
	}
	for name, n := range file.Nodes {
		m.Nodes[name] = Node{Online: n.Online != 0, IP: n.IP, Protocol: n.Protocol}
	}
	return m, nil
}
