package acme

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/letsencrypt/pebble/v2/ca"
	"github.com/letsencrypt/pebble/v2/db"
	"github.com/letsencrypt/pebble/v2/va"
	"github.com/letsencrypt/pebble/v2/wfe"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/method/methodtest"
	"etcpve/agents/kit/notification"
	"etcpve/agents/kit/task"
	nodemethods "etcpve/agents/node/methods"
	"etcpve/agents/rest/resttest"
	"etcpve/cfs/format/view"
	"etcpve/fixtures/await"
	"etcpve/fixtures/system"
)

func TestMethodsAreThoseOfProxmoxVE(t *testing.T) {
	methodtest.Check(t, Table(Options{}), map[string]string{
		"GET /cluster/acme/meta: needs":               "it is about no node, whose rights are asked for there",
		"POST /cluster/acme/plugins: api accepts":     "the list grows with every release of acme.sh",
		"PUT /cluster/acme/plugins/{id}: api accepts": "the list grows with every release of acme.sh",
	})
}

// freePort finds a port of this machine that nobody has. It is below the range from which the
// kernel gives ports to other tests, so it stays free until a server of this test listens on it.
func freePort(t *testing.T) int {
	t.Helper()
	for range 1000 {
		lastPort++
		if l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", lastPort)); err == nil {
			l.Close()
			return lastPort
		}
	}
	t.Fatalf("no port up to %d is free", lastPort)
	return 0
}

var lastPort = 10_000 + os.Getpid()%1000*10

const secret = "c2VjcmV0IG9mIHRoZSB0ZXN0LCBub2JvZHkncyBlbHNl"

// names serves DNS for example.test, which takes updates from whoever has the key.
func names(t *testing.T) (address string) {
	t.Helper()
	const program = "/usr/sbin/knotd" // which is not in the PATH of users
	if _, err := os.Stat(program); err != nil {
		t.Skip("needs Knot DNS: ", err)
	}
	dir, port := t.TempDir(), freePort(t)
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		return path
	}
	write("example.test.zone", "@ 60 SOA ns hostmaster 1 60 60 600 60\n@ NS ns\nns A 127.0.0.1\nn1 A 127.0.0.1\nweb A 127.0.0.1\n")
	conf := write("knot.conf", fmt.Sprintf(`server:
    rundir: %[1]q
    listen: 127.0.0.1@%[2]d
database:
    storage: %[1]q
key:
  - id: test
    algorithm: hmac-sha256
    secret: %[3]s
acl:
  - id: updates
    key: test
    action: update
zone:
  - domain: example.test
    storage: %[1]q
    file: example.test.zone
    acl: updates
`, dir, port, secret))
	server := exec.Command(program, "-c", conf)
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Process.Kill(); _ = server.Wait() })
	address = fmt.Sprintf("127.0.0.1:%d", port)
	await.Until(t, "Knot DNS", func() error {
		c, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return c.Close()
	})
	return address
}

// authority is Let's Encrypt's own server for tests. It asks names for names, and port for
// what nodes answer.
func authority(t *testing.T, names string, port int) (directory string) {
	t.Helper()
	t.Setenv("PEBBLE_VA_NOSLEEP", "1")
	t.Setenv("PEBBLE_WFE_NONCEREJECT", "0")
	quiet, store := log.New(io.Discard, "", 0), db.NewMemoryStore()
	if err := store.AddExternalAccountKeyByID("customer", secret); err != nil {
		t.Fatal(err)
	}
	issuer := ca.New(quiet, store, "", "ecdsa", 0, 1, map[string]ca.Profile{"default": {ValidityPeriod: 3600}})
	desk := wfe.New(quiet, store, va.New(quiet, port, 0, true, names, store), issuer, nil, true, true, 1, 1)
	s := httptest.NewTLSServer(desk.Handler())
	t.Cleanup(s.Close)
	trusted := filepath.Join(t.TempDir(), "authority.pem")
	if err := os.WriteFile(trusted, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("SSL_CERT_FILE", trusted)
	return s.URL + wfe.DirectoryPath
}

// A rig is a node with its tasks and its API.
type rig struct {
	*resttest.Tree
	*resttest.Server
	Options
}

func newRig(t *testing.T, port int) *rig {
	t.Helper()
	tree := resttest.NewTree(t)
	o := Options{Tree: tree.Mount, Node: "n1", Logs: t.TempDir(), Run: host.System{}, Listen: fmt.Sprintf("127.0.0.1:%d", port)}
	others := nodemethods.Table(nodemethods.Options{Tree: tree.Mount, Node: "n1", Logs: o.Logs})
	o.Use = func(ctx context.Context, verb, path string, c *method.Call) (any, error) {
		return method.Use(ctx, others, verb, path, c)
	}
	tasks, err := task.New(task.Options{Tree: tree.Mount, Node: "n1", LogDir: o.Logs, Handlers: Tasks(o), Log: slog.New(slog.DiscardHandler)})
	tree.Must(err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- tasks.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		tree.Must(<-done)
	})
	return &rig{tree, tree.Serve(Table(o)), o}
}

// root is how root shows in person who asks: accounts are not for tokens.
func (r *rig) root() string {
	r.Helper()
	ticket, err := r.Who.Ticket("root@pam")
	r.Must(err)
	token, err := r.Who.CSRFToken("root@pam")
	r.Must(err)
	return "Cookie: PVEAuthCookie=" + url.QueryEscape(ticket) + "\nCSRFPreventionToken: " + token
}

// do has something done as a client of the API does, and waits for the end of its task.
func (r *rig) do(verb, path, form string) {
	r.Helper()
	status, body := r.Send(verb, "/api2/json"+path, r.root()+"\nContent-Type: application/x-www-form-urlencoded", strings.NewReader(form))
	var answer struct{ Data string }
	if err := json.Unmarshal([]byte(body), &answer); err != nil || status != 200 {
		r.Fatalf("%s %s: %d %s", verb, path, status, body)
	}
	var f task.File
	await.True(r, "the end of "+answer.Data, func() bool {
		var err error
		f, err = task.Named(r.Tree.Mount, "n1", answer.Data)
		r.Must(err)
		return f.Status != ""
	})
	if f.Status != "OK" {
		log, _ := task.ReadLog(r.Logs, f.UPID)
		r.Fatalf("%s %s: %q\n%s", verb, path, f.Status, log)
	}
}

// TestANodeGetsItsCertificate from a real authority, for a name that it answers for and one
// that is in DNS; has it renewed when it is due, and revoked.
func TestANodeGetsItsCertificate(t *testing.T) {
	system.Test(t)
	if os.Getuid() != 0 {
		t.Skip("needs root: updates of DNS are made as nobody")
	}
	port, dns := freePort(t), names(t)
	directory := authority(t, dns, port)
	r := newRig(t, port)
	keys := filepath.Join(t.TempDir(), "key")
	r.Must(os.WriteFile(keys, []byte(`key "test" { algorithm hmac-sha256; secret "`+secret+`"; };`), 0o644))
	for dir := filepath.Dir(keys); dir != os.TempDir(); dir = filepath.Dir(dir) { // for nobody
		r.Must(os.Chmod(dir, 0o755))
	}
	server, at, _ := strings.Cut(dns, ":")
	data := base64.RawURLEncoding.EncodeToString([]byte("NSUPDATE_SERVER=" + server + "\nNSUPDATE_SERVER_PORT=" + at + "\nNSUPDATE_KEY=" + keys + "\n"))
	r.Put("priv/acme/plugins.cfg", "dns: records\n\tapi nsupdate\n\tdata "+data+"\n\tvalidation-delay 0\n")
	r.Put("nodes/n1/config", "acme: account=main,domains=n1.example.test\nacmedomain0: web.example.test,plugin=records\n")
	r.Want([][3]string{
		{"GET /cluster/acme/tos?directory=" + directory, `"data:`, `"data:`},
		{"GET /cluster/acme/meta?directory=" + directory, `{"externalAccountRequired":1,"termsOfService":`, `null,"message":"Permission check failed`},
		{"GET /cluster/acme/meta?directory=http" + strings.TrimPrefix(directory, "https"), `null,"message":"Get \"http:`, ""},
		{"POST /nodes/n1/certificates/acme/certificate", `null,"message":"Parameter verification failed.\n","errors":{"name":"ACME account config file 'main' does not exist."}`, ""},
	})
	r.do("POST", "/cluster/acme/account", "name=main&contact=joe@example.test&tos_url=yes&eab-kid=customer&eab-hmac-key="+secret+"&directory="+directory)
	if text := r.Read("priv/acme/main"); strings.Contains(text, secret) || !strings.Contains(text, "BEGIN RSA PRIVATE KEY") {
		t.Error(text)
	}
	r.do("PUT", "/cluster/acme/account/main", "contact=ann@example.test")
	if _, body := r.Ask("GET", "/api2/json/cluster/acme/account/main", r.root(), nil); !strings.HasPrefix(body, `{"data":{"account":{"contact":["mailto:ann@example.test"]`) {
		t.Error(body)
	}

	r.do("POST", "/nodes/n1/certificates/acme/certificate", "")
	first := r.served()
	if got := fmt.Sprint(first.DNSNames); got != "[n1.example.test web.example.test]" {
		t.Errorf("the certificate is for %s", got)
	}
	r.Want([][3]string{
		{"POST /nodes/n1/certificates/acme/certificate", `null,"message":"Parameter verification failed.\n","errors":{"force":"Custom certificate exists but 'force' is not set."}`, ""},
		{"PUT /nodes/n1/certificates/acme/certificate", `null,"message":"Parameter verification failed.\n","errors":{"force":"Certificate is not due before`, ""},
	})

	a := NewAgent(r.Options, slog.New(slog.DiscardHandler))
	if plan := r.plan(a); len(plan) != 0 {
		t.Errorf("too early: %v", plan)
	}
	a.now = func() time.Time { return time.Now().Add(41 * time.Minute) } // of an hour
	for _, renewal := range r.plan(a) {
		r.Must(a.Apply(t.Context(), "config", renewal))
	}
	if second := r.served(); second.SerialNumber.Cmp(first.SerialNumber) == 0 {
		t.Error("the certificate was not renewed")
	}

	r.Put("nodes/n1/config", "acme: account=nobody,domains=n1.example.test\n")
	told := ""
	a.Tell = func(_ context.Context, e notification.Event) error { told = e.Text; return nil }
	a.tried = time.Time{}
	if plan := r.plan(a); len(plan) != 1 || a.Apply(t.Context(), "config", plan[0]) == nil || !strings.Contains(told, "'nobody' does not exist") {
		t.Errorf("%v, a renewal that fails is told as %q", plan, told)
	}
	if plan := r.plan(a); len(plan) != 0 {
		t.Errorf("tried again at once: %v", plan)
	}
	r.Put("nodes/n1/config", "acme: account=main,domains=n1.example.test\n")

	r.do("DELETE", "/nodes/n1/certificates/acme/certificate", "")
	if _, err := os.Stat(r.Tree.Mount.Path("nodes/n1/pveproxy-ssl.pem")); err == nil {
		t.Error("a revoked certificate is still there")
	}
	r.do("DELETE", "/cluster/acme/account/main", "")
	r.Want([][3]string{{"GET /cluster/acme/account", `[]}`, ""}})
}

func (r *rig) plan(a *Agent) []Renewal {
	r.Helper()
	w, err := a.Desired(view.Of(a.Tree), "config")
	r.Must(err)
	s, err := a.Observe(r.Context(), "config", w)
	r.Must(err)
	return a.Plan(w, s)
}

// served is the certificate that whoever connects is shown.
func (r *rig) served() *x509.Certificate {
	r.Helper()
	c, err := tls.Dial("tcp", r.Address, &tls.Config{InsecureSkipVerify: true})
	r.Must(err)
	defer c.Close()
	return c.ConnectionState().PeerCertificates[0]
}
