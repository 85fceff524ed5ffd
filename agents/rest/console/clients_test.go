package console

import (
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"etcpve/agents/rest/resttest"
)

// TestATerminalBehindAProxy sends text frames, with an origin that is not the request's host.
func TestATerminalBehindAProxy(t *testing.T) {
	r := newRig(t)
	const page = "https://pve.example.org"
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	ticket, e1 := r.Tree.Who.Ticket("root@pam")
	csrf, e2 := r.Tree.Who.CSRFToken("root@pam")
	r.Must(errors.Join(e1, e2))
	cookie := "Cookie: PVEAuthCookie=" + url.QueryEscape(ticket)
	session := cookie + "\nCSRFPreventionToken: " + csrf
	const origin = "\nOrigin: " + page
	const fromPage = "\nUser-Agent: Mozilla/5.0\nPragma: no-cache" + origin
	for _, c := range []struct {
		name, opener, joiner string
		want                 int
	}{
		{"our page", session + fromPage + "\nSec-Fetch-Site: same-origin", cookie + fromPage, http.StatusSwitchingProtocols},
		{"another page", session + fromPage + "\nSec-Fetch-Site: same-site", cookie + fromPage, http.StatusForbidden},
		{"another port", session + fromPage + "\nSec-Fetch-Site: same-origin", cookie + fromPage + ":8443", http.StatusForbidden},
		{"another port with a token", resttest.Root + fromPage + "\nSec-Fetch-Site: same-origin", resttest.Root + fromPage + ":8443", http.StatusForbidden},
		{"a page with a program's console", session, cookie + fromPage, http.StatusForbidden},
		{"a page with a proxy's password", session, cookie + fromPage + "\nAuthorization: Basic YTpi", http.StatusForbidden},
		{"a browser that hides its name", session, cookie + origin + "\nPragma: no-cache", http.StatusForbidden},
		{"a browser whose proxy drops Pragma", session, cookie + origin + "\nUser-Agent: Mozilla/5.0", http.StatusForbidden},
		{"a browser that does both", session, cookie + origin + "\nUser-Agent: Anonymous/1.0", http.StatusForbidden},
		{"a program with a token", resttest.Root, resttest.Root + fromPage, http.StatusSwitchingProtocols},
		{"a program with a ticket", session, session + fromPage, http.StatusSwitchingProtocols},
		{"Python's websocket-client with only the cookie", session, cookie + origin + "\nUser-Agent: ", http.StatusSwitchingProtocols},
		{"Python's websockets with only the cookie", session, cookie + "\nUser-Agent: Python/3.11 websockets/10.4", http.StatusSwitchingProtocols},
	} {
		data := r.ask("/nodes/n1/termproxy", "", c.opener)
		at := "wss://" + r.Address + "/api2/json/nodes/n1/vncwebsocket?" + url.Values{"port": {data["port"]}, "vncticket": {data["ticket"]}}.Encode()
		header := http.Header{}
		for line := range strings.SplitSeq(c.joiner, "\n") {
			name, value, _ := strings.Cut(line, ": ")
			header.Set(name, value)
		}
		conn, answer, err := websocket.Dial(t.Context(), at, &websocket.DialOptions{HTTPClient: client, HTTPHeader: header})
		if answer == nil || answer.StatusCode != c.want {
			t.Fatalf("%s: got %v, %v; want status %d", c.name, answer, err, c.want)
		}
		if err != nil {
			continue
		}
		for _, text := range []string{data["user"] + ":" + data["ticket"] + "\n", "", "0:20:echo $((6*7))x;exit\n"} {
			r.Must(conn.Write(t.Context(), websocket.MessageText, []byte(text)))
		}
		if shown, err := io.ReadAll(websocket.NetConn(t.Context(), conn, websocket.MessageBinary)); !strings.Contains(string(shown), "42x") {
			t.Errorf("the terminal shows %q (%v), want 42x", shown, err)
		}
	}
}

func TestAConsoleClosesWithItsPermission(t *testing.T) {
	const allowed = "user:ann@pve:1:0:\ntoken:ann@pve!ci:0:0:\nacl:1:/nodes:ann@pve:PVESysAdmin:\n"
	for name, users := range map[string]string{
		"disabled": strings.Replace(allowed, "pve:1", "pve:0", 1),
		"deleted":  "",
		"demoted":  strings.Replace(allowed, "PVESysAdmin", "PVEAuditor", 1),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			r.Put("user.cfg", allowed)
			c, data := r.open("/nodes/n1/termproxy", "", resttest.Ann)
			_, err := io.WriteString(c, data["user"]+":"+data["ticket"]+"\n")
			r.Must(err)
			_, err = io.ReadFull(c, make([]byte, len("OK")))
			r.Must(err)
			r.Must(r.denial(data["user"], "/nodes/n1"))
			r.Put("user.cfg", users)
			if _, err := io.ReadAll(c); err != nil {
				t.Errorf("the console was not closed: %v", err)
			}
		})
	}
}
