package cluster

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"etcpve/cfs/command"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/join"
)

// How often a node looks after its certificates, and more often while it has no quorum,
// of which they may be the reason.
const (
	certificatesEvery = time.Minute
	certificatesSoon  = 5 * time.Second
)

// keepCertificates renews in good time what the cluster has issued to this node, and the
// authority, until ctx ends. What somebody else has made is left alone.
func (c *Cluster) keepCertificates(ctx context.Context) {
	said, soon := "", certificatesSoon
	for {
		wait := certificatesEvery
		if c.order.Status().Quorate {
			soon = certificatesSoon
		} else { // the nodes of an overloaded cluster all ask, and must do so less and less often
			wait, soon = soon, min(soon+certificatesSoon/2, certificatesEvery/2)
		}
		_, own := c.renewOwn(ctx, false)
		err := errors.Join(own, c.renewShown(ctx), c.renewAuthority(ctx))
		if err != nil && err.Error() != said && ctx.Err() == nil {
			c.log.Error("cannot renew the certificates", "node", c.config.Node, "err", err)
		}
		said = fmt.Sprint(err)
		if sleep(ctx, wait) != nil {
			return
		}
	}
}

// renewOwn gives this node a new certificate to prove itself to others, if the one that it
// has ends soon or is of an authority that is no more. It says what was done. The
// authority's key is in the tree, so this needs no quorum; without that key, or when others
// do not answer to what this node shows, a member is asked.
func (c *Cluster) renewOwn(ctx context.Context, force bool) (done string, err error) {
	_, defined := c.Definition().Node(c.config.Node)
	old, err := c.config.Home.Certificate()
	if errors.Is(err, os.ErrNotExist) || !defined {
		return "", nil // in no cluster
	}
	if err != nil {
		return "", err
	}
	now := c.config.Now()
	due := force || join.IsDue(old, now)
	if doubt := c.doubt(c.config.Node); due && doubt != "" {
		return "", fmt.Errorf("certificate of this node: %s: %s", ends(old, now), doubt)
	}
	authority, err := c.authority()
	if err == nil && (due || !authority.Signed(old)) {
		return c.reissue(authority, old, now)
	}
	if err == nil {
		err = c.trust(authority)
	}
	quorate, young := c.order.Status().Quorate, now.UnixNano()-c.began < int64(certificatesSoon)
	if !due && (quorate || young) || quorate && err == nil {
		return "", nil
	}
	asked := c.askRenewal(ctx)
	if due && err != nil && asked != nil {
		return "", fmt.Errorf("certificate of this node: %s: %w", ends(old, now), errors.Join(err, asked))
	}
	return "", nil
}

// reissue has the authority of this node's own tree sign another certificate.
func (c *Cluster) reissue(authority *join.Authority, old *x509.Certificate, now time.Time) (string, error) {
	cert, err := authority.Renew(old, c.config.Node, nil, now)
	if err != nil {
		return "", err
	}
	root, _, err := authority.PEM()
	if err == nil {
		err = c.config.Home.Renew(cert, root)
	}
	if err != nil {
		return "", err
	}
	done := "renewed the certificate that this node uses to authenticate to the other nodes; the previous one " + ends(old, now)
	c.log.Warn("certificate of this node renewed", "node", c.config.Node, "before", ends(old, now))
	return done, nil
}

// trust keeps a renewed certificate of the authority for the next start.
func (c *Cluster) trust(authority *join.Authority) error {
	root, _, err := authority.PEM()
	if err != nil {
		return err
	}
	return c.config.Home.Trust(root)
}

// ends says when a certificate does, or did.
func ends(cert *x509.Certificate, now time.Time) string {
	switch {
	case now.Before(cert.NotBefore):
		return "is not valid before " + cert.NotBefore.UTC().Format(time.DateTime) + " UTC"
	case now.After(cert.NotAfter):
		return "expired on " + cert.NotAfter.UTC().Format(time.DateTime) + " UTC"
	}
	return "expires on " + cert.NotAfter.UTC().Format(time.DateTime) + " UTC"
}

// renewShown renews the certificate that this node shows to users, for the same key: who
// has read that goes on.
func (c *Cluster) renewShown(ctx context.Context) error {
	name := "nodes/" + c.config.Node + "/pve-ssl.pem"
	e, ok := c.config.Tree.Lookup(name)
	if !ok || !c.order.Status().Quorate || c.config.Witness {
		return nil // 'pvecm updatecerts' makes it
	}
	old, err := join.ParseCertificate(e.Data)
	now := c.config.Now()
	if err != nil {
		return nil // one that cannot be read is somebody's own
	}
	authority, err := c.authority()
	if isReplaced := err == nil && !authority.Signed(old); !isReplaced && !join.IsDue(old, now) {
		return nil
	}
	if err != nil || !authority.Made(old) {
		return err
	}
	if doubt := c.doubt(c.config.Node); doubt != "" {
		return fmt.Errorf("%s: %s: %s", name, ends(old, now), doubt)
	}
	cert, err := authority.Renew(old, c.config.Node, join.Addresses(), now)
	if err == nil {
		err = c.put(ctx, &command.Command{Path: name, Data: cert, Expect: e.Version})
	}
	if err == nil {
		c.log.Info("certificate renewed", "path", name, "before", ends(old, now))
	}
	return err
}

// renewAuthority renews the certificate of the authority. The leader does it.
func (c *Cluster) renewAuthority(ctx context.Context) error {
	e, ok := c.config.Tree.Lookup(authorityFile)
	if s := c.order.Status(); !ok || !s.Quorate || s.Leader != s.ID {
		return nil
	}
	authority, err := c.authority()
	if err != nil {
		return nil // said by those who need it
	}
	renewed, err := authority.Renewed(c.config.Now())
	if err != nil || renewed == authority {
		return err
	}
	if doubt := c.doubt(c.config.Node); doubt != "" {
		return fmt.Errorf("%s: %s", authorityFile, doubt)
	}
	cert, _, err := renewed.PEM()
	if err == nil && !bytes.Equal(cert, e.Data) {
		err = c.put(ctx, &command.Command{Path: authorityFile, Data: cert, Expect: e.Version})
		c.log.Info("certificate renewed", "path", authorityFile, "err", err)
	}
	return err
}

// Vouch implements join.Cluster.
func (e enrolment) Vouch(node string, old *x509.Certificate) ([]byte, error) {
	d, text, err := e.config.Home.Definition()
	if err != nil {
		return nil, err
	}
	identity, err := e.config.Home.Identity()
	if err != nil {
		return nil, err
	}
	if !identity.Signed(old) {
		return nil, fmt.Errorf("cannot renew the certificate of node %s: it was not issued by this cluster", node)
	}
	if n, member := d.Node(node); !member || !isMachineOf(n, old) {
		return text, join.ErrNoMember
	}
	return text, nil
}

// askRenewal asks the members for what this node cannot make itself, and learns whether it
// is a member still.
func (c *Cluster) askRenewal(ctx context.Context) error {
	err := Readmit(ctx, c.config.Home, c.config.Node, c.config.Port)
	gone := errors.Is(err, join.ErrNoMember)
	if renamed, ok := errors.AsType[*otherNameError](err); ok || gone || err == nil {
		c.renamed.Store(renamed)
	}
	if gone && !c.removed.Swap(true) {
		c.log.Error("this node is no longer a member of its cluster", "node", c.config.Node, "reason", c.estranged())
	}
	if err == nil {
		c.removed.Store(false)
		c.Reread()
	}
	return err
}

// Bounds of recheckMembership: for the members' answer, and for a removed node to lose its quorum.
const (
	recheckWithin = 2 * time.Second
	cutOffWithin  = 20 * time.Second
)

// recheckMembership makes the next Report current for a node that may just have been removed: it may
// not have heard of that, and counts as quorate until it misses the leader. So does one whose peers have just failed.
func (c *Cluster) recheckMembership(ctx context.Context) error {
	if c.config.Local {
		return nil
	}
	end := time.Now().Add(cutOffWithin)
	c.awaitSilentVoters(ctx, end, func() bool { return c.order.Status().Quorate })
	if !c.order.Status().Quorate && c.estranged() == "" {
		asking, cancel := context.WithTimeout(ctx, recheckWithin)
		defer cancel()
		_ = c.askRenewal(asking) // without an answer the node counts as a member
	}
	c.awaitSilentVoters(ctx, end, func() bool { return isMajority(c.Definition(), c.Alive(), c.order.Status().Voters) })
	for c.isRemoved() && c.order.Status().Quorate && time.Now().Before(end) {
		if err := sleep(ctx, queuePoll); err != nil {
			return err
		}
	}
	return nil
}

// awaitSilentVoters waits while this member seems to have a majority of the voters, but none answers.
func (c *Cluster) awaitSilentVoters(ctx context.Context, end time.Time, seemsFine func() bool) {
	for len(c.Definition().Nodes) > 1 && c.estranged() == "" && seemsFine() && time.Now().Before(end) {
		if c.majorityAnswers(ctx) || sleep(ctx, queuePoll) != nil {
			return
		}
	}
}

// majorityAnswers asks the voters, where Alive says what gossip has noticed so far.
func (c *Cluster) majorityAnswers(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, recheckWithin/2)
	defer cancel()
	d, voters := c.Definition(), c.order.Status().Voters
	answered := make([]string, len(d.Nodes))
	var asking sync.WaitGroup
	for i, n := range d.Nodes {
		if slices.Contains(voters, uint64(n.ID)) {
			asking.Go(func() {
				if _, err := c.askNode(ctx, n, kindWhere, nil); err == nil {
					answered[i] = n.Name
				}
			})
		}
	}
	asking.Wait()
	return isMajority(d, answered, voters)
}

// apiCertificates returns those that this node's API may show, with their keys.
func (c *Cluster) apiCertificates() (list []tls.Certificate) {
	for _, name := range []string{"pveproxy-ssl", "pve-ssl"} {
		path := "nodes/" + c.config.Node + "/" + name
		cert, _ := c.config.Tree.Lookup(path + ".pem")
		key, _ := c.config.Tree.Lookup(path + ".key")
		if pair, err := tls.X509KeyPair(cert.Data, key.Data); err == nil {
			list = append(list, pair)
		}
	}
	return list
}

// expired names the certificate of this node if it is out of its time.
func (c *Cluster) expired() string {
	old, err := c.config.Home.Certificate()
	now := c.config.Now()
	if err != nil || !now.After(old.NotAfter) && !now.Before(old.NotBefore) {
		return ""
	}
	if _, member := c.Definition().Node(c.config.Node); !member {
		return ""
	}
	if doubt := c.doubt(c.config.Node); doubt != "" {
		return ends(old, now) + ", but " + doubt
	}
	return ends(old, now)
}

// remedy is what an operator can do with a node that has no part in its cluster.
const remedy = "run 'pvecm add' to join a cluster again, or 'pvecm expected 1' or 'pvecm create' to continue as a single node"

// isRemoved reports whether the cluster has taken this node out, as far as is known here.
func (c *Cluster) isRemoved() bool {
	_, member := c.Definition().Node(c.config.Node)
	kept, _, err := c.config.Home.Definition()
	_, was := kept.Node(c.config.Node)
	return c.removed.Load() || !member && err == nil && was
}

// estranged says why this node has a tree with a cluster's definition, and no part in
// that cluster; nothing if it has one, or is in none.
func (c *Cluster) estranged() string {
	e, defined := c.config.Tree.Lookup(corosync.File)
	_, _, err := c.config.Home.Definition()
	switch renamed := c.renamed.Load(); {
	case c.config.Local:
		return "it runs in local mode (pmxcfs -l)"
	case renamed != nil:
		return "it was renamed to " + renamed.name + ": change the host name, then restart pmxcfs and the agents"
	case c.isRemoved():
		return "it was removed ('pvecm delnode'): " + remedy
	case defined && len(e.Data) > 0 && errors.Is(err, os.ErrNotExist):
		return "its database belongs to a cluster member, but " + string(c.config.Home) + ", which holds its cluster identity, is missing: " + remedy
	}
	return ""
}
