package ldap

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/go-ldap/ldap/v3"

	"etcpve/agents/access"
	"etcpve/agents/access/accounts"
	"etcpve/fixtures/directory"
)

// checkAccountsFollowTheController disables and replaces the synced user bob in an Active Directory.
func checkAccountsFollowTheController(t *testing.T, r Realm) {
	ctx, a, who := t.Context(), accounts.Accounts{Tree: r.Tree}, access.NewAuthenticator(r.Tree)
	definition := fmt.Sprintf("ad: corp\n\tmode ldaps\n\tcapath %s\n\tserver1 %s\n\tdomain %s\n\tbase_dn CN=Users,%s\n", r.Values["capath"], r.Values["server1"], directory.Domain, directory.ControllerBase)
	secret, err := a.AddToken(ctx, access.Caller{User: "bob@corp", Token: "ci"}, nil)
	if err := cmp.Or(err, os.WriteFile(r.Tree.Path(access.RealmFile), []byte(definition), 0o600)); err != nil {
		t.Error(err)
		return
	}
	sync := func() error {
		l, err := r.List(ctx)
		return cmp.Or(err, a.Sync(ctx, accounts.Sync{Realm: r.RealmConfig, Users: true}, l, accounts.Log{Printf: t.Logf, Warnf: t.Logf}))
	}
	confirm := func() error {
		l, e1 := r.List(ctx)
		_, e2 := a.ConfirmNamesakes(ctx, r.RealmConfig, l, accounts.Settings{"users": "bob@corp"})
		return cmp.Or(e1, e2)
	}
	login := func(password string) error {
		_, _, err := who.CheckPassword(ctx, access.Realms{"ad": Realm{Tree: r.Tree}}, "bob@corp", password)
		return err
	}
	token := func() error {
		_, err := who.VerifyToken("PVEAPIToken=bob@corp!ci=" + secret)
		return err
	}
	set := func(attribute, value string) {
		q := ldap.NewModifyRequest(accountDN("bob"), nil)
		q.Replace(attribute, []string{value})
		administer(t, r, func(c *connection) error { return c.Modify(q) })
	}
	want := func(when string, got error, want string) {
		t.Helper()
		if !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("%s: got %v, want %s", when, got, want)
		}
	}
	const works, isDisabled, isNamesake = "<nil>", "disabled or expired in the directory", "its UUID in the directory has changed"

	check := func() error {
		_, err := access.CheckUsers(ctx, r.Tree, r, r.RealmConfig)
		return err
	}
	set("userAccountControl", "514")
	want("the token of a disabled account after the daily check", cmp.Or(check(), token()), isDisabled)
	set("userAccountControl", "512")
	want("the token after the next one", cmp.Or(check(), token()), works)
	set("userAccountControl", "514")
	want("the token of a disabled account", cmp.Or(sync(), token()), isDisabled)
	set("userAccountControl", "512")
	want("the token once it is enabled", cmp.Or(sync(), token()), works)
	set("accountExpires", "132000000000000000") // in 2019
	want("the token of an expired account", cmp.Or(sync(), token()), isDisabled)
	set("accountExpires", "0")
	want("a login and the token before the next sync", cmp.Or(login("His alone 1"), token()), works)

	set("userAccountControl", "514")
	want("disabling him here too", cmp.Or(sync(), a.ModifyUser(ctx, "bob@corp", accounts.Settings{"enable": "0"})), works)
	set("userAccountControl", "512")
	want("the token of a user whom an administrator has disabled", cmp.Or(sync(), token()), "user 'bob@corp' is disabled")
	want("enabling him", cmp.Or(a.ModifyUser(ctx, "bob@corp", accounts.Settings{"enable": "1"}), token()), works)

	set("sAMAccountName", "bobby")
	set("userPrincipalName", "bob@"+directory.Domain)
	want("his login by userPrincipalName", cmp.Or(check(), token(), login("His alone 1")), works)
	set("userPrincipalName", "bobby@"+directory.Domain)
	want("the token once no account has his name", cmp.Or(check(), token()), "no longer in the directory")
	administer(t, r, func(c *connection) error {
		return addUser(c, "robert", "Another one 1", "userPrincipalName", "bob@"+directory.Domain)
	})
	want("the login of an account with his name as its userPrincipalName", login("Another one 1"), isNamesake)
	administer(t, r, func(c *connection) error {
		return cmp.Or(c.Del(ldap.NewDelRequest(accountDN("robert"), nil)), c.Del(ldap.NewDelRequest(accountDN("bob"), nil)), addUser(c, "bob", "The next one 1"))
	})
	want("a namesake's login", login("The next one 1"), isNamesake)
	want("the token after a sync", cmp.Or(sync(), token()), isNamesake)
	want("both after a confirmation", cmp.Or(confirm(), login("The next one 1"), token()), works)
}
