package rest_test

import (
	"context"
	"net/http"
	"testing"

	"etcpve/agents/kit/method"
	"etcpve/agents/rest"
	"etcpve/agents/rest/resttest"
	"etcpve/fixtures/await"
)

func TestOnlyANamedProxyGivesTheClientsAddress(t *testing.T) {
	tree := resttest.NewTree(t)
	methods := method.Table(nil, method.Method{At: "GET /from", For: method.Anybody, Do: func(_ context.Context, c *method.Call) (any, error) { return c.From, nil }})
	const header, peer = "PROXY_REAL_IP_HEADER=X-Forwarded-For\n", "127.0.0.1"
	const trusted = header + "PROXY_REAL_IP_ALLOW_FROM=" + peer
	var s *resttest.Server
	for _, c := range []struct{ file, sent, want string }{
		{"", "X-Forwarded-For: 192.0.2.1", peer},
		{header, "X-Forwarded-For: 192.0.2.1", peer},
		{header + "PROXY_REAL_IP_ALLOW_FROM=192.0.2.1", "X-Forwarded-For: 192.0.2.1", peer},
		{trusted, "X-Real-IP: 192.0.2.1", peer},
		{trusted, "X-Forwarded-For: 192.0.2.1, unknown", peer},
		{trusted, "X-Forwarded-For: 192.0.2.9, 192.0.2.1", "192.0.2.1"},
		{trusted, "X-Forwarded-For: [2001:db8::1]:443", "2001:db8::1"},
	} {
		tree.Put("pveproxy", c.file)
		s = tree.Serve(methods, func(o *rest.Options) { o.SettingsFile = tree.Mount.Path("pveproxy") })
		if _, got := s.Ask("GET", "/api2/json/from", c.sent, nil); got != `{"data":"`+c.want+`"}` {
			t.Errorf("%q with %q: got %s, want %s", c.sent, c.file, got, c.want)
		}
	}
	tree.Put("pveproxy", trusted+"\nALLOW_FROM=192.0.2.1\nDENY_FROM=all")
	await.Equal(t, "the status on a connection that is open already", func() int {
		status, _ := s.Ask("GET", "/api2/json/from", "X-Forwarded-For: 192.0.2.1", nil)
		return status
	}, http.StatusForbidden)
}

func TestSessionsAreForOurOwnPages(t *testing.T) {
	s := resttest.NewTree(t).Serve(nil)
	const proxied = "Origin: https://pve.example.org"
	for headers, want := range map[string]int{
		"":                             200,
		"Origin: https://" + s.Address: 200,
		"Origin: http://" + s.Address + "\nSec-Fetch-Site: cross-site": 403,
		"Origin: https://127.0.0.1:1":                                  403,
		"Origin: null":                                                 403,
		proxied:                                                        403,
		proxied + "\nX-Forwarded-Host: pve.example.org":                403,
		proxied + "\nSec-Fetch-Site: same-site":                        403,
		proxied + "\nSec-Fetch-Site: same-origin":                      200,
		"Origin: http://localhost:81\nSec-Fetch-Site: same-origin":     200,
		"Origin: http://pve.test":                                      400, // browsers send Sec-Fetch-Site only with HTTPS
		"Origin: http://pve.test\nSec-Fetch-Site: same-origin":         400,
	} {
		if got, body := s.Ask("DELETE", "/session", headers, nil); got != want {
			t.Errorf("%q: got %d %s, want %d", headers, got, body, want)
		}
	}
}
