package cluster

import (
	"fmt"
	"maps"
	"strings"

	"etcpve/cfs/command"
	"etcpve/cfs/join"
	"etcpve/cfs/membership"
)

// Each member announces by gossip the newest format of commands that it reads. One that announces
// nothing reads format 1. The last announcements are kept in the home, so that a member that is
// down does not stop transactions.

// noteFormats takes over what the members that answer have announced.
func (c *Cluster) noteFormats(gossip *membership.Gossip) {
	announced, definition := gossip.Announced(), c.Definition()
	c.mu.Lock()
	known := c.formats
	c.mu.Unlock()
	now := map[string]int{}
	for _, n := range definition.Nodes {
		if meta, answers := announced[n.Name]; len(meta) > 0 {
			now[n.Name] = int(meta[0])
		} else if answers {
			now[n.Name] = 1
		} else if known[n.Name] != 0 {
			now[n.Name] = known[n.Name]
		}
	}
	if maps.Equal(now, known) {
		return
	}
	c.mu.Lock()
	c.formats = now
	c.mu.Unlock()
	if err := c.config.Home.NoteFormats(now); err != nil {
		c.log.Warn("cannot save the log formats of the members", "err", err)
	}
}

// checkReadsLog refuses a new node that would stop at an entry of the log, perhaps after it has got a vote.
func (c *Cluster) checkReadsLog(r join.Request) error {
	if r.LogFormat >= command.BatchFormat || c.config.HasBatches == nil {
		return nil
	}
	has, err := c.config.HasBatches()
	if err == nil && has {
		err = fmt.Errorf("node %s runs a version that cannot read this cluster's log (format %d); upgrade it before it joins", r.Node, command.BatchFormat)
	}
	return err
}

// CheckBatches returns an error unless every member is known to read batches. A member that cannot
// read an entry of the log stops.
func (c *Cluster) CheckBatches() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var older, unknown, reasons []string
	for _, n := range c.definition.Nodes {
		switch format := c.formats[n.Name]; {
		case n.Name == c.config.Node, format >= command.BatchFormat:
		case format == 0:
			unknown = append(unknown, n.Name)
		default:
			older = append(older, n.Name)
		}
	}
	if older != nil {
		reasons = append(reasons, "upgrade "+strings.Join(older, ", "))
	}
	if unknown != nil {
		reasons = append(reasons, "the version of "+strings.Join(unknown, ", ")+" is not known until it has been online")
	}
	if reasons == nil {
		return nil
	}
	return fmt.Errorf("transactions need a newer release of etcpve (log format %d) on every node: %s", command.BatchFormat, strings.Join(reasons, "; "))
}
