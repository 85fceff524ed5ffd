package methods

import (
	"context"
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"

	"etcpve/agents/kit/endpoint"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/nodecert"
	"etcpve/cfs/format/pveproxy"
	"etcpve/cfs/format/view"
)

// certificates tells of the certificates that a caller may meet here, and of the
// authority that vouches for the last of them.
func (d domain) certificates(_ context.Context, c *method.Call) (any, error) {
	all := []method.Record{}
	paths := []string{"pve-root-ca.pem"}
	for _, name := range endpoint.Certificates {
		paths = append(paths, filepath.Join("nodes", d.Node, name+".pem"))
	}
	for _, path := range paths {
		text, err := d.Tree.ReadFile(path)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		one, err := examine(text)
		if err != nil {
			c.Warnf("%s: %v", path, err)
			continue
		}
		one["filename"] = filepath.Base(path)
		all = append(all, one)
	}
	problems, err := nodecert.Check(view.Of(d.Tree), d.Node, pveproxy.Read(pveproxy.File))
	for _, p := range problems {
		c.Warnf("%s", p.Error())
	}
	return all, err
}

// onlyCertificates returns the certificates of a PEM file, which may also hold a private key.
func onlyCertificates(text []byte) (certificates []byte) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			certificates = append(certificates, pem.EncodeToMemory(block)...)
		}
	}
	return certificates
}

// examine describes the first certificate of a PEM file. Every user may see the result.
func examine(text []byte) (method.Record, error) {
	text = onlyCertificates(text)
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, errors.New("no PEM-encoded certificate found")
	}
	x, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, err
	}
	names := append([]string{}, x.DNSNames...)
	for _, ip := range x.IPAddresses {
		names = append(names, ip.String())
	}
	r := method.Record{
		"fingerprint": endpoint.Fingerprint(x.Raw), "issuer": "/" + x.Issuer.String(), "subject": "/" + x.Subject.String(),
		"san": names, "notbefore": x.NotBefore.Unix(), "notafter": x.NotAfter.Unix(), "pem": string(text), "public-key-type": "", "public-key-bits": 0,
	}
	switch key := x.PublicKey.(type) {
	case *rsa.PublicKey:
		r["public-key-type"], r["public-key-bits"] = "rsaEncryption", key.Size()*8
	case *ecdsa.PublicKey:
		r["public-key-type"], r["public-key-bits"] = "id-ecPublicKey", key.Params().BitSize
	}
	return r, nil
}
