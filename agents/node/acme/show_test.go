package acme

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/acme"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/rest/resttest"
	"etcpve/cfs/format/hostcheck"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/system"
)

// publicDir returns a directory that the user nobody can enter.
func publicDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := errors.Join(os.Chmod(dir, 0o755), os.Chmod(filepath.Dir(dir), 0o755)); err != nil {
		t.Fatal(err)
	}
	return dir
}

// TestAProviderGetsItsVariables with a script that reads its input as Proxmox's does: the
// record's text, then lines NAME=VALUE.
func TestAProviderGetsItsVariables(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root: the script is run as nobody")
	}
	root := publicDir(t)
	dir := filepath.Join(root, hostcheck.ProxmoxACME)
	const script = `read -r text; while IFS= read -r line; do export "$line"; done; echo "$* $text $CF_Token $CF_Email" >&2; exit 1`
	if err := errors.Join(os.MkdirAll(dir+"/dnsapi/dns_cf.sh", 0o755), os.WriteFile(dir+"/proxmox-acme", []byte(script), 0o644)); err != nil {
		t.Fatal(err)
	}
	for data, want := range map[string]string{
		"Q0ZfVG9rZW49Pz8/Pj4+CkNGX0VtYWlsPWFiCg==": "setup cf n1.example.org proof ???>>> ab",
		"Q0ZfVG9rZW49Pz8_Pj4-CkNGX0VtYWlsPWFiCg":   "setup cf n1.example.org proof ???>>> ab",
		"CF_Token=plain":                           "setup cf n1.example.org proof plain",
		"%%":                                       "expected lines NAME=VALUE in base64",
	} {
		p := proof{domain: domain{Options{Root: root, Run: host.System{}}}, at: "n1.example.org", plugin: method.Record{"api": "cf", "data": data}}
		if err := p.record(t.Context(), "setup", "proof"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("data %s: got %v, want %s", data, err, want)
		}
	}
}

func TestAPluginWithoutItsProviderWarns(t *testing.T) {
	tree := resttest.NewTree(t)
	tree.Put("usr/share/proxmox-acme/dnsapi/dns_ovh.sh", "")
	tree.Put("usr/share/acme.sh/dnsapi/dns_pdns.sh", "")
	methods := Table(Options{Tree: tree.Mount, Node: "n1", Root: tree.Mount.Dir()})
	for _, api := range []string{"nsupdate", "ovh", "pdns", "cf"} {
		warning := ""
		_, err := method.Use(t.Context(), methods, "POST", "/cluster/acme/plugins", &method.Call{Caller: method.Administrator, Rights: method.All{},
			Values: map[string]string{"type": "dns", "id": api, "api": api}, Warn: func(text string) { warning = text }})
		if err != nil || strings.Contains(warning, "libproxmox-acme-plugins") != (api == "cf") {
			t.Errorf("%s: got the warning %q and the error %v", api, warning, err)
		}
	}
}

// TestARateLimitFailsWithTheTextOfTheCA has the answer of Let's Encrypt.
func TestARateLimitFailsWithTheTextOfTheCA(t *testing.T) {
	const detail = "too many certificates (5) already issued for this exact set of identifiers in the last 168h0m0s"
	for _, retryAfter := range []string{"120000", time.Now().Add(33 * time.Hour).UTC().Format(http.TimeFormat)} {
		ca := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Replay-Nonce", "nonce")
			if r.Method != http.MethodPost {
				fmt.Fprintf(w, `{"newNonce":"https://%s/nonce","newOrder":"https://%[1]s/order"}`, r.Host)
				return
			}
			w.Header().Set("Retry-After", retryAfter)
			w.WriteHeader(http.StatusTooManyRequests)
			fmt.Fprintf(w, `{"type":"urn:ietf:params:acme:error:rateLimited","detail":%q}`, detail)
		}))
		defer ca.Close()
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		c := domain{Options{Tree: pvefs.At(t.TempDir())}}.ask(ca.URL)
		c.HTTPClient, c.Key, c.KID = ca.Client(), key, acme.KeyID(ca.URL+"/account")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := c.AuthorizeOrder(ctx, acme.DomainIDs("n1.example.test")); err == nil || !strings.Contains(err.Error(), detail) || ctx.Err() != nil {
			t.Errorf("Retry-After: %s: got %v and %v, want the CA's text without waiting", retryAfter, err, ctx.Err())
		}
	}
}

// TestAProviderOfDebiansACMESh needs that package, which Debian 12 lacks. ACME_SH may name a directory
// into which "dpkg -x" has unpacked it.
func TestAProviderOfDebiansACMESh(t *testing.T) {
	system.Test(t)
	d := domain{Options{Root: os.Getenv("ACME_SH"), Run: host.System{}}}
	if hostcheck.FindDNSProvider(d.root(), "acmeproxy") != hostcheck.ACMESh {
		t.Skip("the package acme.sh is not on this machine")
	}
	if os.Getuid() != 0 {
		t.Skip("needs root: the script is run as nobody")
	}
	requests := make(chan string, 10)
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if _, password, _ := r.BasicAuth(); password != "a=b $c" {
			http.Error(w, "wrong password", http.StatusUnauthorized)
			return
		}
		requests <- r.URL.Path + " " + string(body)
		_, _ = w.Write(body)
	}))
	defer provider.Close()
	run := func(step, password string) error {
		argv, err := d.providerCommand(step, "acmeproxy", "n1.example.test")
		if err != nil {
			return err
		}
		input := "proof\nACMEPROXY_ENDPOINT=" + provider.URL + "\nACMEPROXY_USERNAME=u\nACMEPROXY_PASSWORD=" + password + "\n"
		_, err = d.Run.Run(t.Context(), host.Command{Argv: slices.Concat(nobody, argv), Stdin: []byte(input)})
		return err
	}
	for step, path := range map[string]string{"setup": "/present", "teardown": "/cleanup"} {
		if err := run(step, "a=b $c"); err != nil || len(requests) != 1 {
			t.Fatalf("%s: got %d requests and the error %v", step, len(requests), err)
		}
		if got, want := <-requests, path+` {"fqdn": "_acme-challenge.n1.example.test.", "value": "proof"}`; got != want {
			t.Errorf("%s: got the request %s, want %s", step, got, want)
		}
	}
	if err := run("setup", "wrong"); err == nil {
		t.Error("a record that the provider has refused counts as added")
	}
	all, err := d.describeProviders()
	if cloudflare := fmt.Sprint(all["cf"]); err != nil || !strings.Contains(cloudflare, "name:CloudFlare") || !strings.Contains(cloudflare, "CF_Token:") {
		t.Errorf("got %s, %v; want the name and the fields of Cloudflare", cloudflare, err)
	}
}
