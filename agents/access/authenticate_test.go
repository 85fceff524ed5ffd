package access

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcpve/cfs/layout/pvefs"
)

// The vectors were made with a key that openssl made, by
//
//	printf 'PVE:ann@pve:6A000000' | openssl dgst -sha1 -sign KEY | base64 -w0
//
// and the same for the others, with what they are bound to behind a colon.
const (
	vectorTime = 0x6A000000
	vectorKey  = `-----BEGIN PUBLIC KEY-----
MIGfMA0GCSqGSIb3DQEBAQUAA4GNADCBiQKBgQC2ziqE4iAiwOBQEqGbUJsnn85i
tfZG2VipfaWq+f7o4+LHBL6feeIagXkSgEmYpqpFSdhwRnQqswjlLVebr4f9pBW4
7c9JkOWGnCqyWiLFq6W5U4sMa7FxSeRTXse5wZaXJY6owoBtMuIzPXWxFV++0fpz
ZJZnqXulYiANnJM3mQIDAQAB
-----END PUBLIC KEY-----
`
	vectorTicket  = "PVE:ann@pve:6A000000::TbbG2OdsTGZRToOlF+2VRv7E4TtUJ+FLtklUH8wSQZqzZnyPxI9b91vgiwszml2hxGXCW0WfRKVyr0R6FKBJxiMXTU4Ea4VHMWfyuVh/gm5QlYWDH2RSV8jGKILEOHWpNGPcPsfMV3B5yEWNuMj/qYH3aL6/mHfwQjHtS9lyYo0="
	vectorPercent = "PVE:a%25b@pve:6A000000::pN/yNieT42vkd6GuB5Sm8GBjGwe+RKriC8aOWFGtCoAt+EjtpGMDbCsZ65nZevMAW81sQliowGx72evIgB/05N3uAew32NG8u8zy5sX8Vg7jWbjCVcA5HY/ZF+IxF8bLivuprWTiW3aTHxU7xUzGwF1qZv2O3bTXb20/DTc1YF4="
	vectorConsole = "PVEVNC:6A000000::HbkRWNEQ+SMOSkbQpNQJqqG9iAaus/7MxLKXgcr8Zj9otGS6Qio8ir4wu5rE4kJoc/OQop6L/k8e1ptLgcxk3lkUxfUKtj8fr+adgqxRROJqKT9sdudJp313j+3Re7QZwUYfbGpAdhEk92grflgv1NTeAp3k4jZ3LNwSpSggePg="
	vectorPort    = "PVEVNC:6A000000::GQ22paisLo8yobG4/Vzuy7ym/OfYCh4HdlLME/rk75YxIVS/82j/9IyMAiM2X954wqwjqa1tjxUaNO4Ht0ustZnpFvVX/i4I1IAde9Pa6QyohbeXC4e58DKmpPSZTTVpe7/fjbydQOVn7EguzWusdzWOsdtUMS7IfzRgU4lN2Zo="
	vectorTunnel  = "PVETUNNEL:6A000000::AK1hcLAr4y+yFy+B1aCI1JCJzTW0ueGTTOLpy5+hCM9LsCFBEkstIQhrBPLPjnBStshlfN+/0hqnI8fvEfwZ8vP7mEpMdCCkGwdz+mDA6nBTOAmV6K77ubO1vLkxskNb0MHCbQJfpdd/qVN7j8UkFROsm0fO1cBrejnjvGNB3sU="

	// With "a key\n" as the key of forms.
	vectorCSRF = "6A000000:NX8Ko9Wz3NNmeRHLeLy08j86DPma5EBuiqFgIsQi+U0"
)

const people = `user:ann@pve:1:0:
user:a%b@pve:1:0:
user:old@pve:0:0:
token:ann@pve!ci:0:1:
token:ann@pve!old:1000:1:
token:old@pve!ci:0:0:
`

// newTree returns an authenticator for a tree of these files, at the time of the vectors.
func newTree(t *testing.T, files map[string]string) *Authenticator {
	t.Helper()
	a := NewAuthenticator(pvefs.At(t.TempDir()))
	a.now = func() time.Time { return time.Unix(vectorTime, 0) }
	put(t, a, "user.cfg", people)
	for name, content := range files {
		put(t, a, name, content)
	}
	return a
}

func put(t *testing.T, a *Authenticator, name, content string) {
	t.Helper()
	if err := os.MkdirAll(a.tree.Path(filepath.Dir(name)), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := a.tree.Save(name, []byte(content)); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(a.tree.Path(name), a.now(), a.now()); err != nil {
		t.Fatal(err)
	}
}

// pass lets time pass.
func pass(a *Authenticator, d time.Duration) {
	then := a.now().Add(d)
	a.now = func() time.Time { return then }
}

func TestTicketsOfOpenSSLAreUnderstood(t *testing.T) {
	a := newTree(t, map[string]string{"authkey.pub": vectorKey, "pve-www.key": "a key\n"})
	if c, err := a.VerifyTicket(vectorTicket); err != nil || c != (Caller{User: "ann@pve"}) {
		t.Errorf("%v, %v", c, err)
	}
	if c, err := a.VerifyTicket(vectorPercent); err != nil || c != (Caller{User: "a%b@pve"}) {
		t.Errorf("%v, %v", c, err)
	}
	ann := Caller{User: "ann@pve"}
	bindings := map[Binding]string{
		{Console, ann, "/vms/100", ""}:                                 vectorConsole,
		{Console, ann, "/vms//100/", "5900"}:                           vectorPort,
		{Tunnel, Caller{User: "ann@pve", Token: "ci"}, "/vms/100", ""}: vectorTunnel,
	}
	for b, text := range bindings {
		for other, ticket := range bindings {
			if err := a.VerifyBoundTicket(ticket, b); (err == nil) != (ticket == text) {
				t.Errorf("the ticket for %+v is used for %+v: %v", other, b, err)
			}
		}
	}
	if token, err := a.CSRFToken("ann@pve"); err != nil || token != vectorCSRF {
		t.Errorf("%s, %v; want %s", token, err, vectorCSRF)
	}
	if err := a.VerifyCSRFToken("ann@pve", vectorCSRF); err != nil {
		t.Error(err)
	}
	for name, token := range map[string]string{"a%b@pve": vectorCSRF, "ann@pve": vectorCSRF[:20], "": ""} {
		if a.VerifyCSRFToken(name, token) == nil {
			t.Errorf("%s is good for '%s'", token, name)
		}
	}
}

func TestTicketsEnd(t *testing.T) {
	for _, c := range []struct {
		after time.Duration
		open  string // ticket, csrf, console
	}{
		{-6 * time.Minute, ""},
		{-4 * time.Minute, "ticket csrf"},
		{-10 * time.Second, "ticket csrf console"},
		{39 * time.Second, "ticket csrf console"},
		{41 * time.Second, "ticket csrf"},
		{119 * time.Minute, "ticket csrf"},
		{121 * time.Minute, ""},
	} {
		a := newTree(t, map[string]string{"authkey.pub": vectorKey, "pve-www.key": "a key\n"})
		pass(a, c.after)
		var open []string
		if _, err := a.VerifyTicket(vectorTicket); err == nil {
			open = append(open, "ticket")
		}
		if err := a.VerifyCSRFToken("ann@pve", vectorCSRF); err == nil {
			open = append(open, "csrf")
		}
		if err := a.VerifyBoundTicket(vectorConsole, Binding{Console, Caller{User: "ann@pve"}, "/vms/100", ""}); err == nil {
			open = append(open, "console")
		}
		if got := strings.Join(open, " "); got != c.open {
			t.Errorf("after %s: %q; want %q", c.after, got, c.open)
		}
	}
}

func TestForgedTicketsAreRefused(t *testing.T) {
	a := newTree(t, map[string]string{"authkey.pub": vectorKey})
	_, signature, _ := strings.Cut(vectorTicket, "::")
	for _, text := range []string{"", "::", "PVE", "PVE:::", "PVE::" + signature, "PVE:6A000000::" + signature,
		"PVE:root@pam:6A000000::" + signature, "PVE:ann%40pve:6A000000::" + signature, "PVE:ann@pve:6a000000::" + signature,
		"PVE:ann@pve:6A000001::" + signature, strings.TrimSuffix(vectorTicket, "="), vectorTicket + "::", vectorConsole,
		"PVE:x:ann@pve:6A000000::" + signature, "PVEVNC:ann@pve:6A000000::" + signature} {
		if c, err := a.VerifyTicket(text); err == nil {
			t.Errorf("%q proves %v", text, c)
		}
	}
}

// newKey returns a pair of keys as files.
func newKey(t *testing.T) (private, public string) {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 1024)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})),
		string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
}

func TestOpenSSLUnderstandsOurTickets(t *testing.T) {
	private, public := newKey(t)
	a := newTree(t, map[string]string{"priv/authkey.key": private, "authkey.pub": public})
	text, err := a.BoundTicket(Binding{Console, Caller{User: "ann@pve", Token: "ci"}, "vms/100", "5901"})
	if err != nil {
		t.Fatal(err)
	}
	plain, signature, _ := strings.Cut(text, "::")
	sum, err := base64.StdEncoding.DecodeString(signature)
	if plain != "PVEVNC:6A000000" || err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	put(t, a, "signature", string(sum))
	cmd := exec.CommandContext(context.Background(), "openssl", "dgst", "-sha1", "-verify", "authkey.pub", "-signature", "signature")
	cmd.Dir = a.tree.Dir()
	cmd.Stdin = strings.NewReader("PVEVNC:6A000000:ann@pve!ci:/vms/100:5901")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

func TestTheKeyBeforeIsGoodForWhatItSigned(t *testing.T) {
	private, public := newKey(t)
	a := newTree(t, map[string]string{"priv/authkey.key": private, "authkey.pub": public})
	ticket, err := a.Ticket("ann@pve")
	if err != nil {
		t.Fatal(err)
	}
	pass(a, time.Hour)
	_, next := newKey(t)
	put(t, a, "authkey.pub.old", public)
	put(t, a, "authkey.pub", next)
	if _, err := a.VerifyTicket(ticket); err != nil {
		t.Error(err)
	}
	pass(a, 10*time.Minute)
	if ticket, err = a.Ticket("ann@pve"); err != nil { // by somebody who kept the key
		t.Fatal(err)
	}
	if c, err := a.VerifyTicket(ticket); err == nil {
		t.Errorf("the old key still makes tickets for %v", c)
	}
}

func TestTicketsOfTheInactiveAreRefused(t *testing.T) {
	private, public := newKey(t)
	a := newTree(t, map[string]string{"priv/authkey.key": private, "authkey.pub": public})
	for _, name := range []string{"old@pve", "gone@pve", `!tfa!{"totp":true}`, "!tfa!ann@pve", "ann@pve!ci", ""} {
		ticket, err := a.Ticket(name)
		if err != nil {
			t.Fatal(err)
		}
		if c, err := a.VerifyTicket(ticket); err == nil {
			t.Errorf("%q: %v", name, c)
		}
	}
}

func TestTokens(t *testing.T) {
	a := newTree(t, map[string]string{"priv/token.cfg": "ann@pve!ci 11-22\n\nann@pve!old 1\nold@pve!ci 1\nann@pve!gone 1\nann@pve 1\nodd line here\n"})
	for header, want := range map[string]string{
		"PVEAPIToken=ann@pve!ci=11-22":   "",
		"PVEAPIToken ann@pve!ci=11-22":   "",
		"PVEAPIToken=ann@pve%21ci=11-22": "",
		"PVEAPIToken=ann@pve!ci=11-23":   "invalid token value",
		"PVEAPIToken=ann@pve!ci=":        "invalid token value",
		"PVEAPIToken=eve@pve!ci=":        "invalid token value",
		"PVEAPIToken=ann@pve=1":          "invalid token value",
		"PVEAPIToken=ann@pve!old=1":      "token 'old' access expired",
		"PVEAPIToken=ann@pve!gone=1":     "no such token 'gone' for user 'ann@pve'",
		"PVEAPIToken=old@pve!ci=1":       "user 'old@pve' is disabled",
		"PVEAPIToken=ann@pve!ci":         "no tokenid specified",
		"PVEAPIToken":                    "no API token specified",
		"Basic xyz":                      "no API token specified",
	} {
		got := ""
		c, err := a.VerifyToken(header)
		if err != nil {
			got = err.Error()
		}
		if got != want || want == "" && c != (Caller{User: "ann@pve", Token: "ci"}) {
			t.Errorf("%s: %v, %q; want %q", header, c, got, want)
		}
	}
}
