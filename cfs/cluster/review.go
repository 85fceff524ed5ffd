package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/text"
	"etcpve/cfs/join"
)

// maxReview bounds what is read as a definition: 512 nodes take less.
const maxReview = 512 << 10

// A Review judges one save of the definition by what it would do to the cluster.
// That it can be read is the format's affair.
type Review struct {
	cluster *Cluster
	content []byte
}

// Review returns the judge of a save of the definition.
func (c *Cluster) Review() *Review { return &Review{cluster: c} }

// Write takes the next part of the file.
func (r *Review) Write(part []byte) []text.Error {
	if len(r.content) <= maxReview {
		r.content = append(r.content, part...)
	}
	return nil
}

// End returns the reasons for which the save is refused, or what is doubtful.
func (r *Review) End() (refused, warnings []text.Error) {
	old := r.cluster.Definition()
	if len(old.Nodes) == 0 {
		return nil, []text.Error{{File: corosync.File, Message: ErrAlone.Error() + ": corosync.conf has no effect; use 'pvecm create'"}}
	}
	if len(r.content) > maxReview {
		return []text.Error{{File: corosync.File, Message: fmt.Sprintf("longer than %d bytes", maxReview)}}, nil
	}
	root, err := corosync.Parse(string(r.content))
	if err != nil {
		return []text.Error{placed(root, err)}, nil
	}
	d, err := corosync.Define(root)
	if err != nil {
		return []text.Error{placed(root, err)}, nil
	}
	refused, warnings = corosync.Verify(root, resolver(d.IPVersion))
	if r.isPutBack(d, old) {
		return nil, warnings
	}
	warnings = append(warnings, corosync.Ineffective(root)...)
	alive := r.cluster.Alive()
	confirmed := r.cluster.withKeysOf(old, d, alive)
	if err := cmp.Or(follows(confirmed, d, r.cluster.config.Node, alive, r.cluster.lost()), checkNumericAddresses(old, d), checkLoopback(old, d), r.cluster.checkMaxVoters(old, d)); err != nil {
		return append(refused, placed(root, err)), warnings
	}
	absent := r.cluster.absentLinks(old, d, alive)
	if err := keepsVoters(old, d, r.cluster.order.Status().Voters, alive, stranded(d, absent)); err != nil {
		return append(refused, placed(root, err)), warnings
	}
	for _, n := range d.Nodes {
		for _, w := range absenceWarnings(d, n, absent[n.Name]) {
			if w := placed(root, w); !isUnresolved(warnings, w.Key) {
				warnings = append(warnings, w)
			}
		}
		if before, _ := old.Node(n.Name); before.Key != "" && n.Key == "" {
			warnings = append(warnings, placed(root, objection("node "+n.Name, "key_sha256 was removed, so a machine that had this name before can pass for the node: put back %s", before.Key)))
		}
	}
	return refused, warnings
}

// isUnresolved reports whether a warning says already that the host name at a key does not resolve.
func isUnresolved(warnings []text.Error, key string) bool {
	return slices.ContainsFunc(warnings, func(w text.Error) bool { return w.Key == key && strings.HasPrefix(w.Message, "unable to resolve") })
}

// withKeysOf returns the old definition with the keys that a new one adds, as far as the nodes confirm them.
func (c *Cluster) withKeysOf(old, d corosync.Definition, alive []string) corosync.Definition {
	ctx, cancel := context.WithTimeout(context.Background(), addressesWithin) // a save has no context
	defer cancel()
	old.Nodes = slices.Clone(old.Nodes)
	for i, o := range old.Nodes {
		if n, _ := d.Node(o.Name); o.Key == "" && n.Key != "" && slices.Contains(alive, o.Name) {
			key, _ := c.askNode(ctx, o, kindKey, nil) // without an answer the key stays refused
			old.Nodes[i].Key = string(key)
		}
	}
	return old
}

// ownKey returns what key_sha256 has to be for this node.
func (c *Cluster) ownKey() ([]byte, error) {
	cert, err := c.config.Home.Certificate()
	if err != nil {
		return nil, err
	}
	return []byte(join.KeyOf(cert.RawSubjectPublicKeyInfo)), nil
}

// isPutBack reports whether the definition that is in force is saved into a tree that has lost it.
func (r *Review) isPutBack(d, old corosync.Definition) bool {
	_, exists := r.cluster.config.Tree.Lookup(corosync.File)
	return !exists && reflect.DeepEqual(d, old)
}

// placed gives an error the line at which its key stands, if it has none yet.
func placed(root *corosync.Section, err error) text.Error {
	e, ok := errors.AsType[*text.Error](err)
	if !ok {
		return text.Error{File: corosync.File, Message: err.Error()}
	}
	if root != nil && e.Line == 0 {
		e.Line = root.LineOf(e.Key)
	}
	return *e
}

// objection is why a definition is refused, at a key as text.Error names it.
func objection(key, format string, args ...any) error {
	return &text.Error{File: corosync.File, Key: key, Message: fmt.Sprintf(format, args...)}
}

// follows says why a definition cannot take the place of the old one on this
// node while these nodes answer and others are lost.
func follows(old, d corosync.Definition, node string, alive, lost []string) error {
	if d.Version <= old.Version {
		return objection("totem: config_version", "%d must be raised above %d", d.Version, old.Version)
	}
	if d.Cluster != old.Cluster {
		return objection("totem: cluster_name", "%s cannot be changed to %s", old.Cluster, d.Cluster)
	}
	if _, stays := d.Node(node); !stays {
		return objection("nodelist", "node %s cannot remove itself: save this change on another node", node)
	}
	for _, n := range d.Nodes {
		for _, o := range old.Nodes {
			switch {
			case o.Name == n.Name && o.ID != n.ID:
				return objection("node "+n.Name+": nodeid", "%d cannot be changed to %d", o.ID, n.ID)
			case o.Name != n.Name && o.ID == n.ID:
				return objection("node "+n.Name+": nodeid", "%d was assigned to node %s", n.ID, o.Name)
			case o.Name == n.Name && n.Key != "" && n.Key != o.Key && slices.Contains(alive, n.Name):
				return objection("node "+n.Name+": key_sha256", "cannot be changed: the other nodes would refuse this node")
			}
		}
	}
	if err := quorate(old, d, alive, lost); err != nil {
		return objection("nodelist", "%v", err)
	}
	return nil
}

// checkMaxVoters refuses a number with which some member could not read the definition.
func (c *Cluster) checkMaxVoters(old, d corosync.Definition) error {
	if d.MaxVoters <= olderMostVoters || d.MaxVoters == old.MaxVoters {
		return nil
	}
	if older := c.olderNodes(old); older != nil {
		return objection("quorum: max_voters", "must be 1 to %d until these nodes are upgraded and online: %s", olderMostVoters, strings.Join(older, ", "))
	}
	return nil
}

// quorate refuses a definition of whose nodes too few answer. Votes move, so a cluster may have quorum
// with a minority of its nodes. Then only a definition that makes this minority smaller is refused.
func quorate(old, d corosync.Definition, alive, lost []string) error {
	wereOnline, wereOffline := countVotes(old, alive, lost)
	online, offline := countVotes(d, alive, lost)
	isMinority, isWorse := online <= offline, online == 0 || online-offline < wereOnline-wereOffline
	if isMinority && isWorse {
		return fmt.Errorf("only %d of %d votes would be online: no quorum", online, online+offline)
	}
	return nil
}

// countVotes leaves out the nodes that are lost.
func countVotes(d corosync.Definition, alive, lost []string) (online, offline int64) {
	for _, n := range d.Nodes {
		switch {
		case slices.Contains(lost, n.Name):
		case slices.Contains(alive, n.Name):
			online += int64(d.Counted(n))
		default:
			offline += int64(d.Counted(n))
		}
	}
	return online, offline
}

// lost returns the nodes that a survivor has gone on without: they are in the
// definition and count again when they have come back.
func (c *Cluster) lost() (names []string) {
	s, d, alive := c.order.Status(), c.Definition(), c.Alive()
	if len(s.Voters) >= c.wanted(d) {
		return nil
	}
	for _, n := range d.Nodes {
		if !slices.Contains(s.Voters, uint64(n.ID)) && !slices.Contains(alive, n.Name) {
			names = append(names, n.Name)
		}
	}
	return names
}
