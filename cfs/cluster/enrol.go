package cluster

import (
	"context"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"etcpve/cfs/cluster/home"
	"etcpve/cfs/command"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/join"
	"etcpve/cfs/tree"
)

// Files of the authority in the tree.
const (
	authorityFile = "pve-root-ca.pem"
	authorityKey  = "priv/pve-root-ca.key"
)

// maxNodes is how many nodes a definition may have.
const maxNodes = 512

// ErrAlone says that this node is in no cluster.
var ErrAlone = errors.New("corosync.conf does not exist - is this node part of a cluster?")

// enrolment lets the doorman take nodes in.
type enrolment struct{ *Cluster }

// Authority implements join.Cluster.
func (e enrolment) Authority() (*join.Authority, error) { return e.authority() }

// Secret implements join.Cluster.
func (e enrolment) Secret() ([]byte, error) { return e.config.Home.Secret() }

// FormerSecrets implements join.Cluster.
func (e enrolment) FormerSecrets() (secrets [][]byte) {
	partings, _ := e.partings() // recall logs the error
	for _, p := range partings {
		if len(p.Secret) > 0 {
			secrets = append(secrets, p.Secret)
		}
	}
	return secrets
}

// Enroll implements join.Cluster.
func (e enrolment) Enroll(ctx context.Context, r join.Request) (w join.Welcome, err error) {
	n := corosync.Node{Name: r.Node, ID: r.NodeID, Votes: 1, Addresses: links(r.Addresses), Witness: r.Witness}
	if !r.Witness {
		if n.Addresses, err = linksIn(e.Definition(), r.Addresses); err != nil {
			return w, err
		}
	}
	if len(r.PublicKey) > 0 { // none with addnode
		n.Key = join.KeyOf(r.PublicKey)
	}
	if r.Votes != nil {
		n.Votes = *r.Votes
	} else if old, known := e.Definition().Node(r.Node); known {
		n.Votes = old.Votes // as addnode was told
	}
	enter := func(ctx context.Context) (err error) {
		w.NodeID, w.Definition, err = e.enter(ctx, n, r.Force)
		return err
	}
	if n.Key == "" { // it is not on its way
		err = enter(ctx)
		return w, err
	}
	if err := checkReadsLog(r); err != nil {
		return w, err
	}
	if r.Offer != nil {
		j, err := e.prepareArrival(ctx, r)
		if err != nil {
			return w, err
		}
		enter = func(ctx context.Context) (err error) {
			w, err = e.enterWithGuests(ctx, n, j, r)
			return err
		}
	} else if err := e.checkGuests(r); err != nil {
		return w, err
	}
	if old, known := e.Definition().Node(n.Name); known && old.Key == n.Key { // it has had its turn
		err = enter(ctx)
	} else {
		err = e.inTurn(ctx, n.Name, func() error { return enter(context.WithoutCancel(ctx)) }) // a save has its own timeout
	}
	w.Index = e.config.Tree.Index()
	return w, err
}

// checkReadsLog refuses a new node that would stop at a batch in the log, perhaps after it has got a vote.
func checkReadsLog(r join.Request) error {
	if r.LogFormat < command.BatchFormat {
		return fmt.Errorf("node %s runs a version that cannot read this cluster's log (format %d); upgrade it before it joins", r.Node, command.BatchFormat)
	}
	return nil
}

// errUnchanged ends an edit of the definition without a save.
var errUnchanged = errors.New("the definition needs no change")

// enter adds a node to the definition. With force it may take the place of one of
// the same name that does not answer: a node that lost its disk, or one that
// addnode has prepared. A node that asks again with the same key has missed the answer.
func (c *Cluster) enter(ctx context.Context, n corosync.Node, force bool) (id uint32, definition []byte, err error) {
	definition, err = c.edit(ctx, func(root *corosync.Section, d corosync.Definition) error { return c.admit(root, d, &n, force) })
	return n.ID, definition, err
}

// admit is the edit of enter. It gives the node its id.
func (c *Cluster) admit(root *corosync.Section, d corosync.Definition, n *corosync.Node, force bool) error {
	old, known := d.Node(n.Name)
	switch {
	case known && n.Key != "" && n.Key == old.Key && maps.Equal(n.Addresses, old.Addresses):
		n.ID = old.ID
		return errUnchanged
	case known && force && slices.Contains(c.Alive(), n.Name):
		return fmt.Errorf("node %s is already a member and is online: run 'pvecm status' on it to see why it does not take part", n.Name)
	case known && force && n.ID != 0 && n.ID != old.ID:
		return fmt.Errorf("node %s: its nodeid %d cannot be changed to %d", n.Name, old.ID, n.ID)
	case known && force:
		n.ID = old.ID
		d.Nodes = slices.DeleteFunc(slices.Clone(d.Nodes), func(o corosync.Node) bool { return o.ID == old.ID })
	}
	if err := admissible(d, c.highest(), n); err != nil {
		return err
	}
	if err := checkLoopback(d, corosync.Definition{Nodes: []corosync.Node{*n}, Links: slices.Sorted(maps.Keys(n.Addresses))}); err != nil {
		return err
	}
	if n.Witness {
		root.SetWitness(*n)
	} else {
		root.Add(*n)
	}
	return c.verify(root, n.Name)
}

// verify refuses a definition with a new node that would not be one to save: a node that
// lacks a link would be cut off by a failure that the others survive.
func (c *Cluster) verify(root *corosync.Section, node string) (err error) {
	wrong, doubtful := corosync.Verify(root, resolver(root.Sections["totem"].Entries["ip_version"]))
	for _, w := range doubtful {
		c.log.Warn("corosync.conf has warnings", "path", corosync.File, "key", w.Key, "err", w.Message)
	}
	for _, w := range wrong {
		err = errors.Join(err, &w)
	}
	if err != nil {
		return fmt.Errorf("invalid cluster configuration after adding node %s (give its addresses with --link0 to --link7): %w", node, err)
	}
	return nil
}

// Prepare adds a node to the definition that has not asked yet.
func (c *Cluster) Prepare(ctx context.Context, r join.Request) (id uint32, err error) {
	if err := r.Check(); err != nil {
		return 0, err
	}
	w, err := enrolment{c}.Enroll(ctx, r)
	return w.NodeID, err
}

// highest returns the highest id in the group, which may still have a node that
// the definition has no more.
func (c *Cluster) highest() (id uint32) {
	s := c.order.Status()
	for _, member := range slices.Concat(s.Voters, s.Learners) {
		id = max(id, uint32(member))
	}
	return id
}

// admissible says whether a node may be added, giving it an id above the highest
// if it has none.
func admissible(d corosync.Definition, highest uint32, n *corosync.Node) error {
	for _, other := range d.Nodes {
		highest = max(highest, other.ID)
		switch {
		case other.Name == n.Name:
			return fmt.Errorf("node %s is a member already: if it was reinstalled or has not joined yet, run 'pvecm add --force' on it; otherwise remove it first with 'pvecm delnode %[1]s'", n.Name)
		case strings.EqualFold(other.Name, n.Name):
			return fmt.Errorf("there is a node %s already, and host names ignore case: choose another name", other.Name)
		case other.ID == n.ID:
			return fmt.Errorf("nodeid %d belongs to node %s", n.ID, other.Name)
		}
		for _, a := range n.Addresses {
			if slices.Contains(slices.Collect(maps.Values(other.Addresses)), a) {
				return fmt.Errorf("address %s belongs to node %s", a, other.Name)
			}
		}
	}
	if n.ID == 0 {
		n.ID = highest + 1
	}
	if len(d.Nodes) >= maxNodes {
		return fmt.Errorf("the cluster has %d nodes already", len(d.Nodes))
	}
	return nil
}

func links(addresses []netip.Addr) map[int]string {
	m := map[int]string{}
	for link, a := range addresses {
		m[link] = a.String()
	}
	return m
}

// linksIn assigns the addresses of a new node, in order, to the links of a cluster. Their numbers have
// a gap after a link was removed.
func linksIn(d corosync.Definition, addresses []netip.Addr) (map[int]string, error) {
	used := map[int]string{}
	for _, n := range d.Nodes {
		if !n.Witness {
			maps.Copy(used, n.Addresses)
		}
	}
	numbers := slices.Sorted(maps.Keys(used))
	if hasGap := len(numbers) > 0 && numbers[len(numbers)-1] >= len(numbers); !hasGap {
		return links(addresses), nil // verify names a link that is missing or too many
	}
	if len(addresses) != len(numbers) {
		return nil, fmt.Errorf("the cluster has the links %v: give exactly one address for each, with --link%d and so on", numbers, numbers[0])
	}
	for i, link := range numbers {
		used[link] = addresses[i].String()
	}
	return used, nil
}

// edit changes the definition in the tree; somebody else's change in between
// makes it begin again. It returns the new text.
func (c *Cluster) edit(ctx context.Context, change func(*corosync.Section, corosync.Definition) error) ([]byte, error) {
	for {
		e, ok := c.config.Tree.Lookup(corosync.File)
		if !ok {
			return nil, ErrAlone
		}
		root, err := corosync.Parse(string(e.Data))
		if err != nil {
			return nil, err
		}
		d, err := corosync.Define(root)
		if err != nil {
			return nil, err
		}
		if err := change(root, d); errors.Is(err, errUnchanged) {
			return e.Data, nil
		} else if err != nil {
			return nil, err
		}
		text := []byte(corosync.Format(root))
		err = c.put(ctx, &command.Command{Path: corosync.File, Data: text, Expect: e.Version})
		if !errors.Is(err, tree.ErrConflict) {
			return text, err
		}
	}
}

// put writes one file of the tree in the name of this node.
func (c *Cluster) put(ctx context.Context, w *command.Command) error {
	w.Op = command.Write
	if err := c.commit(ctx, w); err != nil {
		return fmt.Errorf("%s: %w", w.Path, err)
	}
	return nil
}

// authority loads the cluster's authority from the tree.
func (c *Cluster) authority() (*join.Authority, error) {
	cert, ok := c.config.Tree.Lookup(authorityFile)
	key, also := c.config.Tree.Lookup(authorityKey)
	if !ok || !also {
		return nil, fmt.Errorf("%s or %s is missing: run 'pvecm updatecerts'", authorityFile, authorityKey)
	}
	return join.LoadAuthority(cert.Data, key.Data)
}

// A Founding says how to form a cluster.
type Founding struct {
	Cluster   string       `json:"cluster"`
	Addresses []netip.Addr `json:"addresses"` // of this node, one for each link
	Votes     uint32       `json:"votes"`
	NodeID    uint32       `json:"nodeid"` // 0: the one it has
	// Totem are more entries for that section, Priorities those of the links.
	Totem      map[string]string `json:"totem"`
	Priorities map[int]int       `json:"priorities"`
}

// Create forms a cluster of this one node. A node whose tree is that of a cluster in which
// it has no part leaves that. It reports whether the node must start again, as a group of
// one: it gets another id, or has no quorum as it is.
func (c *Cluster) Create(ctx context.Context, f Founding) (anew bool, err error) {
	if f.NodeID == 0 {
		f.NodeID = c.config.ID
	}
	old, exists := c.config.Tree.Lookup(corosync.File)
	switch {
	case c.config.Local:
		return false, errors.New("this node " + c.estranged()[len("it "):] + ": start pmxcfs without -l first")
	case exists && c.estranged() == "":
		return false, errors.New("this node is in a cluster already")
	case len(f.Addresses) == 0:
		return false, errors.New("cannot create the cluster: this node's address is unknown; give it with --link0")
	case !slices.ContainsFunc(f.Addresses, isLocal):
		return false, fmt.Errorf("link0: this node does not have the address %s", f.Addresses[0])
	}
	private, key, err := join.NewKey()
	if err != nil {
		return false, err
	}
	public, err := x509.MarshalPKIXPublicKey(private.Public())
	if err != nil {
		return false, err
	}
	root := corosync.New(f.Cluster, corosync.Node{Name: c.config.Node, ID: f.NodeID, Votes: f.Votes, Addresses: links(f.Addresses), Key: join.KeyOf(public)})
	for key, value := range f.Totem {
		root.SetTotem(key, value)
	}
	for link, priority := range f.Priorities {
		root.SetPriority(link, priority)
	}
	w := &command.Command{Path: corosync.File, Exclusive: !exists}
	if exists {
		w.Expect = old.Version
		if d, err := define(old.Data); err == nil {
			root.SetTotem("config_version", strconv.FormatUint(max(d.Version, c.Definition().Version)+c.unappliedChanges(ctx)+1, 10))
		}
	}
	w.Data = []byte(corosync.Format(root))
	if err := c.found(f, w.Data, private.Public(), key); err != nil {
		return false, err
	}
	if !c.order.Status().Quorate {
		return true, nil // the definition comes into the tree then
	}
	if err := c.put(ctx, w); err != nil {
		return false, err
	}
	c.removed.Store(false)
	c.adopt() // who has created a cluster may ask at once who is in it
	return f.NodeID != c.config.ID, nil
}

// unappliedChanges bounds the number of changes in the log that the tree lacks. A group of one applies
// them, and each may be a newer corosync.conf, such as the one that has removed this node.
func (c *Cluster) unappliedChanges(ctx context.Context) uint64 {
	position, _ := c.order.Position(ctx) // it fails only while the daemon stops
	return position.Deed.Index - min(position.Deed.Index, c.order.Status().Applied)
}

// standAlone lets a node that has no part in the cluster of its tree go on as the only one of
// a cluster of that name. It takes effect when the node starts again as a group of one.
func (c *Cluster) standAlone(ctx context.Context) error {
	if c.order.Status().Quorate {
		return errors.New("this node has quorum: there is nothing to recover")
	}
	e, _ := c.config.Tree.Lookup(corosync.File)
	d, err := define(e.Data)
	if kept, _, e := c.config.Home.Definition(); e == nil {
		d, err = kept, nil
	}
	if err != nil {
		return err
	}
	f := Founding{Cluster: d.Cluster, Votes: 1}
	own, _ := d.Node(c.config.Node)
	for _, name := range d.Addresses(own) {
		if a, err := resolve(ctx, name, d.IPVersion); err == nil && isLocal(a) {
			f.Addresses = append(f.Addresses, a)
		}
	}
	if here := join.Addresses(); len(f.Addresses) == 0 && len(here) > 0 {
		f.Addresses = here[:1] // the database came to another machine
	}
	_, err = c.Create(ctx, f)
	return err
}

// found writes what this node needs as the first of a cluster.
func (c *Cluster) found(f Founding, definition []byte, public crypto.PublicKey, key []byte) error {
	authority, err := c.authority()
	if err != nil {
		return err
	}
	w := join.Welcome{NodeID: f.NodeID, Definition: definition}
	if w.GossipKey, err = home.NewSecret(); err != nil {
		return err
	}
	if w.Authority, _, err = authority.PEM(); err != nil {
		return err
	}
	if w.Certificate, err = authority.Issue(c.config.Node, "", f.Addresses, public, c.config.Now()); err != nil {
		return err
	}
	return c.config.Home.Found(w, key)
}
