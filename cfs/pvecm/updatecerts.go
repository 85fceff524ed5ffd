package pvecm

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"etcpve/cfs/cli"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/view"
	"etcpve/cfs/join"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// rsaBits is the size of the keys that sign tickets: what other tools expect.
const rsaBits = 2048

// renewedWithin is for how long the quorum is awaited that a new certificate may bring.
const renewedWithin = 10 * time.Second

// mountedTree is a node's view of a mounted tree.
type mountedTree struct {
	mount     pvefs.Tree
	node      string
	now       time.Time
	renew     bool         // the certificate, in any case
	addresses []netip.Addr // the certificate is renewed if it lacks one
	say       func(format string, args ...any)
}

func updatecerts(_ context.Context, c *cli.Call) error {
	p := mountedTree{mount: pvefs.At(or(c, "mount", defaultMount)), node: c.Value("node"), now: time.Now(), renew: c.Bool("force"), say: func(format string, args ...any) {
		if !c.Bool("silent") {
			fmt.Fprintf(c.Out, format+"\n", args...)
		}
	}}
	if c.Bool("addresses") {
		p.addresses = join.Addresses()
	}
	if p.node == "" {
		var err error
		if p.node, err = hostname(); err != nil {
			return err
		}
	}
	if err := p.finishSeparation(of(c)); err != nil {
		return fmt.Errorf("this node may still have the keys of its former cluster: %w", err)
	}
	if p.lacksAuthority() { // so that there is one to sign what the node shows to the others
		if _, err := p.authority(); err != nil {
			return err
		}
	}
	if err := p.own(of(c)); err != nil {
		return err
	}
	return complete(p)
}

// Files of the cluster's CA.
const (
	authorityFile = "pve-root-ca.pem"
	authorityKey  = "priv/pve-root-ca.key"
)

// lacksAuthority reports whether both files of the CA were removed from a tree that can get new ones.
func (p mountedTree) lacksAuthority() bool {
	noCert, _ := p.missing(authorityFile)
	noKey, _ := p.missing(authorityKey)
	_, noPriv := p.mount.Stat("priv")
	quorate, _ := isQuorate(p.mount)
	return noCert && noKey && noPriv == nil && quorate
}

// own renews what the node shows to other nodes, which its daemon keeps outside of the tree.
// It needs no quorum: an old one may be the reason why there is none.
func (p mountedTree) own(d *daemon) error {
	if _, err := os.Stat(d.socket); err != nil {
		return nil // of a tree on another database, whose daemon looks after it by itself
	}
	done := ""
	if err := d.ask("renew", p.renew, &done); err != nil || done == "" {
		return err
	}
	p.say("%s", done)
	for deadline := time.Now().Add(renewedWithin); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		if quorate, err := isQuorate(p.mount); err != nil || quorate {
			return err
		}
	}
	return nil
}

// complete makes what is missing of a node in the tree.
func complete(p mountedTree) error {
	if _, err := p.mount.Stat(".version"); err != nil {
		return fmt.Errorf("%s: pmxcfs is not mounted there: %w", p.mount.Dir(), err)
	}
	for _, step := range []func() error{p.directories, p.clusterID, p.ticketKeys, p.certificates, p.hostKeys, p.removeFormerNames} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// directories makes what is missing of the node's skeleton.
func (p mountedTree) directories() error {
	for _, dir := range layout.Skeleton(p.node) {
		switch err := p.mount.Mkdir(dir); {
		case err == nil:
			p.say("made %s", dir)
		case !errors.Is(err, fs.ErrExist):
			return err
		}
	}
	return nil
}

// clusterID gives a cluster without a valid identifier a new one.
func (p mountedTree) clusterID() error {
	tree := view.Of(p.mount)
	id, err := tree.ClusterID()
	if err != nil {
		return err
	}
	if id != "" {
		return nil
	}
	err = p.save(layout.ClusterID, []byte(guest.NewUID()+"\n"))
	if id, _ := tree.ClusterID(); id != "" { // another node may have been quicker
		return nil
	}
	return err
}

// ticketKeys makes the keys that sign tickets and protect forms.
func (p mountedTree) ticketKeys() error {
	if missing, err := p.missing("pve-www.key"); err != nil || missing {
		if err != nil {
			return err
		}
		key, err := rsa.GenerateKey(rand.Reader, rsaBits)
		if err != nil {
			return err
		}
		if err := p.save("pve-www.key", rsaPEM(key)); err != nil {
			return err
		}
	}
	missing, err := p.missing("priv/authkey.key")
	if err != nil || !missing {
		return err
	}
	return p.newTicketKey()
}

// newTicketKey writes a new pair of keys for tickets.
func (p mountedTree) newTicketKey() error {
	key, err := rsa.GenerateKey(rand.Reader, rsaBits)
	if err != nil {
		return err
	}
	public, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if err != nil {
		return err
	}
	if err := p.save("priv/authkey.key", rsaPEM(key)); err != nil {
		return err
	}
	return p.save("authkey.pub", pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}))
}

func rsaPEM(key *rsa.PrivateKey) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
}

// certificates makes the cluster's authority and this node's certificate, and
// renews the latter when it is about to end.
func (p mountedTree) certificates() error {
	authority, err := p.authority()
	if err != nil {
		return err
	}
	certName, keyName := "nodes/"+p.node+"/pve-ssl.pem", "nodes/"+p.node+"/pve-ssl.key"
	text, err := p.mount.ReadFile(certName)
	old, unreadable := join.ParseCertificate(text)
	if keyMissing, e := p.missing(keyName); err == nil && unreadable == nil && e == nil && !keyMissing && !p.renew {
		switch {
		case !authority.Made(old):
			if p.now.After(old.NotAfter) {
				p.say("%s expired on %s, but was not issued by this cluster's CA, so it is not renewed", certName, old.NotAfter.Format(time.DateOnly))
			}
			return nil
		case join.NodeOf(old) != p.node || !authority.Signed(old): // anew
		case !join.IsDue(old, p.now) && hasAddresses(old, p.addresses):
			return nil
		default:
			cert, err := authority.Renew(old, p.node, join.Addresses(), p.now)
			if err != nil {
				return err
			}
			return p.save(certName, cert)
		}
	}
	key, keyText, err := join.NewKey()
	if err != nil {
		return err
	}
	cert, err := authority.Issue(p.node, "", join.Addresses(), key.Public(), p.now)
	if err != nil {
		return err
	}
	if err := p.save(keyName, keyText); err != nil {
		return err
	}
	return p.save(certName, cert)
}

// hasAddresses reports whether a certificate is valid for all of some addresses.
func hasAddresses(cert *x509.Certificate, addresses []netip.Addr) bool {
	return !slices.ContainsFunc(addresses, func(a netip.Addr) bool { return cert.VerifyHostname(a.String()) != nil })
}

// hostKey is the public key by which the SSH server of this machine is known.
const hostKey = "/etc/ssh/ssh_host_rsa_key.pub"

// hostKeys lets the other nodes know this node's SSH server, if it has one.
func (p mountedTree) hostKeys() error {
	public, err := os.ReadFile(hostKey)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	fields := strings.Fields(string(public))
	if err != nil || len(fields) < 2 {
		return errors.Join(fmt.Errorf("%s: the file contains no public key", hostKey), err)
	}
	name, line := "nodes/"+p.node+"/ssh_known_hosts", p.node+" "+fields[0]+" "+fields[1]+"\n"
	if old, err := p.mount.ReadFile(name); err == nil && string(old) == line {
		return nil
	}
	return p.save(name, []byte(line))
}

func (p mountedTree) authority() (*join.Authority, error) {
	cert, certErr := p.mount.ReadFile(authorityFile)
	key, keyErr := p.mount.ReadFile(authorityKey)
	if certErr == nil && keyErr == nil {
		return join.LoadAuthority(cert, key)
	}
	for _, err := range []error{certErr, keyErr} {
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	if certErr == nil || keyErr == nil { // making another would invalidate every node
		return nil, fmt.Errorf("one of %s and %s is missing: restore it, or remove the other to generate a new pair", authorityFile, authorityKey)
	}
	authority, err := join.NewAuthority(p.now)
	if err != nil {
		return nil, err
	}
	if cert, key, err = authority.PEM(); err != nil {
		return nil, err
	}
	if err := p.save(authorityKey, key); err != nil {
		return nil, err
	}
	return authority, p.save(authorityFile, cert)
}

func (p mountedTree) missing(name string) (bool, error) {
	_, err := p.mount.Stat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	return false, err
}

// save writes a file in one commit.
func (p mountedTree) save(name string, content []byte) error {
	if err := p.mount.Save(name, content); err != nil {
		return err
	}
	p.say("wrote %s", name)
	return nil
}
