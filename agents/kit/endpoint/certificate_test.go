package endpoint

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"log/slog"
	"math/big"
	"os"
	"path/filepath"
	"testing"

	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/layout/statefile"
)

// savePair saves a new certificate and its key as stem.pem and stem.key.
func savePair(t *testing.T, stem string, serial int64) {
	public, private, e1 := ed25519.GenerateKey(nil)
	template := &x509.Certificate{SerialNumber: big.NewInt(serial)}
	certificate, e2 := x509.CreateCertificate(rand.Reader, template, template, public, private)
	key, e3 := x509.MarshalPKCS8PrivateKey(private)
	if err := errors.Join(e1, e2, e3, os.MkdirAll(filepath.Dir(stem), 0o700),
		statefile.WriteUnsynced(stem+".pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), 0o600),
		statefile.WriteUnsynced(stem+".key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600)); err != nil {
		t.Fatal(err)
	}
}

func TestTheCertificateFollowsItsFiles(t *testing.T) {
	tree := pvefs.At(t.TempDir())
	dir := "nodes/n1"
	present := CertificateOf(tree, "n1", tree.Path("pveproxy"), slog.New(slog.DiscardHandler))
	expect := func(when string, serial int64) {
		t.Helper()
		if c, err := present(); err != nil {
			t.Errorf("%s: %v", when, err)
		} else if got := c.Leaf.SerialNumber.Int64(); got != serial {
			t.Errorf("%s: got certificate %d, want %d", when, got, serial)
		} else if got, err := NodeFingerprint(tree, "n1"); got != Fingerprint(c.Leaf.Raw) {
			t.Errorf("%s: other nodes expect %s (%v), which is not served", when, got, err)
		} else if trust, err := trustNode(tree, "n1"); err != nil || trust.VerifyConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{c.Leaf}}) != nil {
			t.Errorf("%s: other nodes refuse the certificate (%v)", when, err)
		} else if trust.VerifyConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{{Raw: []byte("other")}}}) == nil {
			t.Errorf("%s: other nodes accept any certificate", when)
		}
	}
	savePair(t, tree.Path(dir+"/pve-ssl"), 1)
	expect("at first", 1)
	savePair(t, tree.Path(dir+"/pve-ssl"), 2)
	expect("after a renewal", 2)
	savePair(t, tree.Path(dir+"/pveproxy-ssl"), 3)
	expect("with one of the administrator", 3)
	if err := tree.Save(dir+"/pveproxy-ssl.key", []byte("damaged")); err != nil {
		t.Fatal(err)
	}
	expect("when its key is damaged", 2)

	cluster, _ := NodeFingerprint(tree, "n1")
	outside := filepath.Join(t.TempDir(), "secret.key")
	savePair(t, tree.Path(dir+"/pveproxy-ssl"), 4)
	if err := errors.Join(os.Rename(tree.Path(dir+"/pveproxy-ssl.key"), outside), tree.Save("pveproxy", []byte("TLS_KEY_FILE="+outside))); err != nil {
		t.Fatal(err)
	}
	expect("with TLS_KEY_FILE", 4)
	if got, err := JoinFingerprint(tree, "n1"); got != cluster {
		t.Errorf("with TLS_KEY_FILE, a joining node expects %s (%v), want the cluster's %s", got, err, cluster)
	}
	savePair(t, tree.Path(dir+"/pveproxy-ssl"), 5)
	expect("after a renewal with a new key in the tree", 5)
}
