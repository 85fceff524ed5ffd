package ldap

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/go-ldap/ldap/v3"

	"etcpve/agents/access"
	"etcpve/agents/access/accounts"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/directory"
	"etcpve/fixtures/system"
)

// administer calls a function with a connection of the realm's bind_dn.
func administer(t *testing.T, r Realm, change func(*connection) error) {
	t.Helper()
	c, err := r.connect(t.Context())
	if err == nil {
		defer c.close()
		err = r.introduce(c)
	}
	if err == nil {
		err = change(c)
	}
	if err != nil {
		t.Error(err)
	}
}

func accountDN(name string) string { return "CN=" + name + ",CN=Users," + directory.ControllerBase }

// addAccount adds a user or group, with pairs of attributes and values.
func addAccount(c *connection, name, class string, more ...string) error {
	q := ldap.NewAddRequest(accountDN(name), nil)
	q.Attribute("objectClass", []string{class})
	q.Attribute("sAMAccountName", []string{name})
	for pair := range slices.Chunk(more, 2) {
		q.Attribute(pair[0], pair[1:])
	}
	return c.Add(q)
}

func addUser(c *connection, name, password string, more ...string) error {
	var encoded []byte
	for _, unit := range utf16.Encode([]rune(`"` + password + `"`)) {
		encoded = binary.LittleEndian.AppendUint16(encoded, unit)
	}
	return addAccount(c, name, "user", append(more, "userAccountControl", "512", "unicodePwd", string(encoded))...)
}

// employ fills a domain: ann and bob, of whom ann is in the group inner, which is in outer.
func employ(c *connection) error {
	return errors.Join(addUser(c, "ann", "Hers alone 1", "mail", "ann@corp.example"), addUser(c, "bob", "His alone 1"),
		addAccount(c, "inner", "group", "member", accountDN("ann")), addAccount(c, "outer", "group", "member", accountDN("inner")))
}

// TestAnActiveDirectoryLetsItsPeopleIn with verified certificates, by each name that they know
// for themselves, with the groups that they are in.
func TestAnActiveDirectoryLetsItsPeopleIn(t *testing.T) {
	system.Test(t)
	dc, tree := directory.ServeController(t), pvefs.At(t.TempDir())
	settings := map[string]string{"server1": dc.Address, "domain": directory.Domain, "bind_dn": directory.Administrator, "password": directory.Passphrase,
		"verify": "1", "capath": dc.Authority, "sync_attributes": "email=mail", "filter": "(!(isCriticalSystemObject=TRUE))", "group_filter": "(!(isCriticalSystemObject=TRUE))"}
	realm := func(mode string) Realm {
		values := maps.Clone(settings)
		values["mode"] = mode
		return Realm{Tree: tree}.With(access.RealmConfig{ID: "corp", Type: "ad", Values: values}).(Realm)
	}
	dc.Inside(t, func() {
		administer(t, realm("ldaps"), employ)
		l, err := realm("ldap+starttls").List(t.Context())
		if err != nil {
			t.Error(err)
			return
		}
		s, err := accounts.NewSync(realm("ldaps").RealmConfig, []string{"corp"}, accounts.Settings{"scope": "both"})
		if err == nil {
			err = accounts.Accounts{Tree: tree}.Sync(t.Context(), s, l, accounts.Log{Printf: t.Logf, Warnf: t.Errorf})
		}
		if err != nil {
			t.Error(err)
		}
	})
	text, err := os.ReadFile(tree.Path(user.File))
	if err != nil {
		t.Fatal(err)
	}
	c := user.Parse(string(text))
	for _, group := range []string{"inner-corp", "outer-corp"} {
		if g := c.Groups[group]; g == nil || !slices.Equal(slices.Collect(maps.Keys(g.Users)), []string{"ann@corp"}) {
			t.Errorf("%s: %+v", group, g)
		}
	}
	if ann := c.Users["ann@corp"]; ann == nil || ann.Email != "ann@corp.example" || c.Users["bob@corp"] == nil {
		t.Errorf("user.cfg says\n%s", text)
	}
	for _, mode := range []string{"ldaps", "ldap+starttls", "ldap"} {
		var definition strings.Builder
		definition.WriteString("ad: corp\n\tmode " + mode + "\n")
		for key, value := range settings {
			if key != "password" {
				fmt.Fprintf(&definition, "\t%s %s\n", key, value)
			}
		}
		if err := os.WriteFile(tree.Path(access.RealmFile), []byte(definition.String()), 0o600); err != nil {
			t.Fatal(err)
		}
		who, realms := access.NewAuthenticator(tree), access.Realms{"ad": Realm{Tree: tree}}
		for name, want := range map[string]string{`ann`: "", `CORP\ann`: "", `ann@corp.example`: "", `corp\ann`: "", `bob`: "invalid credentials", `OTHER\ann`: "invalid credentials"} {
			if mode == "ldap" {
				want = "without TLS"
			}
			dc.Inside(t, func() {
				got, _, err := who.CheckPassword(t.Context(), realms, name+"@corp", "Hers alone 1")
				if want == "" && (err != nil || got.User != "ann@corp") || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
					t.Errorf("%s, %s: %v, %v; want %q", mode, name, got, err, want)
				}
			})
		}
	}
	dc.Inside(t, func() { checkAccountsFollowTheController(t, realm("ldaps")) })
	checkControllerOutage(t, dc, realm("ldaps"))
}
