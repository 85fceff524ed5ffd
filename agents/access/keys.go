package access

import (
	"cmp"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"time"

	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// The files of the key that signs tickets, and of the one that protects forms.
const (
	privateKey   = "priv/authkey.key"
	publicKey    = "authkey.pub"
	oldPublicKey = "authkey.pub.old"
	formKey      = "pve-www.key"
)

// A parsedKey is what the file of a public key comes to.
type parsedKey struct {
	key *rsa.PublicKey
	err error
}

// readPublicKey returns a key and, for the old one, when it was replaced.
func (a *Authenticator) readPublicKey(name string) (key *rsa.PublicKey, replaced time.Time, err error) {
	if name == oldPublicKey {
		info, err := a.tree.Stat(name)
		if err != nil {
			return nil, replaced, err
		}
		replaced = info.ModTime()
	}
	parsed, err := view.ParsedFile(view.Of(a.tree), name, func(text string) (p parsedKey) {
		p.key, p.err = parsePublicKey(name, []byte(text))
		return p
	})
	return parsed.key, replaced, cmp.Or(err, parsed.err)
}

func parsePublicKey(name string, text []byte) (*rsa.PublicKey, error) {
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, fmt.Errorf("%s: the file contains no PEM-encoded key", name)
	}
	key, err := x509.ParsePKIXPublicKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	public, ok := key.(*rsa.PublicKey)
	if !ok {
		return nil, fmt.Errorf("%s: not an RSA key", name)
	}
	return public, nil
}

func readPrivateKey(tree pvefs.Tree) (*rsa.PrivateKey, error) {
	text, err := tree.ReadFile(privateKey)
	if err != nil {
		return nil, err
	}
	return parsePrivateKey(text)
}

func parsePrivateKey(text []byte) (*rsa.PrivateKey, error) {
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, fmt.Errorf("%s: the file contains no PEM-encoded key", privateKey)
	}
	if key, err := x509.ParsePKCS1PrivateKey(block.Bytes); err == nil {
		return key, nil
	}
	// Tools that were made for OpenSSL 3 write keys in this form.
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", privateKey, err)
	}
	private, ok := key.(*rsa.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("%s: not an RSA key", privateKey)
	}
	return private, nil
}
