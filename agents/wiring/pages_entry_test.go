package wiring

import (
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/webauthn"
	browser "github.com/chromedp/chromedp"
	"github.com/oauth2-proxy/mockoidc"

	"etcpve/agents/rest/resttest"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/programs"
	"etcpve/fixtures/system"
)

// TestWaysIntoThePages: a key, a code and recovery keys besides the password, all enrolled in
// the pages, and a provider in its place.
func TestWaysIntoThePages(t *testing.T) {
	system.Test(t)
	v := visitLoopback(t)
	v.do(browser.Navigate(strings.Replace(v.url, "127.0.0.1", "localhost", 1))) // keys know names, no addresses
	v.write("datacenter.cfg", "webauthn: rp=test,id=localhost\n")
	v.plugIn()
	v.retriesRealms()
	v.acceptsConsentText()
	v.enter(visitorName)
	v.until(`document.cookie === ""`) // no script can take the ticket away
	v.do(browser.Reload())
	v.press(visitorName)
	v.press("My account")
	v.enroll("Security key or passkey", "description=stick")
	v.press("Second factor: + Authenticator app")
	v.until(`document.querySelector("dialog svg path")`)
	secret, err := browser.Run(v.at, browser.Evaluate[string](`document.querySelector("dialog code").textContent`))
	v.must(err)
	v.confirms("description=phone", "value="+v.code(secret, "now"))
	v.enroll("Recovery key")
	v.until(`document.querySelector("dialog pre")`)
	keys, err := browser.Run(v.at, browser.Evaluate[string](`document.querySelector("dialog pre").textContent`))
	v.must(err)
	v.press("Close")
	for kind, code := range map[string]string{"webauthn": "", "totp": "", "recovery": strings.ToUpper(strings.Fields(keys)[3])} {
		v.logOut(visitorName)
		v.signIn(visitorName)
		v.says("Second factor")
		v.set("kind", kind)
		if kind == "totp" { // only now, because it expires
			code = v.code(secret, "30 seconds")
		}
		if code != "" {
			v.until(`document.activeElement.name === "code"`)
			v.set("code", code)
		}
		v.press("Log in")
		v.until(`document.querySelector(".top > .drops")`)
	}
	v.comesByProvider()
}

// retriesRealms loses the list of realms, as a page does whose node restarts.
func (v *visitor) retriesRealms() {
	v.runsInEachPage(`{
		const real = window.fetch;
		window.fetch = (url, how) => (sessionStorage.lost === url ? Promise.reject(new TypeError()) : real(url, how));
	}`)
	v.script(`sessionStorage.lost = "/api2/json/access/domains"`)
	v.do(browser.Reload())
	v.says("No answer from the node")
	v.script(`sessionStorage.clear()`)
	v.does("Try again", "!No answer from the node", "realm=pve")
}

// acceptsConsentText sees the text in place of the login form, until it is accepted.
func (v *visitor) acceptsConsentText() {
	options := v.read("datacenter.cfg")
	for stored, shown := range map[string]string{"KipOdXIgZsO8ciBCZWZ1Z3RlKio=": "Nur für Befugte", "**Staff only** <script>": "Staff only"} {
		v.write("datacenter.cfg", options+"consent-text: "+stored+"\n")
		v.do(browser.Reload())
		v.until(`document.querySelector(".consent strong")?.textContent === %q && !document.querySelector("input")`, shown)
		v.press("I agree")
		v.until(`document.querySelector("input[name=username]")`)
	}
	v.write("datacenter.cfg", options)
}

// visitLoopback opens the pages of a node outside any lab, which reaches a provider on this machine's loopback.
func visitLoopback(t *testing.T) *visitor {
	t.Helper()
	v := newVisitor(t)
	n := &node{T: t, dir: v.dir, tree: pvefs.At(v.dir + "/pve"), run: t.TempDir()}
	n.mounted()
	programs.Install(t, v.dir, "pmxcfs")
	v.must(os.Symlink("pmxcfs", v.dir+"/pvecm"))
	v.must(exec.Command(v.dir+"/pvecm", "updatecerts", "--silent", "--mount", n.tree.Dir(), "--node", "n1").Run())
	l, err := net.Listen("tcp", "127.0.0.1:0")
	v.must(err)
	done := make(chan error, 1)
	go func() { done <- resttest.ServeTLS(t.Context(), n.env().newREST(slog.New(slog.DiscardHandler)), l) }()
	t.Cleanup(func() { v.must(<-done) })
	v.tree = n.tree
	v.addUser(visitorName, "/", "Administrator")
	v.open(l.Addr().String())
	return v
}

// plugIn gives the browser a key that says yes to everything.
func (v *visitor) plugIn() {
	v.Helper()
	_, err := browser.Call(v.at, webauthn.Enable, webauthn.EnableParams{})
	v.must(err)
	_, err = browser.Call(v.at, webauthn.AddVirtualAuthenticator, webauthn.AddVirtualAuthenticatorParams{Options: &webauthn.VirtualAuthenticatorOptions{
		Protocol: "ctap2", Transport: "usb", HasResidentKey: true, HasUserVerification: true, IsUserVerified: true, AutomaticPresenceSimulation: true}})
	v.must(err)
}

// enroll adds a second factor.
func (v *visitor) enroll(kind string, fields ...string) {
	v.Helper()
	v.press("Second factor: + " + kind)
	v.confirms(fields...)
}

// confirms ends a dialog that asks for the password too.
func (v *visitor) confirms(fields ...string) {
	v.Helper()
	v.does(append(fields, "password="+visitorPassword, "Save")...)
	v.until(`!document.querySelector("dialog [name=password]") || document.querySelector("dialog .failure")`)
	if v.number(`document.querySelectorAll("dialog .failure").length`) > 0 {
		v.Fatalf("the second factor was refused; the page says:\n%s", v.text())
	}
}

// code is what an app shows for a secret at a moment. A code is good once.
func (v *visitor) code(secret, moment string) string {
	v.Helper()
	code, err := exec.Command("oathtool", "--totp", "--now", moment, "--base32", secret).Output()
	v.must(err)
	return string(code[:3]) + " " + strings.TrimSpace(string(code[3:]))
}

// comesByProvider logs in without a password of this cluster's, and lands where she wanted.
func (v *visitor) comesByProvider() {
	v.Helper()
	provider, err := mockoidc.Run()
	v.must(err)
	v.Cleanup(func() { v.must(provider.Shutdown()) })
	v.write("domains.cfg", fmt.Sprintf("openid: sso\n\tissuer-url %s\n\tclient-id %s\n\tclient-key %s\n\tusername-claim username\n\tautocreate 1\n",
		provider.Issuer(), provider.ClientID, provider.ClientSecret))
	provider.QueueUser(&mockoidc.MockUser{Subject: "1", PreferredUsername: "bea"})
	v.logOut(visitorName)
	v.does("?Log in", "#/nodes")
	v.set("realm", "sso")
	v.press("Log in by sso")
	v.until(`document.querySelector(".top > .drops")?.textContent === "bea@sso" && location.hash === "#/nodes" && location.search === ""`)

	// A session that ends is renewed in another window, and this page stays.
	provider.QueueUser(&mockoidc.MockUser{Subject: "1", PreferredUsername: "bea"})
	v.does("#/account", "API tokens: Add", "tokenid=kept")
	v.endSession()
	v.says("Log in by sso")
	v.do(browser.Click(browser.CSS("dialog.login .main")))
	v.until(`!document.querySelector("dialog.login") && document.querySelector("[name=tokenid]").value === "kept"`)
}
