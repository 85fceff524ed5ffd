package front

import (
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http/httptest"
	"path/filepath"
	"sync"
	"testing"
)

// TestTheServerSeesTheClient: its address, whether it uses TLS, and its bytes, even if they look like an introduction.
func TestTheServerSeesTheClient(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	keys := httptest.NewTLSServer(nil)
	keys.Close()
	port := Port{Socket: filepath.Join(t.TempDir(), "socket"), Protocols: []string{"http/1.1"}, MaxConns: 2}
	public, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	var relaying sync.WaitGroup
	t.Cleanup(relaying.Wait)
	relaying.Go(func() { port.Serve(t.Context(), public, slog.New(slog.DiscardHandler)) })
	server, err := Listen(port.Socket, func() (*tls.Certificate, error) { return &keys.TLS.Certificates[0], nil })
	must(err)
	defer server.Close()
	const sent = "plain 192.0.2.1:1\n"
	for _, isPlain := range []bool{true, false} {
		client, err := net.Dial("tcp", public.Addr().String())
		must(err)
		if !isPlain {
			client = tls.Client(client, &tls.Config{InsecureSkipVerify: true})
		}
		_, err = io.WriteString(client, sent)
		must(err)
		must(client.(interface{ CloseWrite() error }).CloseWrite())
		relayed, err := server.Accept()
		must(err)
		got, err := io.ReadAll(relayed)
		must(err)
		if string(got) != sent || IsPlain(relayed) != isPlain || relayed.RemoteAddr().String() != client.LocalAddr().String() {
			t.Errorf("got %q from %s, plain %t; want %q from %s, plain %t", got, relayed.RemoteAddr(), IsPlain(relayed), sent, client.LocalAddr(), isPlain)
		}
		_, err = io.WriteString(relayed, "answer")
		must(err)
		must(relayed.Close())
		if got, err := io.ReadAll(client); string(got) != "answer" || err != nil {
			t.Errorf("the client got %q, %v; want the answer", got, err)
		}
		client.Close()
	}
}
