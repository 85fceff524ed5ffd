package wiring

import (
	"encoding/pem"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/letsencrypt/pebble/v2/ca"
	"github.com/letsencrypt/pebble/v2/db"
	"github.com/letsencrypt/pebble/v2/va"
	"github.com/letsencrypt/pebble/v2/wfe"

	"etcpve/fixtures/long"
)

// TestCertificatesInTheBrowser orders a certificate from Pebble, which checks no names, and revokes it.
func TestCertificatesInTheBrowser(t *testing.T) {
	long.Test(t, "browser")
	v := newVisitor(t, "openssl")
	t.Setenv("PEBBLE_VA_ALWAYS_VALID", "1")
	t.Setenv("PEBBLE_VA_NOSLEEP", "1")
	t.Setenv("PEBBLE_WFE_NONCEREJECT", "0")
	t.Setenv("SSL_CERT_FILE", v.dir+"/authority.pem")
	v.visitLab(1)
	quiet, store := log.New(io.Discard, "", 0), db.NewMemoryStore()
	issuer := ca.New(quiet, store, "", "ecdsa", 0, 1, map[string]ca.Profile{"default": {ValidityPeriod: 90 * 86400}})
	front := wfe.New(quiet, store, va.New(quiet, 80, 0, true, "127.0.0.1:1", store), issuer, nil, true, false, 1, 1)
	server := httptest.NewUnstartedServer(front.Handler())
	server.Listener.Close()
	server.Listener = v.lab.Listen(1)
	server.StartTLS()
	defer server.Close()
	v.must(os.WriteFile(v.dir+"/authority.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o644))

	v.enterAsRoot()
	v.does("#/acme", "Accounts: Add", "name=default", "contact=joe@example.test", "directory="+server.URL+wfe.DirectoryPath, "Show the terms of service", "accept=1", "Add", ".")
	v.does("#/node/n1/certificates", "ACME: Edit", "acmedomain0.domain=n1.example.test", "Save", ".", "ACME: Order certificate", "Order certificate", ".", "?pveproxy-ssl.pem")
	const served = "openssl s_client -connect 127.0.0.1:8006 </dev/null 2>/dev/null | grep -c '^issuer=.*Pebble'; true"
	v.prints(1, served, "^1")
	certificate, _ := pem.Decode([]byte(v.read("nodes/n1/pveproxy-ssl.pem")))
	v.acts("pveproxy-ssl.pem", "Revoke")
	v.set("proof", "n1")
	v.savesPictures("revoke")
	v.does("Revoke", ".", "!pveproxy-ssl.pem")
	v.prints(1, served, "^0")
	if store.GetRevokedCertificateByDER(certificate.Bytes) == nil {
		t.Error("the authority has not revoked the certificate")
	}
}
