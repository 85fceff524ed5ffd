package wiring

import (
	"crypto/x509"
	"encoding/pem"
	"net/http"
	"net/url"
	"os/exec"
	"strings"
	"testing"
	"time"

	"etcpve/agents/access"
	"etcpve/cfs/format/authticket"
	"etcpve/cfs/format/user"
)

func TestANewPasswordEndsTheOtherSessions(t *testing.T) {
	d := newDesk(t)
	root := d.administrator()
	wantValid := func(what, session string, want bool) {
		t.Helper()
		if status, _ := d.request(session, "GET /version"); (status == http.StatusOK) != want {
			t.Errorf("%s: got the status %d, want it to be valid: %v", what, status, want)
		}
	}
	stolen := d.session("ann@pve")
	d.succeed(root, "PUT /access/password", "userid", "ann@pve", "password", "first password")
	wantValid("her session after root has set a password", stolen, false)
	wantValid("root's session", root, true)

	other := d.session("ann@pve")
	own := other
	d.await("a ticket of another second", func() bool { own = d.session("ann@pve"); return own[:50] != other[:50] })
	d.succeed(own, "PUT /access/password", "userid", "ann@pve", "password", "second password", "confirmation-password", "first password")
	wantValid("the session that has changed her password", own, true)
	wantValid("her other session", other, false)
	later := d.session("ann@pve")
	wantValid("a session that begins at once", later, true)

	hash, err := exec.Command("openssl", "passwd", "-6", "third password").Output()
	d.must(err)
	d.write(user.ShadowFile, "ann:"+strings.TrimSpace(string(hash))+":\n")
	wantValid("the spared session after an editor's change", own, false)
	wantValid("the later session after an editor's change", later, false)
	d.succeed("", "POST /access/ticket", "username", "ann@pve", "password", "third password")
}

// ticketOfAge returns a ticket that a user has got some time ago.
func (d *desk) ticketOfAge(name string, age time.Duration) string {
	d.Helper()
	block, _ := pem.Decode([]byte(d.people.Read("priv/authkey.key")))
	key, err := x509.ParsePKCS1PrivateKey(block.Bytes)
	d.must(err)
	ticket, err := authticket.Ticket{Prefix: authticket.LoginPrefix, Data: name, Made: time.Now().Add(-age)}.Sign(key)
	d.must(err)
	return ticket
}

// visitSession sends a request for /session, and returns the cookies that a browser has afterwards.
func (d *desk) visitSession(verb, cookies string) string {
	d.Helper()
	answer := d.Open(verb, "/session", "Cookie: "+cookies, nil)
	if answer.StatusCode != http.StatusOK {
		d.Fatalf("%s /session: %s", verb, answer.Status)
	}
	var kept []string
	for _, c := range answer.Cookies() {
		if c.Value != "" {
			kept = append(kept, c.Name+"="+c.Value)
		}
	}
	return strings.Join(kept, "; ")
}

func TestALogoutEndsAllTicketsOfItsSession(t *testing.T) {
	d := newDesk(t)
	first, ofScript := d.ticketOfAge("ann@pve", time.Hour), d.ticketOfAge("ann@pve", 30*time.Minute)
	copied := "PVEAuthCookie=" + url.QueryEscape(first)
	renewed := d.visitSession("GET", copied)
	if strings.HasPrefix(renewed, copied) {
		t.Fatal("the old ticket was not renewed")
	}
	if again := d.visitSession("GET", renewed); again != renewed {
		t.Errorf("a fresh ticket was renewed: %s", again)
	}
	d.succeed(d.administrator(), "POST /access/users", "userid", "later@pve")
	for _, e := range d.clusterLog(d.administrator(), "later@pve") {
		if strings.Contains(e.Message, "successful auth") {
			t.Errorf("a renewal was logged as a login: %+v", e)
		}
	}
	if left := d.visitSession("DELETE", renewed); left != "" {
		t.Errorf("the browser keeps %s", left)
	}
	for cookies, want := range map[string]int{copied: 401, renewed: 401, "PVEAuthCookie=" + url.QueryEscape(ofScript): 200} {
		if status, _ := d.request("Cookie: "+cookies, "GET /version"); status != want {
			t.Errorf("%.40s: got the status %d, want %d", cookies, status, want)
		}
	}
	if _, err := access.NewAuthenticator(d.tree).VerifyTicket(first); err == nil {
		t.Error("another server accepts the ended ticket")
	}
	d.succeed(d.session("ann@pve"), "GET /version")
	d.visitSession("DELETE", renewed) // a second logout has nothing to end
}

func TestAWrongConfirmationNamesItsField(t *testing.T) {
	d := newDesk(t)
	d.succeed(d.administrator(), "PUT /access/password", "userid", "ann@pve", "password", "first password")
	ann := d.session("ann@pve")
	status, body := d.request(ann, "POST /access/tfa/ann@pve", "type", "recovery", "password", "mistyped")
	if status != http.StatusUnauthorized || !strings.Contains(body, `"errors":{"password":"wrong password"}`) {
		t.Errorf("got %d %s, want 401 with the field", status, body)
	}
	d.succeed(ann, "POST /access/tfa/ann@pve", "type", "recovery", "password", "first password")
	if body := d.succeed(ann, "GET /access/tfa/ann@pve"); !strings.Contains(body, `"remaining":10`) {
		t.Errorf("got %s, want the number of recovery keys", body)
	}
	status, body = d.Ask("DELETE", "/api2/json/access/tfa/ann@pve/recovery", ann, url.Values{"password": {"first password"}})
	if status != http.StatusOK {
		t.Errorf("a removal with the password in its body: %d %s", status, body)
	}
}
