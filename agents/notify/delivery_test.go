package notify

import (
	"bytes"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/mail"
	"net/smtp"
	"net/textproto"
	"strconv"
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/notification"
	"etcpve/cfs/layout/pvefs"
)

// deliverTo sends a mail to a server that gives two answers: to the mail's content, and to QUIT.
// It refuses the recipients gone and busy.
func deliverTo(t *testing.T, afterData, afterQuit string, to ...string) error {
	client, server := net.Pipe()
	defer client.Close()
	go func() {
		defer server.Close()
		conn := textproto.NewConn(server)
		conn.PrintfLine("220 ready")
		for {
			switch line, err := conn.ReadLine(); {
			case err != nil:
				return
			case line == "QUIT":
				io.WriteString(server, afterQuit)
				return
			case strings.Contains(line, "<gone@"):
				conn.PrintfLine("550 no such user")
			case strings.Contains(line, "<busy@"):
				conn.PrintfLine("450 try later")
			case line == "DATA":
				conn.PrintfLine("354 go on")
				conn.ReadDotBytes()
				conn.PrintfLine("%s", afterData)
			default:
				conn.PrintfLine("250 ok")
			}
		}
	}()
	c, err := smtp.NewClient(client, "localhost")
	if err != nil {
		t.Fatal(err)
	}
	return deliver(c, target{values: map[string][]string{"from-address": {"n1@example.org"}}}, notification.Event{Text: "it broke"}, to)
}

func TestTheAnswerToAMailsContentDecides(t *testing.T) {
	for _, c := range []struct {
		afterData, afterQuit string
		fails, blocksOthers  bool
	}{
		{"250 queued", "221 bye\r\n", false, false},
		{"250 queued", "\x00\x00\x00\x1a\x00\x00\x00", false, false},
		{"554 5.7.1 spam", "", true, false},
		{"451 try later", "", true, true},
	} {
		err := deliverTo(t, c.afterData, c.afterQuit, "ops@example.org")
		_, isRejection := errors.AsType[rejection](err)
		if (err != nil) != c.fails || (err != nil && !isRejection) != c.blocksOthers {
			t.Errorf("%+v: got %#v", c, err)
		}
	}
}

func TestARefusedRecipientDoesNotKeepAMailFromTheOthers(t *testing.T) {
	for to, othersGetIt := range map[string]bool{"gone@example.org ops@example.org": true, "gone@example.org": false, "busy@example.org ops@example.org": false} {
		err := deliverTo(t, "250 queued", "221 bye\r\n", strings.Fields(to)...)
		if err == nil || isPartialDelivery(err) != othersGetIt {
			t.Errorf("to %s: got %#v, want an error, and delivered to the others: %t", to, err, othersGetIt)
		}
	}
	if err := deliverTo(t, "451 try later", "", "gone@example.org", "ops@example.org"); err == nil || isPartialDelivery(err) {
		t.Errorf("the server has not taken the content: got %#v, want a failure that is retried", err)
	}
}

func TestAMailKeepsItsMessageIDAtARetry(t *testing.T) {
	idAt := func(second int64) string {
		text, e1 := letter(target{id: "mail"}, notification.Event{Time: time.Unix(second, 0), Text: "it broke"}, "n1@example.org", nil)
		m, e2 := mail.ReadMessage(bytes.NewReader(text))
		if err := errors.Join(e1, e2); err != nil {
			t.Fatal(err)
		}
		return m.Header.Get("Message-ID")
	}
	first, retry, next := idAt(1), idAt(1), idAt(2)
	if !strings.HasSuffix(first, "@example.org>") || retry != first || next == first {
		t.Errorf("got the IDs %q, %q at a retry and %q for the next event; want only the first two equal", first, retry, next)
	}
}

func TestAWebhookIsDeliveredOnlyWithItsBody(t *testing.T) {
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if code, err := strconv.Atoi(r.URL.Path[1:]); err == nil {
			http.Redirect(w, r, "/secret-token", code)
		}
	}))
	defer web.Close()
	for code, isDelivered := range map[string]bool{"301": false, "302": false, "303": false, "307": true, "308": true} {
		hook := target{kind: "webhook", values: map[string][]string{"method": {"post"}, "url": {web.URL + "/" + code}, "body": {"aGk="}}}
		err := Service{Tree: pvefs.At(t.TempDir())}.webhook(t.Context(), hook, notification.Event{})
		if (err == nil) != isDelivered || err != nil && (!strings.Contains(err.Error(), web.URL) || strings.Contains(err.Error(), "secret-token")) {
			t.Errorf("%s: got %v; want delivered %t, or else the new server without its path", code, err, isDelivered)
		}
	}
}
