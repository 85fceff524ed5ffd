package proxy

import (
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/cfs/layout/pvefs"
)

func TestTheProxyOfTheClusterIsUsed(t *testing.T) {
	for _, name := range []string{"http_proxy", "https_proxy", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"} {
		t.Setenv(name, "")
	}
	t.Setenv("no_proxy", "near.invalid")
	tree := pvefs.At(t.TempDir())
	for _, c := range []struct{ file, server, want string }{
		{"", "http://far.invalid/x", "<nil>"},
		{"http_proxy: http://10.0.0.1:3128\r\n", "http://far.invalid/x", "http://10.0.0.1:3128"},
		{"http_proxy: http://me:secret@proxy.invalid:3128\n", "https://far.invalid/x", "http://me:secret@proxy.invalid:3128"},
		{"http_proxy: http://10.0.0.1:3128\n", "http://near.invalid/x", "<nil>"},
		{"http_proxy: http://10.0.0.1:3128\n", "http://127.0.0.1:99/x", "<nil>"},
		{"http_proxy: http://me:secret@:x\n", "http://far.invalid/x", "datacenter.cfg: http_proxy: expected http://host:port"},
	} {
		write(t, tree, c.file)
		server, err := url.Parse(c.server)
		if err != nil {
			t.Fatal(err)
		}
		at, err := choose(tree, server)
		got := "<nil>"
		if err != nil {
			got = err.Error()
		} else if at != nil {
			got = at.String()
		}
		if got != c.want {
			t.Errorf("%q for %s: %s, want %s", c.file, c.server, got, c.want)
		}
	}
}

// TestClientsGoThroughIt with a proxy of the test's own, which answers for the server.
func TestClientsGoThroughIt(t *testing.T) {
	at := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.URL.String()) // the test sees what is missing
	}))
	defer at.Close()
	tree := pvefs.At(t.TempDir())
	write(t, tree, "http_proxy: "+at.URL+"\n")
	t.Setenv("no_proxy", "")
	const far = "http://far.invalid/file"
	if way, err := choose(tree, &url.URL{Scheme: "http", Host: "far.invalid"}); err != nil || way == nil {
		t.Fatal(way, err)
	}
	if told, err := Environment(tree); err != nil || strings.Join(told, " ") != "http_proxy="+at.URL+" https_proxy="+at.URL {
		t.Errorf("programs are told %q, %v", told, err)
	}
	answer, err := Client(tree).Get(far)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if text, err := io.ReadAll(answer.Body); err != nil || strings.TrimSpace(string(text)) != far {
		t.Errorf("%s, %v", text, err)
	}
}

func write(t *testing.T, tree pvefs.Tree, text string) {
	t.Helper()
	if err := os.WriteFile(tree.Path("datacenter.cfg"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestAChangeOfTheSystemsAuthoritiesNeedsNoRestart(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	store := filepath.Join(t.TempDir(), "ca-certificates.crt")
	t.Setenv("SSL_CERT_FILE", store)
	for i, authority := range [][]byte{nil, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), nil} {
		if err := os.WriteFile(store, authority, 0o644); err != nil {
			t.Fatal(err)
		}
		if _, err := Client(pvefs.At(t.TempDir())).Head(server.URL); (err == nil) != (authority != nil) {
			t.Errorf("step %d, with %d bytes in the store: got %v", i, len(authority), err)
		}
	}
}
