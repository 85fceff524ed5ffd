package access

import (
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"path/filepath"
	"time"

	"etcpve/cfs/layout/treefile"
)

// The files of the key that signs tickets, and of the one that protects forms.
const (
	privateKey   = "priv/authkey.key"
	publicKey    = "authkey.pub"
	oldPublicKey = "authkey.pub.old"
	formKey      = "pve-www.key"
)

// readPublicKey returns a key and when its file was written.
func readPublicKey(tree, name string) (key *rsa.PublicKey, written time.Time, err error) {
	path := filepath.Join(tree, name)
	info, err := treefile.Stat(path)
	if err != nil {
		return nil, written, err
	}
	text, err := treefile.ReadFile(path)
	if err != nil {
		return nil, written, err
	}
	key, err = parsePublicKey(name, text)
	return key, info.ModTime(), err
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

func readPrivateKey(tree string) (*rsa.PrivateKey, error) {
	text, err := treefile.ReadFile(filepath.Join(tree, privateKey))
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
