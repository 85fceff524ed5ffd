package access

import (
	"context"
	"errors"
	"strings"
	"testing"
)

// plain is a realm in which everybody's password is the name.
type plain struct{ Realm }

func (plain) Authenticate(_ context.Context, name, password string) error {
	if name != password {
		return errors.New("wrong")
	}
	return nil
}

func TestPasswords(t *testing.T) {
	a := newTree(t, map[string]string{
		"domains.cfg":  "pve: pve\n\ttfa type=oath,digits=6\n\nldap: corp\n\tbase_dn x\n\tserver1 y\n\tuser_attr uid\n",
		"user.cfg":     people + "user:ann@pam:1:0:\nuser:bob@pam:1:0:\nuser:cat@pam:0:0:\nuser:ann@corp:1:0:\n",
		"priv/tfa.cfg": `{"users":{"bob@pam":{"webauthn":[{"info":{"id":"x"}}]},"ann@pam":{"totp":[]}}}`,
	})
	realms := Realms{"pam": plain{}, "pve": plain{}}
	for who, want := range map[string]string{
		"ann@pam ann":  "",
		"ann@pam bob":  "wrong",
		"ann@pam ":     "no password",
		"bob@pam bob":  "",
		"cat@pam cat":  "user 'cat@pam' is disabled",
		"dan@pam dan":  "no such user ('dan@pam')",
		"ann@corp ann": "by type 'ldap' is not supported",
		"ann@gone ann": "auth domain 'gone' does not exist",
		"ann ann":      "not a valid user ID",
	} {
		name, password, _ := strings.Cut(who, " ")
		c, _, err := a.CheckPassword(t.Context(), realms, name, password)
		if want == "" && (err != nil || c.User != name) || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v, %v; want %q", who, c, err, want)
		}
	}
}
