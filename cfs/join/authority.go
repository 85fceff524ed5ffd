package join

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"net/netip"
	"strings"
	"time"
)

// How long certificates are valid. A node's is renewed when less than
// RenewBefore is left, that of the authority before it could end earlier than one
// that it signs.
const (
	authorityValid = 10 * 365 * 24 * time.Hour
	nodeValid      = 2 * 365 * 24 * time.Hour
	RenewBefore    = 30 * 24 * time.Hour
)

// authorityName is the common name of authorities that clusters make.
const authorityName = "Proxmox Virtual Environment"

// clockSlack is how far a node's clock may be behind the signer's.
const clockSlack = time.Hour

// An Authority signs the certificates by which the nodes of a cluster know
// each other.
type Authority struct {
	cert *x509.Certificate
	key  crypto.Signer
}

// NewAuthority makes the authority of a new cluster.
func NewAuthority(now time.Time) (*Authority, error) {
	key, err := newKey()
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: authorityName, OrganizationalUnit: []string{"PVE Cluster Manager CA"}},
		NotBefore:             now.Add(-clockSlack),
		NotAfter:              now.Add(authorityValid),
		IsCA:                  true,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	a := &Authority{cert: template, key: key}
	der, err := a.sign(template, key.Public())
	if err != nil {
		return nil, err
	}
	a.cert, err = x509.ParseCertificate(der)
	return a, err
}

// LoadAuthority reads an authority from pve-root-ca.pem and priv/pve-root-ca.key.
func LoadAuthority(certPEM, keyPEM []byte) (*Authority, error) {
	cert, err := ParseCertificate(certPEM)
	if err != nil {
		return nil, fmt.Errorf("pve-root-ca.pem: %w", err)
	}
	key, err := ParseKey(keyPEM)
	if err != nil {
		return nil, fmt.Errorf("pve-root-ca.key: %w", err)
	}
	if own, ok := key.Public().(interface{ Equal(crypto.PublicKey) bool }); !ok || !own.Equal(cert.PublicKey) {
		return nil, errors.New("pve-root-ca.key: does not match the certificate pve-root-ca.pem")
	}
	return &Authority{cert, key}, nil
}

// PEM returns the contents of pve-root-ca.pem and priv/pve-root-ca.key.
func (a *Authority) PEM() (cert, key []byte, err error) {
	key, err = keyPEM(a.key)
	return certPEM(a.cert.Raw), key, err
}

// Issue signs a certificate by which a node is known under its name and
// addresses, to peers as to browsers.
func (a *Authority) Issue(node, domain string, addresses []netip.Addr, public crypto.PublicKey, now time.Time) ([]byte, error) {
	name := node
	if domain != "" {
		name += "." + domain
	}
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: name, OrganizationalUnit: []string{"PVE Cluster Node"}},
		NotBefore:   now.Add(-clockSlack),
		NotAfter:    now.Add(nodeValid),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		DNSNames:    []string{"localhost", node},
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback},
	}
	if domain != "" {
		template.DNSNames = append(template.DNSNames, name)
	}
	for _, address := range addresses {
		template.IPAddresses = append(template.IPAddresses, address.AsSlice())
	}
	der, err := a.sign(template, public)
	if err != nil {
		return nil, fmt.Errorf("certificate of node %s: %w", node, err)
	}
	return certPEM(der), nil
}

// Signed reports whether a certificate is of this authority, whether or not it has ended.
func (a *Authority) Signed(cert *x509.Certificate) bool {
	return cert.CheckSignatureFrom(a.cert) == nil
}

// NodeOf returns the node that a certificate was made for: its common name up to the first
// dot, as PVE names nodes.
func NodeOf(cert *x509.Certificate) string {
	node, _, _ := strings.Cut(cert.Subject.CommonName, ".")
	return node
}

// IsDue reports whether a node's certificate has to be renewed: it ends soon, has
// ended, or was made by a clock that was ahead.
func IsDue(cert *x509.Certificate, now time.Time) bool {
	return now.Add(RenewBefore).After(cert.NotAfter) || now.Before(cert.NotBefore)
}

// Made reports whether a certificate is of this authority, or of another that a cluster
// has made. All others are somebody's own.
func (a *Authority) Made(cert *x509.Certificate) bool {
	return a.Signed(cert) || cert.Issuer.CommonName == authorityName
}

// Renew signs a certificate in place of an old one, for the same key, so that whoever has
// that goes on. Without addresses it has those of the old one.
func (a *Authority) Renew(old *x509.Certificate, node string, addresses []netip.Addr, now time.Time) ([]byte, error) {
	_, domain, _ := strings.Cut(old.Subject.CommonName, ".")
	if addresses == nil {
		for _, ip := range old.IPAddresses {
			if a, ok := netip.AddrFromSlice(ip); ok && !a.Unmap().IsLoopback() {
				addresses = append(addresses, a.Unmap())
			}
		}
	}
	return a.Issue(node, domain, addresses, old.PublicKey, now)
}

// Renewed returns the authority with a certificate that begins now, for the same key:
// all that it has signed stays good, for those who know the old one too. It returns the
// authority itself as long as there is time, or when a cluster has not made it.
func (a *Authority) Renewed(now time.Time) (*Authority, error) {
	if now.Add(nodeValid+RenewBefore).Before(a.cert.NotAfter) && !now.Before(a.cert.NotBefore) ||
		a.cert.Subject.CommonName != authorityName || a.cert.CheckSignatureFrom(a.cert) != nil {
		return a, nil
	}
	template := *a.cert
	template.NotBefore, template.NotAfter = now.Add(-clockSlack), now.Add(authorityValid)
	template.ExtraExtensions, template.SignatureAlgorithm = nil, x509.UnknownSignatureAlgorithm
	der, err := a.sign(&template, a.key.Public())
	if err != nil {
		return nil, fmt.Errorf("cannot renew the cluster CA's certificate (pve-root-ca.pem) with its key (priv/pve-root-ca.key): %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	return &Authority{cert, a.key}, err
}

// Addresses returns those by which this machine may be reached.
func Addresses() (list []netip.Addr) {
	all, err := net.InterfaceAddrs()
	if err != nil {
		return nil
	}
	for _, a := range all {
		prefix, err := netip.ParsePrefix(a.String())
		if err == nil && prefix.Addr().IsGlobalUnicast() {
			list = append(list, prefix.Addr())
		}
	}
	return list
}

func (a *Authority) sign(template *x509.Certificate, public crypto.PublicKey) ([]byte, error) {
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, err
	}
	template.SerialNumber = serial
	return x509.CreateCertificate(rand.Reader, template, a.cert, public, a.key)
}

// KeyOf is how a cluster notes the key of a node, in PKIX form: a certificate may be
// renewed, the key stays.
func KeyOf(public []byte) string {
	sum := sha256.Sum256(public)
	return hex.EncodeToString(sum[:])
}

// Fingerprint is how operators compare certificates: the SHA-256 of the whole,
// as AB:CD:….
func Fingerprint(cert *x509.Certificate) string {
	sum := sha256.Sum256(cert.Raw)
	parts := make([]string, len(sum))
	for i, b := range sum {
		parts[i] = fmt.Sprintf("%02X", b)
	}
	return strings.Join(parts, ":")
}

// NewKey makes a node's private key and its PEM form.
func NewKey() (crypto.Signer, []byte, error) {
	key, err := newKey()
	if err != nil {
		return nil, nil, err
	}
	text, err := keyPEM(key)
	return key, text, err
}

// ParseCertificate reads the first certificate of a PEM file.
func ParseCertificate(text []byte) (*x509.Certificate, error) {
	block, _ := pem.Decode(text)
	if block == nil || block.Type != "CERTIFICATE" {
		return nil, errors.New("no PEM-encoded certificate found")
	}
	return x509.ParseCertificate(block.Bytes)
}

// ParseCertificates reads all certificates of a PEM file, of which there is at least one.
func ParseCertificates(text []byte) (list []*x509.Certificate, err error) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		list = append(list, cert)
	}
	if len(list) == 0 {
		err = errors.New("no PEM-encoded certificate found")
	}
	return list, err
}

func newKey() (crypto.Signer, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("cannot generate a new private key: %w", err)
	}
	return key, nil
}

func certPEM(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

func keyPEM(key crypto.Signer) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}

// ParseKey reads a private key in any of the forms that openssl writes.
func ParseKey(text []byte) (crypto.Signer, error) {
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, errors.New("no PEM-encoded key found")
	}
	if key, err := x509.ParsePKCS1PrivateKey(block.Bytes); err == nil {
		return key, nil
	}
	if key, err := x509.ParseECPrivateKey(block.Bytes); err == nil {
		return key, nil
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, err
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("a key of type %T cannot be used for signing", key)
	}
	return signer, nil
}
