// Package ldap authenticates and lists the users of an LDAP or Active Directory realm. It only reads
// from the server, and its errors name the realm setting that is wrong.
package ldap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/go-ldap/ldap/v3"

	"etcpve/agents/access"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/layout/pvefs"
)

// A Realm is one that domains.cfg defines.
type Realm struct {
	Tree pvefs.Tree // has the password by which the server is asked
	access.RealmConfig
	dialer dialFunc // replaces the network in tests
}

// With returns the realm that a definition means.
func (r Realm) With(c access.RealmConfig) access.Realm { return Realm{r.Tree, c, r.dialer} }

var (
	errInvalid = errors.New("invalid credentials")
	errNoUser  = errors.New("the directory has no user")
)

// Authenticate returns why a password does not prove a user: the server is asked to let
// the user in by it.
func (r Realm) Authenticate(ctx context.Context, name, password string) error {
	_, err := r.login(ctx, name, password, false)
	return err
}

// Identify is Authenticate, and returns the entry that the password proves.
func (r Realm) Identify(ctx context.Context, name, password string) (access.Entry, error) {
	return r.login(ctx, name, password, true)
}

func (r Realm) login(ctx context.Context, name, password string, needsEntry bool) (e access.Entry, err error) {
	if password == "" { // which servers take for somebody who wants to stay unknown
		return e, errInvalid
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	e, err = r.bind(ctx, name, password, needsEntry)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return e, fmt.Errorf("realm '%s': the LDAP server did not respond in time: %w", r.ID, err)
	}
	return e, err
}

func (r Realm) bind(ctx context.Context, name, password string, needsEntry bool) (e access.Entry, err error) {
	c, err := r.connect(ctx)
	if err != nil {
		return e, unavailable(err)
	}
	defer c.close()
	var id string
	if r.Type != "ad" {
		if e, err = r.find(c, name); err != nil {
			return e, err
		}
		id = e.DN
	} else {
		id = r.principal(name)
	}
	switch err = c.Bind(id, password); {
	case ldap.IsErrorWithCode(err, ldap.LDAPResultInvalidCredentials):
		return e, errInvalid
	case err == nil && needsEntry && r.Type == "ad":
		return r.findPrincipal(c, id)
	case errors.Is(ctx.Err(), context.Canceled): // a client must not get free guesses by hanging up on slow answers
	case err != nil && isOutage(err):
		return e, unavailable(c.explain(err))
	}
	return e, c.explain(err)
}

// principal returns the name under which an Active Directory lets a user in.
func (r Realm) principal(name string) string {
	if strings.Contains(name, "@") {
		return name
	}
	return name + "@" + r.Values["domain"]
}

func unavailable(err error) error { return fmt.Errorf("%w: %w", access.ErrUnavailable, err) }

// isOutage reports whether a bind has failed without the server's verdict on the password.
func isOutage(err error) bool {
	_, hasCode := errors.AsType[*ldap.Error](err)
	return !hasCode || ldap.IsErrorAnyOf(err, ldap.ErrorNetwork, ldap.LDAPResultBusy, ldap.LDAPResultUnavailable,
		ldap.LDAPResultStrongAuthRequired, ldap.LDAPResultConfidentialityRequired)
}

// find returns the entry of a user of an LDAP realm.
func (r Realm) find(c *connection, name string) (access.Entry, error) {
	if err := r.introduce(c); err != nil {
		return access.Entry{}, unavailable(err)
	}
	return r.findBy(c, r.Values["base_dn"], r.UserAttribute(), name)
}

// findPrincipal returns the entry that an Active Directory has let in as NAME@domain. The server
// prefers a userPrincipalName to an account name, and looks in the whole domain.
func (r Realm) findPrincipal(c *connection, id string) (access.Entry, error) {
	base, err := r.base(c)
	if err != nil {
		return access.Entry{}, unavailable(err)
	}
	base = cmp.Or(domainOfDN.FindString(base), base)
	e, err := r.findBy(c, base, "userPrincipalName", id)
	if errors.Is(err, errNoUser) {
		account, _, _ := strings.CutLast(id, "@")
		return r.findBy(c, base, "sAMAccountName", account)
	}
	return e, err
}

// domainOfDN matches the domain components at the end of a DN.
var domainOfDN = lazyregexp.New(`(?i)\bdc=[^,]+(?:, *dc=[^,]+)*$`)

// findBy returns the first entry below a base in which an attribute has a value.
func (r Realm) findBy(c *connection, base, attribute, value string) (access.Entry, error) {
	filter := fmt.Sprintf("(%s=%s)", attribute, ldap.EscapeFilter(value))
	found, err := c.Search(ldap.NewSearchRequest(base, ldap.ScopeWholeSubtree, ldap.NeverDerefAliases, 0, 0, false, filter, accountAttributes, nil))
	switch {
	case err != nil:
		return access.Entry{}, unavailable(r.unlisted("base_dn", base, c.explain(err)))
	case len(found.Entries) == 0:
		return access.Entry{}, fmt.Errorf("%w with %s '%s'", errNoUser, attribute, value)
	}
	return newEntry(found.Entries[0]), nil
}

// introduce tells the server who asks: the realm's bind_dn, or nobody.
func (r Realm) introduce(c *connection) error {
	dn := r.Values["bind_dn"]
	if dn == "" || r.Values["cert"] != "" && r.Values["certkey"] != "" {
		return nil
	}
	password, err := r.password()
	if err != nil {
		return err
	}
	err = c.Bind(dn, password)
	if ldap.IsErrorWithCode(err, ldap.LDAPResultInvalidCredentials) {
		return fmt.Errorf("server '%s' rejected the bind_dn '%s' or its password", c.server, dn)
	}
	if err != nil {
		return fmt.Errorf("bind_dn '%s': %w", dn, c.explain(err))
	}
	return nil
}

// password is that of bind_dn: one that is being set, or the one that is kept.
func (r Realm) password() (string, error) {
	if password := r.Values["password"]; password != "" {
		return password, nil
	}
	for _, dir := range []string{"priv/realm", "priv/ldap"} { // the latter is where old clusters have it
		text, err := r.Tree.ReadFile(filepath.Join(dir, r.ID+".pw"))
		if err == nil {
			line, _, _ := strings.Cut(string(text), "\n")
			return strings.TrimSuffix(line, "\r"), nil
		}
		if !errors.Is(err, os.ErrNotExist) {
			return "", err
		}
	}
	return "", fmt.Errorf("realm '%s' has a bind_dn but no password: set it with pveum realm modify %s --password", r.ID, r.ID)
}

// SetPassword refuses: passwords are changed where they are known.
func (r Realm) SetPassword(context.Context, string, string) error {
	return fmt.Errorf("passwords of realm '%s' must be changed in the directory (LDAP or Active Directory)", r.ID)
}

// Forget does nothing: the directory keeps its user.
func (Realm) Forget(context.Context, string) error { return nil }

// Check returns why the server could not be asked about users. It changes nothing.
func (r Realm) Check(ctx context.Context) error {
	c, err := r.connect(ctx)
	if err != nil {
		return err
	}
	defer c.close()
	if err := r.introduce(c); err != nil {
		return err
	}
	base, err := r.base(c)
	if err != nil || r.Type == "ad" && r.Values["bind_dn"] == "" { // which shows nothing to strangers
		return err
	}
	_, err = c.Search(ldap.NewSearchRequest(base, ldap.ScopeBaseObject, ldap.NeverDerefAliases, 1, 0, false, "(objectClass=*)", []string{"1.1"}, nil))
	return r.unlisted("base_dn", base, c.explain(err))
}

// base is where users are. An Active Directory says so itself.
func (r Realm) base(c *connection) (string, error) {
	if base := r.Values["base_dn"]; base != "" || r.Type != "ad" {
		return base, nil
	}
	root, err := c.Search(ldap.NewSearchRequest("", ldap.ScopeBaseObject, ldap.NeverDerefAliases, 1, 0, false, "(objectClass=*)", []string{"defaultNamingContext"}, nil))
	if err != nil {
		return "", c.explain(err)
	}
	if len(root.Entries) == 0 || root.Entries[0].GetAttributeValue("defaultNamingContext") == "" {
		return "", fmt.Errorf("server '%s' does not announce a default search base: set 'base_dn'", c.server)
	}
	return root.Entries[0].GetAttributeValue("defaultNamingContext"), nil
}

func (r Realm) unlisted(key, dn string, err error) error {
	if err != nil {
		return fmt.Errorf("%s '%s': %w", key, dn, err)
	}
	return nil
}
