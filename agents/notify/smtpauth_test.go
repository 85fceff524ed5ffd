package notify

import (
	"bytes"
	"net"
	"net/mail"
	"net/textproto"
	"strings"
	"testing"

	"etcpve/agents/kit/notification"
	"etcpve/cfs/layout/pvefs"
)

// playSMTP serves one connection. It expects the lines of a dialogue that begin with "C: ", and
// sends the others.
func playSMTP(t *testing.T, l net.Listener, dialogue string) {
	conn, err := l.Accept()
	if err != nil {
		t.Error(err)
		return
	}
	defer conn.Close()
	c := textproto.NewConn(conn)
	for line := range strings.SplitSeq(dialogue, "\n") {
		if want, expected := strings.CutPrefix(line, "C: "); line == "MESSAGE" {
			_, err = c.ReadDotBytes()
		} else if !expected {
			err = c.PrintfLine("%s", line)
		} else if got, err := c.ReadLine(); got != want {
			t.Errorf("got %q, %v; want %q", got, err, want)
			return
		}
		if err != nil {
			t.Error(err)
			return
		}
	}
}

func TestSMTPLogsInAsTheServerOffers(t *testing.T) {
	for offer, login := range map[string]string{
		"LOGIN XOAUTH2": "C: AUTH LOGIN\n334 VXNlcm5hbWU6\nC: YW5u\n334 UGFzc3dvcmQ6\nC: c2VjcmV0",
		"LOGIN PLAIN":   "C: AUTH PLAIN AGFubgBzZWNyZXQ=",
	} {
		l, err := net.Listen("tcp", "127.0.0.2:0") // net/smtp trusts 127.0.0.1 without TLS
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		done := make(chan struct{})
		go func() {
			defer close(done)
			playSMTP(t, l, "220 ready\nC: EHLO n1\n250-hello\n250 AUTH "+offer+"\n"+login+"\n235 ok\nC: MAIL FROM:<n1@example.org>\n250 ok\n"+
				"C: RCPT TO:<ops@example.org>\n250 ok\nC: DATA\n354 go on\nMESSAGE\n250 ok\nC: QUIT\n221 bye")
		}()
		server, port, _ := net.SplitHostPort(l.Addr().String())
		to := target{values: map[string][]string{"server": {server}, "port": {port}, "mode": {"insecure"}, "username": {"ann"}, "password": {"secret"},
			"from-address": {"n1@example.org"}, "mailto": {"ops@example.org"}}}
		if err := (Service{Tree: pvefs.At(t.TempDir()), Node: "n1"}).smtp(t.Context(), to, notification.Event{}); err != nil {
			t.Errorf("%s: %v", offer, err)
		}
		<-done
	}
}

func TestTheAuthorIsOneAddress(t *testing.T) {
	for _, author := range []string{"Rack 1, node a", `Say "hi" <x@y>`, "Köln, Halle 2"} {
		text, err := letter(target{values: map[string][]string{"author": {author}}}, notification.Event{}, "n1@example.org", nil)
		if err != nil {
			t.Fatal(err)
		}
		m, err := mail.ReadMessage(bytes.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		want := mail.Address{Name: author, Address: "n1@example.org"}
		if got, err := m.Header.AddressList("From"); err != nil || len(got) != 1 || *got[0] != want {
			t.Errorf("got %v, %v; want %v", got, err, want)
		}
	}
}
