package rest_test

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"etcpve/agents/rest/resttest"
	"etcpve/agents/web"
)

// say sends requests over one connection as they are, and returns the first line and the
// body of each answer.
func say(t *testing.T, c net.Conn, requests ...string) (answers []string) {
	t.Helper()
	r := bufio.NewReader(c)
	for _, text := range requests {
		if _, err := fmt.Fprint(c, strings.ReplaceAll(text, "\n", "\r\n")); err != nil {
			t.Fatal(err)
		}
		phrase, answer := "", &http.Response{StatusCode: http.StatusContinue}
		for answer.StatusCode == http.StatusContinue {
			var err error
			if _, err = r.Peek(1); err == nil {
				line, _ := r.Peek(r.Buffered()) // as much as there is
				phrase, _, _ = strings.Cut(string(line), "\r\n")
				answer, err = http.ReadResponse(r, nil)
			}
			if err != nil {
				t.Fatalf("%s: %v", text, err)
			}
		}
		body, err := io.ReadAll(answer.Body)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		answers = append(answers, phrase+"|"+answer.Header.Get("Location")+strings.TrimSpace(string(body)))
	}
	return answers
}

func secured(t *testing.T, s *resttest.Server) net.Conn {
	return tls.Client(dial(t, s), &tls.Config{InsecureSkipVerify: true})
}

// TestReasonsAreInTheFirstLine of an answer, where several clients look and nowhere else;
// the connection goes on.
func TestReasonsAreInTheFirstLine(t *testing.T) {
	s := resttest.NewTree(t).Serve(methods())
	who := " HTTP/1.1\nHost: x\n" + resttest.Root + "\n"
	for i, got := range say(t, secured(t, s),
		"GET /api2/json/nope"+who+"\n",
		"PUT /api2/json/vm/100"+who+"Content-Length: 6\n\nsize=x",
		"PUT /api2/json/vm/100"+who+"Expect: 100-continue\nContent-Length: 7\n\nsize=13",
		"GET //api2/json//open/"+who+"\n",
		"PUT /api2/json/open?size=7"+who+"Content-Length: 0\n\n",
		"GET /api2/json/any/n7"+who+"\n",
		"GET /api2/json/audit HTTP/1.1\nHost: x\n\n",
		"PUT /api2/extjs/vm/100"+who+"Content-Length: 7\n\nsize=13",
		"GET /api2/json/open HTTP/1.0\n\n",
	) {
		want := []string{
			"HTTP/1.1 501 Method 'GET /nope' not implemented|",
			"HTTP/1.1 400 Parameter verification failed.|",
			"HTTP/1.1 500 that brings bad luck|",
			"HTTP/1.1 200 OK|{\"data\":{}}",
			"HTTP/1.1 200 OK|{\"data\":{\"size\":\"7\"}}",
			"HTTP/1.1 500 hostname lookup 'n7' failed - failed to get address info for: n7: Name or service not known|",
			"HTTP/1.1 401 No ticket|{\"data\":null,\"message\":\"No ticket\"}",
			"HTTP/1.1 200 OK|",
			"HTTP/1.0 200 OK|{\"data\":{}}",
		}[i]
		if !strings.HasPrefix(got, want) {
			t.Errorf("%d: %s, want %s", i, got, want)
		}
	}
}

// TestHTTP10IsNegotiated: curl names the version in the TLS handshake, and offers no other.
func TestHTTP10IsNegotiated(t *testing.T) {
	c := tls.Client(dial(t, resttest.NewTree(t).Serve(methods())), &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"http/1.0"}})
	if got := say(t, c, "GET /api2/json/open HTTP/1.0\n\n")[0]; !strings.HasPrefix(got, "HTTP/1.0 200 OK") {
		t.Error(got)
	}
}

// TestCallersWithoutTLS are told where to go.
func TestCallersWithoutTLS(t *testing.T) {
	s := resttest.NewTree(t).Serve(methods())
	if got := say(t, dial(t, s), "GET /api2/json/open?a=1 HTTP/1.1\nHost: n1:8006\n\n")[0]; !strings.HasPrefix(got, "HTTP/1.1 301 Moved Permanently|https://n1:8006/api2/json/open?a=1") {
		t.Error(got)
	}
}

// TestTicketsComeInTwoWays: some programs keep no cookies. A header that is another
// server's does no harm.
func TestTicketsComeInTwoWays(t *testing.T) {
	tree := resttest.NewTree(t)
	s := tree.Serve(methods())
	ticket, err := tree.Who.Ticket("ann@pve")
	tree.Must(err)
	token, err := tree.Who.CSRFToken("ann@pve")
	tree.Must(err)
	for _, c := range []struct {
		verb, headers string
		status        int
	}{
		{"GET", "Authorization: PVEAuthCookie=" + ticket, 200},
		{"GET", "Authorization: PVEAuthCookie=" + url.QueryEscape(ticket), 200},
		{"GET", "Authorization: Basic eDp5\nCookie: PVEAuthCookie=" + url.QueryEscape(ticket), 200},
		{"GET", "Authorization: Basic eDp5", 401},
		{"GET", "Authorization: PVEAuthCookie=x" + ticket, 401},
		{"PUT", "Authorization: PVEAuthCookie=" + ticket, 401},
		{"PUT", "Authorization: PVEAuthCookie=" + ticket + "\nCSRFPreventionToken: " + token, 200},
	} {
		path := map[string]string{"GET": "/any/n1", "PUT": "/vm/100"}[c.verb]
		if status, body := s.Ask(c.verb, "/api2/json"+path, c.headers, nil); status != c.status {
			t.Errorf("%+v: %d %s", c, status, body)
		}
	}
}

// TestFormsAreDividedByEither sign of the two that there are.
func TestFormsAreDividedByEither(t *testing.T) {
	s := resttest.NewTree(t).Serve(methods())
	if status, body := s.Ask("POST", "/api2/json/new?vmid=100;pool=a&on=1", resttest.Root, nil); body != `{"data":{"on":"1","pool":"a","vmid":"100"}}` {
		t.Errorf("%d %s", status, body)
	}
}

// TestBrowsersGetAPage: the pages, or a list of what there is if they were not built.
func TestBrowsersGetAPage(t *testing.T) {
	s := resttest.NewTree(t).Serve(methods())
	const list = "<summary>/vm/{vmid}</summary>"
	first := list
	if web.Built() {
		first = `<script type="module" src="/page/main-`
	}
	for path, want := range map[string]string{"/api2": list, "/": first} {
		if status, body := s.Ask("GET", path, "", nil); status != 200 || !strings.Contains(body, want) {
			t.Errorf("%s: %d %s", path, status, body)
		}
	}
}
