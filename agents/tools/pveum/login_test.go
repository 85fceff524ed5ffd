package pveum

import (
	"os"
	"strings"
	"testing"

	"etcpve/agents/access"
	"etcpve/cfs/layout/pvefs"
)

// typed runs a command to which somebody types.
func typed(t *testing.T, tree pvefs.Tree, line, input string) string {
	t.Helper()
	var out, err strings.Builder
	toolAt(tree).Run(t.Context(), strings.Fields(line), strings.NewReader(input), &out, &err)
	return out.String() + err.String()
}

func TestPasswordsOpen(t *testing.T) {
	tree := pvefs.At(newTree(t))
	agent := access.NewAgent(access.Options{Tree: tree, Node: "n1"})
	if err := agent.Apply(t.Context(), "", access.Replacement{}); err != nil {
		t.Fatal(err)
	}
	const asked = "Enter new password: \nRetype new password: \n"
	for _, c := range []struct{ line, input, want string }{
		{"user add ann@pve --password first-one", "", ""},
		{"user add bob@pve", "", ""},
		{"user add cat@corp --password long-enough", "", "auth domain 'corp' does not exist\n"},
		{"passwd ann@pve", "second-one\nsecond-one\n", asked},
		{"passwd ann@pve", "third-one\nthird-two\n", asked + "passwords do not match\n"},
		{"passwd ann@pve", "short\nshort\n", asked + "password: must be 8 to 64 bytes long\n"},
		{"passwd eve@pve", "", "no such user ('eve@pve')\n"},
		{"ticket ann@pve --password first-one", "", "authentication failure: invalid credentials\n"},
		{"ticket bob@pve --password first-one", "", "authentication failure: invalid credentials\n"},
		{"ticket ann --realm pve --path / --privs Sys.Audit --password second-one", "", "Permission check failed (/, Sys.Audit)\n"},
		{"acl modify / --users ann@pve --roles PVEAuditor", "", ""},
		{"ticket ann@pve --path / --privs Sys.Audit --password second-one", "", ""},
	} {
		if got := typed(t, tree, c.line, c.input); got != c.want {
			t.Errorf("%s: %q; want %q", c.line, got, c.want)
		}
	}
	ticket := strings.TrimSpace(strings.TrimPrefix(typed(t, tree, "ticket ann@pve", "second-one\n"), "Enter password: "))
	ticket = strings.Fields(ticket)[0]
	if c, err := access.NewAuthenticator(tree).VerifyTicket(ticket); err != nil || c.User != "ann@pve" {
		t.Errorf("%s: %v, %v", ticket, c, err)
	}
	if got := typed(t, tree, "ticket ann@pve --password "+ticket, ""); !strings.HasPrefix(got, "PVE:ann@pve:") {
		t.Errorf("a ticket for a ticket: %s", got)
	}
	if got := typed(t, tree, "ticket bob@pve --password "+ticket, ""); got != "authentication failure: the ticket belongs to another user, 'ann@pve'\n" {
		t.Error(got)
	}
	pveum(t, tree, "user delete ann@pve")
	if text := read(t, tree, "priv/shadow.cfg"); text != "" {
		t.Errorf("left is %s", text)
	}
}

func TestSecondFactors(t *testing.T) {
	tree := pvefs.At(newTree(t))
	if err := access.NewAgent(access.Options{Tree: tree, Node: "n1"}).Apply(t.Context(), "", access.Replacement{}); err != nil {
		t.Fatal(err)
	}
	const factors = `{"users":{"ann@pve":{"totp":[{"id":"a1","description":"phone"},{"id":"a2","description":"key"}],"totp-locked":true},"bob@pam":{}}}`
	if err := os.WriteFile(tree.Path("priv/tfa.cfg"), []byte(factors), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range [][2]string{
		{"user tfa list", "ann@pve:\n    totp:     a1\n        phone\n\n    totp:     a2\n        key\n"},
		{"user add ann@pve --password long-enough", ""},
		{"ticket ann@pve --password long-enough", "the user also needs a second factor: add --otp TYPE:VALUE\n255"},
		{"user tfa unlock ann@pve", ""},
		{"user tfa delete ann@pve --id a1", ""},
		{"user tfa delete ann@pve --id a1", "user 'ann@pve' has no second factor 'a1'\n255"},
		{"user tfa list ann@pve", "totp:     a2\n    key\n"},
		{"user tfa list bob@pam", ""},
	} {
		if got := pveum(t, tree, c[0]); got != c[1] {
			t.Errorf("%s: %q; want %q", c[0], got, c[1])
		}
	}
	if got := read(t, tree, "priv/tfa.cfg"); got != `{"users":{"ann@pve":{"totp":[{"id":"a2","description":"key"}]},"bob@pam":{}}}` {
		t.Error(got)
	}
}

func TestRealms(t *testing.T) {
	tree := pvefs.At(newTree(t))
	const ldap = "ldap: corp\n\tbase_dn dc=example\n\tmode ldap\n\tserver1 127.0.0.1\n\tuser_attr uid\n"
	for _, c := range []struct{ line, want, file string }{
		{"realm list --noborder", "realm type comment                           tfa\npam   pam  Linux PAM standard authentication\npve   pve  Proxmox VE authentication server\n", ""},
		{"realm add corp --type ldap --server1 127.0.0.1 --mode ldap --base_dn dc=example --user_attr uid --password geheim", "", ldap + "\n"},
		{"realm add corp --type ad --server1 x --domain y", "add auth server failed: domain 'corp' already exists\n255", ldap + "\n"},
		{"realm add new --type ldap --server1 127.0.0.1 --mode ldap", "add auth server failed: ", ldap + "\n"},
		{"realm add new --type pve", "add auth server failed: unable to create builtin type 'pve'\n255", ldap + "\n"},
		{"realm modify corp --default 1", "", ldap + "\tdefault 1\n\n"},
		{"realm modify pve --default 1 --comment our~own:", "", ldap + "\npve: pve\n\tcomment our own%3A\n\tdefault 1\n\n"},
		{"realm modify pve --comment x --digest 00", "update auth server failed: detected modified configuration - file changed by other user? Try again\n255",
			ldap + "\npve: pve\n\tcomment our own%3A\n\tdefault 1\n\n"},
		{"realm list --noborder --noheader", "corp ldap\npam  pam  Linux PAM standard authentication\npve  pve  our own:\n", ldap + "\npve: pve\n\tcomment our own%3A\n\tdefault 1\n\n"},
		{"realm delete corp", "", "pve: pve\n\tcomment our own%3A\n\tdefault 1\n\n"},
		{"realm delete pam", "delete auth server failed: domain 'pam' is built in and cannot be deleted\n255", "pve: pve\n\tcomment our own%3A\n\tdefault 1\n\n"},
	} {
		if got := pveum(t, tree, c.line); got != c.want && !(strings.HasSuffix(c.want, ": ") && strings.HasPrefix(got, c.want)) {
			t.Errorf("%s: %q; want %q", c.line, got, c.want)
		}
		text, err := os.ReadFile(tree.Path("domains.cfg"))
		if err != nil && c.file != "" || string(text) != c.file {
			t.Errorf("%s: %v, the file is\n%s", c.line, err, text)
		}
		_, err = os.Stat(tree.Path("priv/realm/corp.pw"))
		if is := strings.Contains(c.file, "corp"); is != (err == nil) {
			t.Errorf("%s: password: %v", c.line, err)
		}
	}
}
