package front

import (
	"crypto/tls"
	"log/slog"
	"net"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"etcpve/cfs/format/pveproxy"
	"etcpve/cfs/layout/statefile"
)

// servePort opens a port with an RSA key and these settings, and returns its address.
func servePort(t *testing.T, settings string) string {
	keys := httptest.NewTLSServer(nil)
	keys.Close()
	dir := t.TempDir()
	file, port := filepath.Join(dir, "pveproxy"), Port{Socket: filepath.Join(dir, "socket"), Protocols: []string{"http/1.1"}, MaxConns: 10}
	if err := statefile.WriteUnsynced(file, []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
	server, err := ListenWith(file, port.Socket, func() (*tls.Certificate, error) { return &keys.TLS.Certificates[0], nil })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { port.Serve(t.Context(), l, slog.New(slog.DiscardHandler)) })
	return l.Addr().String()
}

func TestOpenSSLGetsTheSuiteOfTheSettings(t *testing.T) {
	const (
		aes128, aes256, chacha = "TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"
		old128, old256         = "ECDHE-RSA-AES128-GCM-SHA256", "ECDHE-RSA-AES256-GCM-SHA384"
		browser                = "-ciphersuites " + aes128 + ":" + aes256 + ":" + chacha
		ciphers                = "CIPHERS=ECDHE-ECDSA-AES128-GCM-SHA256:" + old256 + ":" + old128
		oldClient              = "-tls1_2 -cipher ECDHE-ECDSA-AES128-GCM-SHA256:" + old128 + ":" + old256
		clientsOrder           = "\nHONOR_CIPHER_ORDER=0"
	)
	negotiated := regexp.MustCompile(`Ciphersuite: (\S+)|$`)
	for _, c := range []struct{ settings, client, want string }{
		{"CIPHERSUITES=" + aes256 + "\nDISABLE_TLS_1_2=1", browser, aes256},
		{"CIPHERSUITES=" + aes256, browser + " -groups ffdhe2048:X25519", aes256}, // with a HelloRetryRequest
		{"CIPHERSUITES=" + aes256, "-ciphersuites " + aes128 + ":" + chacha, ""},
		{"CIPHERSUITES=" + chacha + ":" + aes256, browser, chacha},
		{"CIPHERSUITES=" + chacha + ":" + aes256 + clientsOrder, browser, aes256},
		{"CIPHERSUITES=TLS_AES_128_CCM_SHA256", browser, old256},
		{"HONOR_CIPHER_ORDER=1", browser, aes256},
		{ciphers, oldClient, old256},
		{ciphers + clientsOrder, oldClient, old128},
		{ciphers + clientsOrder, "-tls1_2 -cipher " + old256 + ":" + old128, old256},
	} {
		argv := append([]string{"s_client", "-brief", "-connect", servePort(t, c.settings)}, strings.Fields(c.client)...)
		out, err := exec.CommandContext(t.Context(), "openssl", argv...).CombinedOutput()
		if got := negotiated.FindStringSubmatch(string(out))[1]; got != c.want || c.want == "" && !strings.Contains(string(out), "handshake failure") {
			t.Errorf("%q with %s: got %q, want %q: %v: %s", c.settings, c.client, got, c.want, err, out)
		}
	}
}

func TestAnExcludedSuiteIsRefusedWithoutSteering(t *testing.T) {
	server := httptest.NewUnstartedServer(nil)
	server.TLS = pveproxy.Parse("CIPHERSUITES=TLS_AES_256_GCM_SHA384").TLSConfig() // which crypto/tls never prefers
	server.StartTLS()
	defer server.Close()
	if answer, err := server.Client().Get(server.URL); err == nil {
		answer.Body.Close()
		t.Errorf("a request was answered with %s, want an error", tls.CipherSuiteName(answer.TLS.CipherSuite))
	}
}
