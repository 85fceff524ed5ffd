package join

import (
	"bytes"
	"context"
	"crypto"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"regexp"
	"strings"
	"time"

	"etcpve/cfs/command"

	"etcpve/cfs/format/corosync"
)

// Version of what is said at first contact. A member that speaks another one
// refuses, naming both.
const Version = 1

// A Request is what a new node says at first contact.
type Request struct {
	Version   int          `json:"version"`
	Node      string       `json:"node"`
	Addresses []netip.Addr `json:"addresses"` // one for each link, in order
	Port      uint16       `json:"port"`      // on which it will listen for peers
	Domain    string       `json:"domain,omitempty"`
	NodeID    uint32       `json:"nodeid,omitempty"`  // 0: the next free one
	Votes     *uint32      `json:"votes,omitempty"`   // nil: one
	Witness   bool         `json:"witness,omitempty"` // it only votes
	Force     bool         `json:"force,omitempty"`   // it may be in the definition already
	PublicKey []byte       `json:"public_key"`        // PKIX, DER
	Token     string       `json:"token,omitempty"`
	Password  string       `json:"password,omitempty"`   // of root on the member
	LogFormat int          `json:"log_format,omitempty"` // the newest format of commands that it reads; 0 means 1
	// Running has the identities of the guests that run on it, by VMID; "" for one that has none.
	Running map[uint32]string `json:"running,omitempty"`
	// Offer has its files if it brings guests along; see package arrival.
	Offer []byte `json:"offer,omitempty"`
}

// A Welcome is what the new node gets: everything it needs to listen to the
// cluster. The tree itself comes through the log.
type Welcome struct {
	NodeID      uint32 `json:"nodeid"`
	Definition  []byte `json:"definition"`  // corosync.conf
	Authority   []byte `json:"authority"`   // pve-root-ca.pem
	Certificate []byte `json:"certificate"` // of the new node
	GossipKey   []byte `json:"gossip_key"`

	Index      uint64   `json:"index,omitempty"`       // of a log entry from which on the tree has the node and all that it has brought
	Guests     []uint32 `json:"guests,omitempty"`      // the VMIDs that have come along
	LeftBehind []string `json:"left_behind,omitempty"` // describes what has not
}

// A Cluster is what a doorman stands in front of.
type Cluster interface {
	// Authority returns the cluster's authority.
	Authority() (*Authority, error)
	// Secret returns what encrypts the cluster's gossip.
	Secret() ([]byte, error)
	// FormerSecrets returns those of the groups that this member has left to go on without quorum.
	FormerSecrets() [][]byte
	// Enroll adds the node to the cluster's definition, with its guests. Once a majority has
	// them, it returns a welcome without certificates and keys. It refuses a name, id or
	// address that is taken.
	Enroll(ctx context.Context, r Request) (Welcome, error)
	// Vouch refuses to give a node another certificate unless the old one, which may
	// have ended, was that of this member; with ErrNoMember if there is none. It returns
	// the definition.
	Vouch(node string, old *x509.Certificate) (definition []byte, err error)
}

// A Doorman answers first contacts on a member.
type Doorman struct {
	Cluster  Cluster
	Name     func() string                                    // of the cluster
	Password func(ctx context.Context, password string) error // of root; nil refuses passwords
	Now      func() time.Time
	Log      *slog.Logger
}

// nodeName is what a node may be called: one label of a host name.
var nodeName = regexp.MustCompile(`^[a-zA-Z0-9]([a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?$`)

// Admit answers a new node. Nothing is changed or told before the stranger has
// shown a token or root's password.
func (d *Doorman) Admit(ctx context.Context, address string, body []byte) ([]byte, error) {
	var in struct {
		Request
		Renewal   *Renewal `json:"renewal"`
		AskName   bool     `json:"ask_name"`
		AskGuests bool     `json:"ask_guests"`
	}
	if err := json.Unmarshal(body, &in); err != nil {
		return nil, fmt.Errorf("the joining node has sent an invalid request: %w", err)
	}
	if in.Renewal != nil {
		w, err := d.renew(*in.Renewal)
		if err != nil {
			return nil, err
		}
		return json.Marshal(w)
	}
	r := in.Request
	if err := d.prove(ctx, r); err != nil {
		return nil, err
	}
	if in.AskName {
		return []byte(d.Name()), nil
	}
	if in.AskGuests {
		return nil, nil
	}
	public, err := r.check()
	if err != nil {
		return nil, err
	}
	if r.Witness && r.Node != corosync.Witness || !r.Witness && r.Node == corosync.Witness {
		return nil, fmt.Errorf("join request: the name %s is reserved for the witness", corosync.Witness)
	}
	w, err := d.welcome(ctx, r, public)
	if err != nil {
		return nil, fmt.Errorf("node %s: join: %w", r.Node, err)
	}
	d.Log.Info("node joins", "node", r.Node, "nodeid", w.NodeID, "address", address)
	return json.Marshal(w)
}

// prove says whether the stranger has shown that it may join.
func (d *Doorman) prove(ctx context.Context, r Request) error {
	switch {
	case r.Token != "":
		secret, err := TokenSecret(d.Cluster)
		if err != nil {
			return err
		}
		return CheckToken(secret, r.Token, d.Now())
	case r.Password != "" && d.Password != nil:
		return d.Password(ctx, r.Password)
	}
	return errors.New("join request: neither a token nor a password was given")
}

// Check says what is wrong with the node that a request names.
func (r Request) Check() error {
	switch {
	case !nodeName.MatchString(r.Node):
		return fmt.Errorf("join request: %q is not a valid node name", r.Node)
	case len(r.Addresses) == 0 || len(r.Addresses) > corosync.MaxLinks:
		return fmt.Errorf("join request: it has %d addresses, expected 1 to %d", len(r.Addresses), corosync.MaxLinks)
	}
	for _, a := range r.Addresses {
		if !a.IsValid() || a.IsUnspecified() || a.IsMulticast() {
			return fmt.Errorf("join request: %s is not a valid node address", a)
		}
	}
	return nil
}

// check returns the public key of a well-formed request.
func (r Request) check() (crypto.PublicKey, error) {
	switch {
	case r.Version != Version:
		return nil, fmt.Errorf("join request: the request has version %d, but this node supports %d", r.Version, Version)
	case r.Port == 0:
		return nil, errors.New("the joining node did not say on which port it listens")
	}
	if err := r.Check(); err != nil {
		return nil, err
	}
	public, err := x509.ParsePKIXPublicKey(r.PublicKey)
	if err != nil {
		return nil, fmt.Errorf("the joining node has sent an invalid public key: %w", err)
	}
	return public, nil
}

// welcome enrolls the node. The certificate is made first: a node that is in
// the definition but cannot speak would count against quorum.
func (d *Doorman) welcome(ctx context.Context, r Request, public crypto.PublicKey) (w Welcome, err error) {
	authority, err := d.Cluster.Authority()
	if err != nil {
		return w, err
	}
	root, _, err := authority.PEM()
	if err != nil {
		return w, err
	}
	certificate, err := authority.Issue(r.Node, r.Domain, r.Addresses, public, d.Now())
	if err != nil {
		return w, err
	}
	secret, err := d.Cluster.Secret()
	if err != nil {
		return w, err
	}
	w, err = d.Cluster.Enroll(ctx, r)
	w.Authority, w.Certificate, w.GossipKey = root, certificate, secret
	return w, err
}

// A Contact sends a request to a member and returns its answer.
type Contact func(ctx context.Context, body []byte) ([]byte, error)

// AskName asks a member for the name of its cluster. One of an older release refuses.
func AskName(ctx context.Context, password string, contact Contact) (string, error) {
	body, err := json.Marshal(map[string]any{"ask_name": true, "password": password})
	if err != nil {
		return "", err
	}
	name, err := contact(ctx, body)
	return string(name), err
}

// AskTakesGuests fails unless a member knows of offers. One of an older release would ignore
// the offer, and let the node in without its guests. It takes this question for a request without a version.
func AskTakesGuests(ctx context.Context, r Request, contact Contact) error {
	body, err := json.Marshal(map[string]any{"ask_guests": true, "token": r.Token, "password": r.Password})
	if err != nil {
		return err
	}
	_, err = contact(ctx, body)
	if err != nil && strings.Contains(err.Error(), "the request has version 0") {
		return errors.New("this node has guests, and the member runs an older release that cannot take them in; upgrade the cluster first")
	}
	return err
}

// Ask makes first contact for a new node: it sends the request with the node's public
// key and checks what comes back. It returns the private key in PEM form.
func Ask(ctx context.Context, r Request, private crypto.Signer, contact Contact, now time.Time) (w Welcome, key []byte, err error) {
	if key, err = keyPEM(private); err != nil {
		return w, nil, err
	}
	if r.PublicKey, err = x509.MarshalPKIXPublicKey(private.Public()); err != nil {
		return w, nil, err
	}
	r.Version, r.LogFormat = Version, command.NewestFormat
	body, err := json.Marshal(r)
	if err != nil {
		return w, nil, err
	}
	answer, err := contact(ctx, body)
	if err != nil {
		return w, nil, err
	}
	if err := json.Unmarshal(answer, &w); err != nil {
		return w, nil, fmt.Errorf("welcome: %w", err)
	}
	return w, key, w.check(r, private.Public(), now)
}

// check says whether a welcome is usable by the node that asked.
func (w Welcome) check(r Request, public crypto.PublicKey, now time.Time) error {
	root, err := ParseCertificate(w.Authority)
	if err != nil {
		return fmt.Errorf("the cluster has answered the join with an invalid CA certificate: %w", err)
	}
	cert, err := ParseCertificate(w.Certificate)
	if err != nil {
		return fmt.Errorf("the cluster has answered the join with an invalid node certificate: %w", err)
	}
	if a := (&Authority{cert: root}); !a.Signed(cert) || NodeOf(cert) != r.Node || IsDue(cert, now) {
		return fmt.Errorf("join response: the certificate for node %s was not issued by this cluster, or the clocks differ by more than %s", r.Node, clockSlack)
	}
	got, err := x509.MarshalPKIXPublicKey(cert.PublicKey)
	if err != nil {
		return fmt.Errorf("the cluster has answered the join with an invalid node certificate: %w", err)
	}
	want, err := x509.MarshalPKIXPublicKey(public)
	if err != nil || !bytes.Equal(got, want) {
		return errors.New("the cluster has answered the join with a certificate for another key")
	}
	if len(w.Definition) == 0 || w.NodeID == 0 || len(w.GossipKey) < 16 {
		return errors.New("the cluster's answer to the join is incomplete; try again")
	}
	return nil
}
