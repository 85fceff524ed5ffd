package methods

import (
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/oauth2-proxy/mockoidc"

	"etcpve/agents/access"
	"etcpve/agents/rest/resttest"
	"etcpve/plugins/realm/openid"
)

const page = "https://pve.example.org:8006"

// TestUsersOfAProviderComeIn goes to a provider and back, as a browser does.
func TestUsersOfAProviderComeIn(t *testing.T) {
	t.Parallel()
	provider, err := mockoidc.Run()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = provider.Shutdown() }()
	tree := resttest.NewTree(t)
	d := desk{tree, tree.Serve(Table(Options{Tree: tree.Mount, Node: "n1", Who: tree.Who, Late: 1, Realms: access.Realms{"openid": openid.Realm{Tree: tree.Mount}}, Log: slog.New(slog.DiscardHandler)})), nil}
	define := func(settings string) {
		d.Put("domains.cfg", "openid: sso\n\tissuer-url "+provider.Issuer()+"\n\tclient-id "+provider.ClientID+"\n\tclient-key "+provider.ClientSecret+
			"\n\tusername-claim username\n\tscopes email profile groups\n"+settings)
	}
	// visit logs a user in there, and returns what the user brings along.
	visit := func(groups ...string) []string {
		provider.QueueUser(&mockoidc.MockUser{Subject: "1", Email: "bea@example.org", PreferredUsername: "bea", Groups: groups})
		_, body := d.Ask("POST", "/api2/json/access/openid/auth-url", "Content-Type: application/x-www-form-urlencoded", url.Values{"realm": {"sso"}, "redirect-url": {page}})
		_, address, _ := strings.Cut(strings.NewReplacer(`\u0026`, "&").Replace(body), `"data":"`)
		address, _, _ = strings.Cut(address, `"`)
		browser := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
		answer, err := browser.Get(address)
		if err != nil {
			t.Fatalf("%v: %s", err, body)
		}
		defer answer.Body.Close()
		back, err := answer.Location()
		if err != nil || !strings.HasPrefix(back.String(), page) || !strings.Contains(address, "code_challenge_method=S256") {
			t.Fatalf("%s: %v, %v", address, back, err)
		}
		return []string{"redirect-url=" + page, "code=" + back.Query().Get("code"), "state=" + back.Query().Get("state")}
	}
	define("")
	if a := d.do("POST", "/access/openid/login", nil, visit()...); a.Status != 401 || strings.Contains(d.Read("user.cfg"), "bea") {
		t.Errorf("who is not in user.cfg: %+v", a)
	}
	define("\tautocreate 1\n\tgroups-claim groups\n\tgroups-autocreate 1\n\tgroups-overwrite 1\n")
	brought := visit("staff", "no name")
	if a := d.do("POST", "/access/openid/login", nil, brought...); a.Status != 200 || d.do("GET", "/access/permissions", a).Status != 200 {
		t.Errorf("the right way: %+v", a)
	}
	if text := d.Read("user.cfg"); !strings.Contains(text, "user:bea@sso:1:0:::bea@example.org:::\n") || !strings.Contains(text, "group:staff-sso:bea@sso::\n") || strings.Contains(text, "no name") {
		t.Error(text)
	}
	if a := d.do("POST", "/access/openid/login", nil, brought...); a.Status != 401 {
		t.Errorf("the same code again: %+v", a)
	}
	brought = visit()
	brought[2] = strings.Replace(brought[2], `"sso"`, `"pve"`, 1)
	if a := d.do("POST", "/access/openid/login", nil, brought...); a.Status != 401 {
		t.Errorf("another realm's state: %+v", a)
	}
	define("\tgroups-claim groups\n")
	d.Put("user.cfg", d.Read("user.cfg")+"group:admins-sso:::\ngroup:local-sso:bea@sso::\nacl:1:/:@admins-sso:Administrator:\n")
	wantAdministrator := func(when string, want bool, groups ...string) {
		t.Helper()
		a := d.do("POST", "/access/openid/login", nil, visit(groups...)...)
		if got := d.do("GET", "/access/users/ann@pve", a).Status == 200; a.Status != 200 || got != want {
			t.Errorf("%s: the login gives %d, and she is Administrator: %v; want 200 and %v", when, a.Status, got, want)
		}
	}
	wantAdministrator("in admins", true, "staff", "admins")
	asAdministrator := d.Read("user.cfg")
	wantAdministrator("without the claim", true)
	wantAdministrator("taken out of admins", false, "staff")
	d.Put("user.cfg", asAdministrator)
	wantAdministrator("after an old user.cfg was put back", false, "staff")
	if text := d.Read("user.cfg"); !strings.Contains(text, "group:local-sso:bea@sso:") || !strings.Contains(text, "group:staff-sso:bea@sso:") {
		t.Errorf("she has lost a group that is still listed, or one that the provider never gave:\n%s", text)
	}
	d.Put("user.cfg", strings.Replace(d.Read("user.cfg"), "bea@sso:1:", "bea@sso:0:", 1))
	if a := d.do("POST", "/access/openid/login", nil, visit("boss")...); a.Status != 401 || strings.Contains(d.Read("user.cfg"), "boss") {
		t.Errorf("a disabled user: %+v", a)
	}
	for issuer, want := range map[string]string{provider.Issuer(): `{"data":null`, provider.Issuer() + "/": "with or without the slash at the end"} {
		d.Put("domains.cfg", "openid: sso\n\tissuer-url "+issuer+"\n\tclient-id x\n")
		if _, body := d.Ask("GET", "/api2/json/access/domains/sso/check", resttest.Root, nil); !strings.Contains(body, want) {
			t.Errorf("%s: %s", issuer, body)
		}
	}
}
