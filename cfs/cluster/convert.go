package cluster

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"time"

	"etcpve/cfs/cluster/home"
	"etcpve/cfs/command"
	"etcpve/cfs/consensus"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/join"
	"etcpve/cfs/layout"
	"etcpve/cfs/tree"
)

// Convert makes a node that starts on the database of a Proxmox VE cluster a member of that cluster's
// Raft group. It returns the snapshot with which the node's log begins, and false for any other tree.
//
// The nodes need no contact for this, because each derives the same group from its own database. Proxmox VE
// numbers the changes of a cluster in one sequence, so that number serves as the log index. Raft then elects a
// node with the newest tree of a majority, and sends that tree to the nodes that had stopped earlier.
func Convert(h home.Home, t *tree.Tree, node string, now time.Time) (s command.Snapshot, isConverted bool, err error) {
	file, hasDefinition := t.Lookup(corosync.File)
	if _, hasRunHere := t.Lookup(layout.PowerDir); hasRunHere || !hasDefinition {
		return s, false, nil
	}
	d, err := define(file.Data)
	if err != nil {
		return s, false, fmt.Errorf("cannot take over the cluster of Proxmox VE: %w; correct or delete the file with 'pmxcfs -l'", err)
	}
	if _, isMember := d.Node(node); !isMember {
		return s, false, nil
	}
	if _, _, err := h.Definition(); errors.Is(err, os.ErrNotExist) { // otherwise an earlier start got this far
		if err := furnishConverted(h, t, node, file.Data, now); err != nil {
			return s, false, fmt.Errorf("cannot take over the cluster of Proxmox VE: %w", err)
		}
	}
	var voters []uint64
	for _, n := range d.Nodes {
		if n.Votes > 0 {
			voters = append(voters, uint64(n.ID))
		}
	}
	state := t.State()
	state.Index = state.Version + 1
	return consensus.FirstSnapshot(state.Index, voters, state.Marshal()), true, nil
}

// furnishConverted gives a node its certificate and the group's secret. Nodes whose corosync.conf differs
// would disagree about the majority, so they get different secrets.
func furnishConverted(h home.Home, t *tree.Tree, node string, definition []byte, now time.Time) error {
	cert, _ := t.Lookup(authorityFile)
	caKey, _ := t.Lookup(authorityKey)
	authority, err := join.LoadAuthority(cert.Data, caKey.Data)
	if err != nil {
		return err
	}
	private, key, err := join.NewKey()
	if err != nil {
		return err
	}
	secret := hmac.New(sha256.New, bytes.TrimSpace(caKey.Data))
	secret.Write(definition)
	w := join.Welcome{Definition: definition, Authority: cert.Data, GossipKey: secret.Sum(nil)}
	if w.Certificate, err = authority.Issue(node, "", nil, private.Public(), now); err != nil {
		return err
	}
	return h.Found(w, key)
}

// completeSkeleton creates the directories that Proxmox VE's tree lacks. 'pvecm updatecerts' does that at each
// start, but fails on a converted node that gets its quorum only later.
func (c *Cluster) completeSkeleton(ctx context.Context) {
	isMissing := func(dir string) bool { _, exists := c.config.Tree.Lookup(dir); return !exists }
	if c.config.Witness || isMissing("nodes/"+c.config.Node) {
		return // it has just joined
	}
	for _, dir := range layout.Skeleton(c.config.Node) {
		for isMissing(dir) {
			if c.order.Status().Quorate { // a failed proposal leaves it missing, and is repeated
				_, _ = c.order.Propose(ctx, &command.Command{Op: command.Mkdir, Path: dir, Node: c.config.Node, Writer: c.config.ID, Time: c.config.Now().Unix()})
			}
			if isMissing(dir) && sleep(ctx, reconcileEvery) != nil {
				return
			}
		}
	}
}
