package cluster

import (
	"cmp"
	"context"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"etcpve/cfs/cluster/home"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/join"
	"etcpve/cfs/peer"
)

// Bounds of asking the members for a new certificate.
const (
	readmitWithin = 5 * time.Second
	readmitAsked  = 16 // addresses of members
	// readmitStagger is the head start of each member over the next. All nodes of an overloaded
	// cluster ask, because they have no quorum, and each request costs a TLS handshake.
	readmitStagger = 300 * time.Millisecond
)

// An applicant is a node with what it can prove.
type applicant struct {
	old    *x509.Certificate
	key    crypto.Signer
	secret []byte
}

func apply(h home.Home) (a applicant, err error) {
	identity, err := h.Identity()
	if err != nil {
		return a, err
	}
	if a.old, err = h.Certificate(); err != nil {
		return a, err
	}
	if a.secret, err = h.Secret(); err != nil {
		return a, err
	}
	ok := false
	if a.key, ok = identity.Certificate.PrivateKey.(crypto.Signer); !ok {
		err = errors.New("cannot renew this node's certificate: its private key is of a type that cannot sign")
	}
	return a, err
}

// An answer is that of one member.
type answer struct {
	renewed join.Renewed
	err     error
}

// Readmit asks the members that a node knew last for a new certificate in the name that it
// has now, and keeps what they say. The error wraps join.ErrNoMember if they have no node
// of that name, or not this one.
func Readmit(ctx context.Context, h home.Home, node string, port uint16) error {
	d, _, err := h.Definition()
	if err != nil {
		return err
	}
	a, err := apply(h)
	if err != nil {
		return err
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithTimeout(ctx, readmitWithin)
	defer cancel()
	answers, asked := make(chan answer, readmitAsked), 0
	shuffle(d.Nodes)
	var hosts []string
	for _, n := range d.Nodes {
		if !n.Witness && n.Name != node && n.Name != join.NodeOf(a.old) {
			hosts = append(hosts, d.Addresses(n)...)
		}
	}
	for _, host := range hosts[:min(len(hosts), readmitAsked)] {
		delay := time.Duration(asked) * readmitStagger
		asked++
		address := net.JoinHostPort(host, strconv.Itoa(int(cmp.Or(port, Port))))
		asking.Go(func() {
			w, err := join.AskRenewal(node, a.old, a.key, a.secret, func(body []byte) ([]byte, error) {
				if err := sleep(ctx, delay); err != nil {
					return nil, err
				}
				return peer.ContactAnybody(ctx, address, body)
			})
			answers <- answer{w, err} // there is room for all
		})
	}
	err = errors.New("cannot renew this node's certificate: there is no other cluster member to ask")
	for i := range asked {
		got := <-answers
		if got.err == nil {
			return keep(h, node, got.renewed)
		}
		if errors.Is(got.err, join.ErrNoMember) {
			return whyNoMember(got.renewed.Definition, a.old)
		}
		if i == 0 {
			err = got.err
		}
	}
	return err
}

// An otherNameError is the join.ErrNoMember of a machine that is a member under another name.
type otherNameError struct{ name string }

func (e *otherNameError) Error() string { return "this machine is the cluster's node " + e.name }
func (e *otherNameError) Unwrap() error { return join.ErrNoMember }

// whyNoMember tells a removed machine from one that the members' definition has under another name.
func whyNoMember(definition []byte, cert *x509.Certificate) error {
	d, _ := define(definition) // one that cannot be read has no nodes
	for _, n := range d.Nodes {
		if isMachineOf(n, cert) {
			return &otherNameError{n.Name}
		}
	}
	return join.ErrNoMember
}

// isMachineOf reports whether a node is the machine with a certificate. The key decides: the name
// may have become that of another machine, or have changed several times.
func isMachineOf(n corosync.Node, cert *x509.Certificate) bool {
	if name := join.NodeOf(cert); n.Key == "" {
		return name == n.Name || name == n.Formerly
	}
	return n.Key == join.KeyOf(cert.RawSubjectPublicKeyInfo)
}

// keep writes down what a member has answered.
func keep(h home.Home, node string, w join.Renewed) error {
	d, err := define(w.Definition)
	if err != nil {
		return fmt.Errorf("the cluster's configuration (corosync.conf) is not usable: %w", err)
	}
	if _, member := d.Node(node); !member {
		return join.ErrNoMember
	}
	if err := h.Renew(w.Certificate, w.Authority); err != nil {
		return err
	}
	if known, _, err := h.Definition(); err == nil && known.Version >= d.Version {
		if _, named := known.Node(node); named {
			return nil
		}
	}
	return h.Note(w.Definition)
}

// Recognize returns a node's place in the definition that it knew last. One whose name is
// not there, or whose certificate is in another name, may have been renamed: the other
// members say. One that they have removed keeps its former place under any name, so that it
// can start, and then join again or continue alone.
func Recognize(ctx context.Context, h home.Home, node string, port uint16) (corosync.Node, error) {
	d, _, err := h.Definition()
	if err != nil {
		return corosync.Node{}, err
	}
	own, ok := d.Node(node)
	cert, err := h.Certificate()
	if err != nil && ok {
		return own, nil // the daemon says so, and mounts what it has
	}
	if err != nil {
		return own, fmt.Errorf("node %s is not in the configuration of cluster %s, and cannot prove that it was a member: %v", node, d.Cluster, err)
	}
	if ok && join.NodeOf(cert) == node {
		return own, nil
	}
	before := join.NodeOf(cert)
	if err := Readmit(ctx, h, node, port); err != nil {
		former, wasMember := d.Node(before)
		way := "on another node"
		if other, ok := errors.AsType[*otherNameError](err); ok {
			before = other.name
		} else if errors.Is(err, join.ErrNoMember) && wasMember && !ok {
			return former, nil
		}
		if len(d.Nodes) == 1 {
			way = "while 'pmxcfs --node " + before + "' runs here"
		}
		return own, fmt.Errorf("node %s is not in the configuration of cluster %s, where this machine was node %s: to rename it to %s, run 'pvecm rename %s %s' %s and start this node again (%w)",
			node, d.Cluster, before, node, before, node, way, err)
	}
	if d, _, err = h.Definition(); err == nil {
		own, _ = d.Node(node)
	}
	return own, err
}
