package front

import (
	"crypto/tls"
	"log/slog"
	"net"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"etcpve/cfs/layout/statefile"
	"etcpve/fixtures/await"
	"etcpve/fixtures/loopback"
)

func TestThePortFollowsItsSettings(t *testing.T) {
	keys := httptest.NewTLSServer(nil)
	keys.Close()
	dir, usual, other := t.TempDir(), loopback.Address(1).String(), loopback.Address(2).String()
	file, port := filepath.Join(dir, "pveproxy"), Port{Address: usual + ":18006", Socket: filepath.Join(dir, "socket"), Protocols: []string{"http/1.1"}, MaxConns: 1000}
	server, err := ListenWith(file, port.Socket, func() (*tls.Certificate, error) { return &keys.TLS.Certificates[0], nil })
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { port.Run(t.Context(), slog.New(slog.DiscardHandler)) })
	served := func() string {
		var names []string
		for _, c := range []struct {
			name, from, to  string
			version, cipher uint16
		}{
			{"1.3", usual, usual, tls.VersionTLS13, 0},
			{"aes128", usual, usual, tls.VersionTLS12, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256},
			{"aes256", usual, usual, tls.VersionTLS12, tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384},
			{"from-other", other, usual, tls.VersionTLS13, 0},
			{"to-other", usual, other, tls.VersionTLS13, 0},
		} {
			config := &tls.Config{InsecureSkipVerify: true, MinVersion: c.version, MaxVersion: c.version, CipherSuites: []uint16{c.cipher}}
			if conn, err := tls.DialWithDialer(&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(c.from)}}, "tcp", c.to+":18006", config); err == nil {
				conn.Close()
				names = append(names, c.name)
			}
		}
		return strings.Join(names, " ")
	}
	for _, step := range [][2]string{
		{"", "1.3 aes128 aes256 from-other"},
		{"DISABLE_TLS_1_2=1\nDENY_FROM=" + other, "1.3"},
		{"DENY_FROM=everybody", ""},
		{"LISTEN_IP=" + other, "to-other"},
		{"DISABLE_TLS_1_3=1\nCIPHERS=ECDHE-RSA-AES256-GCM-SHA384", "aes256"},
	} {
		if err := statefile.WriteUnsynced(file, []byte(step[0]), 0o600); err != nil {
			t.Fatal(err)
		}
		await.Equal(t, "the clients with "+step[0], served, step[1])
	}
}
