// Package resttest serves API methods over TLS to a test, on a tree with a few users and privileges.
package resttest

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"io"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcpve/agents/access"
	"etcpve/agents/kit/endpoint"
	"etcpve/agents/kit/front/fronttest"
	"etcpve/agents/kit/method"
	"etcpve/agents/rest"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/guestlist"
	"etcpve/fixtures/loopback"
)

// Headers by which callers show who they are: root, and ann@pve, who may do with VM 100
// what she likes, and nothing else.
const (
	Root = "Authorization: PVEAPIToken=root@pam!ci=2-2"
	Ann  = "Authorization: PVEAPIToken=ann@pve!ci=1-1"
)

// A Tree is one with the node n1 and these people.
type Tree struct {
	testing.TB
	Mount pvefs.Tree
	Who   *access.Authenticator

	listsGuests bool // Put keeps .vmlist, which a mount does itself
}

// NewTree makes a tree that ends with the test.
func NewTree(t testing.TB) *Tree {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, ".members"), []byte(`{"nodename":"n1","version":0}`), 0o600); err != nil {
		t.Fatal(err)
	}
	guestlist.Write(t, pvefs.At(dir))
	s := In(t, dir)
	s.listsGuests = true
	return s
}

// In brings the people into a tree that is there.
func In(t testing.TB, dir string) *Tree {
	t.Helper()
	s := &Tree{TB: t, Mount: pvefs.At(dir)}
	s.Who = access.NewAuthenticator(s.Mount)
	s.Put("user.cfg", "user:ann@pve:1:0:\ntoken:ann@pve!ci:0:0:\ntoken:root@pam!ci:0:0:\nacl:1:/vms/100:ann@pve:PVEVMAdmin:\n")
	s.Put("priv/token.cfg", "ann@pve!ci 1-1\nroot@pam!ci 2-2\n")
	s.Put("pve-www.key", "a key\n")
	s.Must(s.Mount.MkdirAll("nodes/n1/tasks"))
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	s.Must(err)
	public, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	s.Must(err)
	s.Put("priv/authkey.key", block("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(key)))
	s.Put("authkey.pub", block("PUBLIC KEY", public))
	s.certify()
	return s
}

// certify gives the node a certificate.
func (s *Tree) certify() {
	s.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	s.Must(err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	s.Must(err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	s.Must(err)
	s.Put("nodes/n1/pve-ssl.pem", block("CERTIFICATE", certificate))
	s.Put("nodes/n1/pve-ssl.key", block("PRIVATE KEY", private))
}

func block(kind string, content []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: content}))
}

// Must ends the test at an error.
func (s *Tree) Must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// Put writes a file of the tree.
func (s *Tree) Put(name, content string) {
	s.Helper()
	path := s.Mount.Path(name)
	s.Must(os.MkdirAll(filepath.Dir(path), 0o755))
	s.Must(os.WriteFile(path, []byte(content), 0o600))
	if _, isGuest := layout.GuestOf(name); isGuest && s.listsGuests {
		guestlist.Write(s, s.Mount)
	}
}

// Read returns a file of the tree.
func (s *Tree) Read(name string) string {
	s.Helper()
	text, err := s.Mount.ReadFile(name)
	s.Must(err)
	return string(text)
}

// A Server serves methods to the test.
type Server struct {
	Address string
	t       *Tree
	base    string
	client  *http.Client
}

// Serve serves methods until the end of the test. Each of with may change the options.
func (s *Tree) Serve(methods []method.Method, with ...func(*rest.Options)) *Server {
	s.Helper()
	return s.serveAt("127.0.0.1:0", methods, with...)
}

// ServeForPeers is Serve at the address at which other nodes of the tree look for n1.
func (s *Tree) ServeForPeers(methods []method.Method) *Server {
	s.Helper()
	ip := loopback.Address(1).String()
	s.Put(".members", `{"nodename":"n1","version":1,"nodelist":{"n1":{"id":1,"online":1,"ip":"`+ip+`"}}}`)
	return s.serveAt(net.JoinHostPort(ip, endpoint.Port), methods)
}

func (s *Tree) serveAt(address string, methods []method.Method, with ...func(*rest.Options)) *Server {
	s.Helper()
	l, err := net.Listen("tcp", address)
	s.Must(err)
	o := rest.Options{Tree: s.Mount, Node: "n1", Who: s.Who, Methods: methods, Log: slog.New(slog.DiscardHandler)}
	for _, change := range with {
		change(&o)
	}
	a := rest.New(o)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- ServeTLS(ctx, a, l) }()
	s.Cleanup(func() {
		cancel()
		s.Must(<-done)
	})
	fingerprint, err := endpoint.NodeFingerprint(s.Mount, "n1")
	s.Must(err)
	return &Server{Address: l.Addr().String(), t: s, base: "https://" + l.Addr().String(), client: endpoint.New("127.0.0.1", "0", fingerprint).HTTP()}
}

// ServeTLS serves the clients of a TCP listener through a front, until ctx ends.
func ServeTLS(ctx context.Context, a *rest.Agent, l net.Listener) error {
	return fronttest.ServeWith(ctx, a.SettingsFile, l, rest.Port(""), a.Certificate, a.Serve)
}

// Ask sends a request with headers, a line each, and returns status and body.
func (s *Server) Ask(method, path, headers string, form url.Values) (int, string) {
	s.t.Helper()
	return s.Send(method, path, headers, strings.NewReader(form.Encode()))
}

// Send is Ask with a body as it is.
func (s *Server) Send(method, path, headers string, body io.Reader) (int, string) {
	s.t.Helper()
	answer := s.Open(method, path, headers, body)
	text, err := io.ReadAll(answer.Body)
	s.t.Must(err)
	s.t.Must(answer.Body.Close())
	return answer.StatusCode, strings.TrimSpace(string(text))
}

// patience is how long a request may take with all of its answer, on a busy machine.
const patience = 3 * time.Minute

// Open is Send for an answer that is read while it comes. It ends with the test, or with patience.
func (s *Server) Open(method, path, headers string, body io.Reader) *http.Response {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	s.t.Cleanup(cancel)
	r, err := http.NewRequestWithContext(ctx, method, s.base+path, body)
	s.t.Must(err)
	for one := range strings.SplitSeq(headers, "\n") {
		if name, value, ok := strings.Cut(one, ": "); ok {
			r.Header.Set(name, value)
		}
	}
	answer, err := s.client.Do(r)
	s.t.Must(err)
	s.t.Cleanup(func() { answer.Body.Close() })
	return answer
}

// Want asks for things, "VERB PATH FORM", as root and as ann, and compares what the
// answers begin with behind {"data": of which "" is not asked.
func (s *Server) Want(steps [][3]string) {
	s.t.Helper()
	s.want(Root, steps)
}

// WantInPerson is Want for methods that take no token: root has a ticket.
func (s *Server) WantInPerson(steps [][3]string) {
	s.t.Helper()
	ticket, err := s.t.Who.Ticket("root@pam")
	s.t.Must(err)
	token, err := s.t.Who.CSRFToken("root@pam")
	s.t.Must(err)
	s.want("Cookie: PVEAuthCookie="+url.QueryEscape(ticket)+"\nCSRFPreventionToken: "+token, steps)
}

func (s *Server) want(root string, steps [][3]string) {
	s.t.Helper()
	for _, step := range steps {
		method, path, _ := strings.Cut(step[0], " ")
		path, form, _ := strings.Cut(path, " ")
		values, err := url.ParseQuery(form)
		s.t.Must(err)
		for i, who := range []string{root, Ann} {
			if step[i+1] == "" {
				continue
			}
			_, body := s.Ask(method, "/api2/json"+path, who+"\nContent-Type: application/x-www-form-urlencoded", values)
			if body = strings.TrimPrefix(body, `{"data":`); !strings.HasPrefix(body, step[i+1]) {
				s.t.Errorf("%s as %s:\n%s\nwant\n%s", step[0], []string{"root", "ann"}[i], body, step[i+1])
			}
		}
	}
}
