package console

import (
	"bufio"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/front/fronttest"
	"etcpve/agents/qemu/live/monitor"
	"etcpve/agents/rest/resttest"
	"etcpve/fixtures/system"
)

// certify gives the node a certificate with a subject, which is its own authority.
func certify(r *resttest.Tree) {
	r.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	r.Must(err)
	template := &x509.Certificate{SerialNumber: big.NewInt(2), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
		Subject: pkix.Name{CommonName: "n1", OrganizationalUnit: []string{"Nodes, all"}}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	r.Must(err)
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	r.Must(err)
	certificate := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	r.Put("pve-root-ca.pem", certificate)
	r.Put("nodes/n1/pve-ssl.pem", certificate)
	r.Put("nodes/n1/pve-ssl.key", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})))
}

// proxy serves clients of SPICE until the end of the test.
func (r *rig) proxy() (address string) {
	r.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	r.Must(err)
	done := make(chan error, 1)
	serve := func(ctx context.Context, l net.Listener) error { Proxy{Options: r.Options}.serve(ctx, l); return nil }
	go func() { done <- fronttest.Serve(r.Context(), l, ProxyPort(""), nil, serve) }()
	r.Cleanup(func() { r.Must(<-done) })
	return l.Addr().String()
}

// A channel is a connection of a client, for one purpose.
type channel struct {
	Type int `json:"channel-type"`
}

const display = 2

// desktop is an X server that nobody sees. Its picture is a file in a directory.
func desktop(t *testing.T, dir string) (name string) {
	t.Helper()
	said, tell, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer said.Close()
	x := exec.Command("Xvfb", "-displayfd", "3", "-fbdir", dir, "-nolisten", "tcp", "-screen", "0", "800x600x24")
	x.ExtraFiles = []*os.File{tell}
	err = x.Start()
	tell.Close()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = x.Process.Kill(); _ = x.Wait() })
	number, err := bufio.NewReader(said).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	return ":" + strings.TrimSpace(number)
}

// TestTheViewerFileEscapesTheSubject: SPICE wants a backslash before a comma in the subject, and the
// file's format another one before that. Only newer viewers refuse a file without it.
func TestTheViewerFileEscapesTheSubject(t *testing.T) {
	const want = `host-subject=OU=Nodes\\, all,CN=n1` + "\n"
	status, file := newRig(t).Ask("POST", "/api2/spiceconfig/nodes/n1/spiceshell", resttest.Root, nil)
	if status != 200 || !strings.Contains(file, want) {
		t.Errorf("got status %d and this file, want the line %q in it:\n%s", status, want, file)
	}
}

// TestAScreenIsSeenBySPICE lets remote-viewer open what the API answers.
func TestAScreenIsSeenBySPICE(t *testing.T) {
	system.Test(t)
	r := newRig(t)
	r.Put("nodes/n1/qemu-server/100.conf", "name: web\nvga: qxl\n")
	if status, body := r.Ask("POST", "/api2/json/nodes/n1/qemu/100/spiceproxy", resttest.Ann, nil); status != 500 || !strings.Contains(body, "has no SPICE server") {
		t.Errorf("a VM without SPICE: %d %s", status, body)
	}
	r.boot("-vga", "qxl", "-spice", "unix=on,addr="+filepath.Join(r.Guests, "100.spice")+",seamless-migration=on")
	status, body := r.Ask("POST", "/api2/spiceconfig/nodes/n1/qemu/100/spiceproxy", resttest.Ann, nil)
	if status != 200 || !strings.HasPrefix(body, "[virt-viewer]\n") {
		t.Fatalf("%d %s", status, body)
	}
	set := map[string]string{}
	for line := range strings.Lines(body) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		set[key] = value
	}
	if set["proxy"] != "http://127.0.0.1:3128" {
		t.Errorf("the proxy is %s", set["proxy"])
	}
	// The port of the proxy is not free everywhere, all else is as it came.
	address := r.proxy()
	r.look(t, strings.Replace(body, "127.0.0.1:3128", address, 1))
	m, err := monitor.Dial(t.Context(), filepath.Join(r.Guests, "100.qmp"))
	r.Must(err)
	defer m.Close()
	isShown := func() bool {
		var server struct {
			Auth     string
			Channels []channel
		}
		r.Must(m.Run(t.Context(), "query-spice", nil, &server))
		if server.Auth != "spice" {
			t.Fatalf("the VM is open to everybody: %+v", server)
		}
		return slices.Contains(server.Channels, channel{display})
	}
	r.await("the channel of the display", isShown)
	for _, line := range []string{"CONNECT " + r.Address + " HTTP/1.1", "GET http://" + r.Address + "/ HTTP/1.1", "CONNECT x" + set["host"] + ":61000 HTTP/1.1"} {
		c, err := net.Dial("tcp", address)
		r.Must(err)
		fmt.Fprintf(c, "%s\r\n\r\n", line)
		answer := make([]byte, 12)
		if _, err := c.Read(answer); err != nil || string(answer) != "HTTP/1.0 403" {
			t.Errorf("%s: %q, %v", line, answer, err)
		}
		c.Close()
	}
	r.Put("user.cfg", "user:ann@pve:0:0:\n")
	r.await("the end of a disabled user's channel", func() bool { return !isShown() })
}
