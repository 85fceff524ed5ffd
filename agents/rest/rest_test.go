package rest_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/endpoint"
	"etcpve/agents/kit/method"
	"etcpve/agents/rest"
	"etcpve/agents/rest/resttest"
	"etcpve/cfs/format/schema"
)

// methods are a few of all kinds.
func methods() []method.Method {
	echo := func(_ context.Context, c *method.Call) (any, error) {
		if c.Values["size"] == "13" {
			return nil, errors.New("that brings bad luck")
		}
		return c.Values, nil
	}
	node := schema.Keys{"node": schema.Named("pve-node").Must()}
	slow := func(ctx context.Context, c *method.Call) (any, error) {
		wait, _ := time.ParseDuration(c.Values["wait"] + "ms") // the test's own
		select {
		case <-time.After(wait):
			return nil, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return []method.Method{
		{At: "PUT /open", For: method.Anybody, Do: echo, Keys: schema.Keys{"size": schema.Text()}},
		{At: "PUT /slow", Do: slow, Keys: schema.Keys{"wait": schema.Integer()}},
		{At: "GET /open", For: method.Anybody, Do: echo},
		{At: "GET /own/{node}", LocalOnly: true, Do: echo, Keys: node},
		{At: "GET /any/{node}", Do: echo, Keys: node},
		{At: "GET /own/{node}/elsewhere", Keys: node, Do: func(context.Context, *method.Call) (any, error) { return nil, method.ErrElsewhere }},
		{At: "GET /", Below: "subdir"},
		{At: "GET /own/{node}/more", Keys: node, For: method.People, Do: echo},
		{At: "GET /own/{node}/part", Keys: node, Do: func(context.Context, *method.Call) (any, error) { return method.Part{Data: []int{1}, Total: 7}, nil }},
		{At: "GET /audit", Do: echo, Needs: []method.Need{{Path: "/", Privileges: []string{"Sys.Audit"}}}},
		{At: "PUT /vm/{vmid}", Do: echo, Keys: schema.Keys{"vmid": schema.Integer().Min(100).Must(), "size": schema.Integer()},
			Needs: []method.Need{{Path: "/vms/{vmid}", Privileges: []string{"Sys.Audit", "VM.PowerMgmt"}, Any: true}}},
		{At: "POST /new", Do: echo, Keys: schema.Keys{"vmid": schema.Integer().Must(), "pool": schema.Text(), "on": schema.Bool()},
			Needs: []method.Need{{Or: []method.Need{{Path: "/vms/{vmid}", Privileges: []string{"VM.Audit"}}, {Path: "/pool/{pool}", Privileges: []string{"VM.Audit"}}}}}},
	}
}

func TestAnswers(t *testing.T) {
	tree := resttest.NewTree(t)
	tree.Put("nodes/n2/config", "")
	tree.Put(".members", `{"nodename":"n1","cluster":{"quorate":1},"nodelist":{"n1":{"online":1},"n2":{"online":0}}}`)
	s := tree.Serve(methods())
	for _, c := range []struct {
		request, headers string
		status           int
		body             string // what it begins with
	}{
		{"GET /api2/json/open", "", 200, `{"data":{}}`},
		{"GET /api2/extjs/open", "", 200, `{"data":{},"success":1}`},
		{"GET /api2/json/", resttest.Ann, 200, `{"data":[{"subdir":"any"},{"subdir":"audit"},{"subdir":"new"},{"subdir":"open"},{"subdir":"own"},{"subdir":"slow"},{"subdir":"vm"}]}`},
		{"GET /api2/json/own/n1/?node=n1", resttest.Ann, 200, `{"data":{"node":"n1"}}`},
		{"GET /api2/json/own/n1/more", resttest.Ann, 403, `{"data":null,"message":"Permission check failed (not available for API tokens)"}`},
		{"GET /api2/json/own/n2/elsewhere", resttest.Ann, 595, `{"data":null,"message":"`},
		{"GET /api2/json/own/n1/part", resttest.Ann, 200, `{"data":[1],"total":7}`},
		{"GET /api2/json/own/n1", resttest.Ann, 200, `{"data":{"node":"n1"}}`},
		{"GET /api2/json/own/localhost", resttest.Ann, 200, `{"data":{"node":"n1"}}`},
		{"GET /api2/json/own/n2", resttest.Ann, 400, `{"data":null,"message":"Parameter verification failed.\n","errors":{"node":"node needs`},
		{"GET /api2/json/any/n2", resttest.Ann, 200, `{"data":{"node":"n2"}}`},
		{"GET /api2/json/any/n1", "", 401, `{"data":null,"message":"No ticket"}`},
		{"GET /api2/json/any/n1", resttest.Ann + "0", 401, `{"data":null`},
		{"GET /api2/extjs/any/n1", "", 200, `{"data":null,"message":"No ticket","success":0,"status":401}`},
		{"GET /api2/json/audit", resttest.Root, 200, `{"data":{}}`},
		{"GET /api2/json/audit", resttest.Ann, 403, `{"data":null,"message":"Permission check failed (/, Sys.Audit)"}`},
		{"GET /api2/json/audit?no=1", resttest.Root, 400, `{"data":null,"message":"Parameter verification failed.\n","errors":{"no":"property is not defined in schema`},
		{"PUT /api2/json/vm/100?size=7", resttest.Ann, 200, `{"data":{"size":"7","vmid":"100"}}`},
		{"PUT /api2/json/vm/101", resttest.Ann, 403, `{"data":null,"message":"Permission check failed (/vms/101, Sys.Audit|VM.PowerMgmt)"}`},
		{"PUT /api2/json/vm/99?size=x", resttest.Root, 400, `{"data":null,"message":"Parameter verification failed.\n","errors":{"size":"type check`},
		{"PUT /api2/json/vm/100?vmid=101", resttest.Root, 400, `{"data":null,"message":"duplicate parameter`},
		{"PUT /api2/json/vm/100?size=13", resttest.Root, 500, `{"data":null,"message":"that brings bad luck"}`},
		{"POST /api2/json/new?vmid=100&on=yes", resttest.Ann, 200, `{"data":{"on":"1","vmid":"100"}}`},
		{"POST /api2/json/new?vmid=101", resttest.Ann, 403, `{"data":null,"message":"Permission check failed (/vms/101, VM.Audit)"}`},
		{"POST /api2/json/new?vmid=101&pool=a", resttest.Ann, 403, `{"data":null,"message":"Permission check failed (/vms/101, VM.Audit)"}`},
		{"GET /api2/json/nothing", resttest.Root, 501, `{"data":null,"message":"Method 'GET /nothing' not implemented"}`},
	} {
		method, path, _ := strings.Cut(c.request, " ")
		if status, body := s.Ask(method, path, c.headers, nil); status != c.status || !strings.HasPrefix(body, c.body) {
			t.Errorf("%s as %q: %d %s", c.request, c.headers, status, body)
		}
	}
}

// TestCookiesAreNotEnough: what changes something needs more than what a browser sends
// by itself.
func TestCookiesAreNotEnough(t *testing.T) {
	tree := resttest.NewTree(t)
	s := tree.Serve(methods())
	ticket, err := tree.Who.Ticket("ann@pve")
	tree.Must(err)
	token, err := tree.Who.CSRFToken("ann@pve")
	tree.Must(err)
	cookie := "Cookie: PVEAuthCookie=" + url.QueryEscape(ticket)
	for _, c := range []struct {
		method, path, headers string
		status                int
	}{
		{"GET", "/any/n1", cookie, 200},
		{"PUT", "/vm/100", cookie, 401},
		{"PUT", "/vm/100", cookie + "\nCSRFPreventionToken: " + token, 200},
	} {
		if status, body := s.Ask(c.method, "/api2/json"+c.path, c.headers, nil); status != c.status {
			t.Errorf("%+v: %d %s", c, status, body)
		}
	}
}

// TestSessionsOutlastTheTree: while pmxcfs restarts, no client is told that its ticket is bad.
func TestSessionsOutlastTheTree(t *testing.T) {
	tree := resttest.NewTree(t)
	s := tree.Serve(methods())
	ticket, err := tree.Who.Ticket("ann@pve")
	tree.Must(err)
	tree.Must(os.Remove(tree.Mount.Path("authkey.pub")))
	if status, body := s.Ask("GET", "/api2/json/any/n1", "Cookie: PVEAuthCookie="+url.QueryEscape(ticket), nil); status != 503 {
		t.Errorf("%d %s", status, body)
	}
}

// TestOtherNodesAreAsked: what only a node itself can answer is passed on to it, with who
// asks, and comes back as it is.
func TestOtherNodesAreAsked(t *testing.T) {
	tree := resttest.NewTree(t)
	echo := func(_ context.Context, c *method.Call) (any, error) { return c.Values, nil }
	list := []method.Method{{At: "POST /there/{node}", OnNode: true, Do: echo,
		Keys:  schema.Keys{"node": schema.Named("pve-node").Must(), "text": schema.Text()},
		Needs: []method.Need{{Path: "/vms/100", Privileges: []string{"VM.Audit"}}}}}
	s := tree.Serve(list)
	ask := func(headers string, status int, want string) {
		t.Helper()
		if got, body := s.Ask("POST", "/api2/json/there/n2?text=a%2Cb", headers, nil); got != status || !strings.Contains(body, want) {
			t.Errorf("%q: %d %s", headers, got, body)
		}
	}
	ask(resttest.Ann, 500, "hostname lookup 'n2' failed")
	// A port is the same everywhere: the other node has an address of its own.
	address := fmt.Sprintf("127.%d.%d.1", 1+os.Getpid()>>8%250, os.Getpid()%250)
	l, err := net.Listen("tcp", net.JoinHostPort(address, endpoint.Port))
	tree.Must(err)
	tree.Put(".members", `{"nodename":"n1","cluster":{"quorate":1},"nodelist":{"n1":{"online":1},"n2":{"online":1,"ip":"`+address+`"}}}`)
	for _, name := range []string{"pve-ssl.pem", "pve-ssl.key"} {
		text, err := os.ReadFile(tree.Mount.Path("nodes/n1", name))
		tree.Must(err)
		tree.Put("nodes/n2/"+name, string(text))
	}
	other := rest.New(rest.Options{Tree: tree.Mount, Node: "n2", Who: tree.Who, Methods: list, Log: slog.New(slog.DiscardHandler)})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- resttest.ServeTLS(ctx, other, l) }()
	ask(resttest.Ann, 200, `{"data":{"node":"n2","text":"a,b"}}`)
	ask(resttest.Ann+"0", 401, "authentication failure")
	ask(resttest.Ann+"\nPVEDisableProxy: 1", 501, "the request reached node 'n1'")
	cancel()
	tree.Must(<-done)
	ask(resttest.Ann, 595, "node 'n2'")
}

func TestBodiesHaveALimit(t *testing.T) {
	s := resttest.NewTree(t).Serve(methods())
	status, body := s.Ask("PUT", "/api2/json/vm/100", resttest.Root, url.Values{"size": {strings.Repeat("1", 2<<20)}})
	if status != 400 || !strings.Contains(body, "too large") {
		t.Errorf("%d %.200s", status, body)
	}
}
