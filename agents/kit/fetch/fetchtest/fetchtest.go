// Package fetchtest serves a directory as a mirror on loopback.
package fetchtest

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"etcpve/cfs/format/datacenter"
	"etcpve/cfs/layout/pvefs"
)

// Mirror serves a new directory by HTTP, and returns it with its URL. It also gives the tree a
// proxy that fails the test, so that no request leaves the machine.
func Mirror(t *testing.T, tree pvefs.Tree) (dir, url string) {
	t.Helper()
	dir = t.TempDir()
	mirror := httptest.NewServer(http.FileServer(http.Dir(dir)))
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("a request went to %s, want only the mirror", r.Host)
		w.WriteHeader(http.StatusBadGateway)
	}))
	t.Cleanup(mirror.Close)
	t.Cleanup(proxy.Close)
	if err := tree.Save(datacenter.File, []byte("http_proxy: "+proxy.URL+"\n")); err != nil {
		t.Fatal(err)
	}
	return dir, mirror.URL
}

// RunTrustingTLS runs the tests of a package with the certificate of httptest's TLS servers among
// the system's roots, which a process reads only once.
func RunTrustingTLS(m *testing.M) int {
	server := httptest.NewTLSServer(nil)
	server.Close()
	f, err := os.CreateTemp("", "roots-")
	if err == nil {
		defer os.Remove(f.Name())
		defer f.Close()
		err = pem.Encode(f, &pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	}
	if err == nil {
		err = os.Setenv("SSL_CERT_FILE", f.Name())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}
