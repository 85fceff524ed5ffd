package ldap

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"etcpve/agents/access"
)

// Lookup searches for each of some users, and returns the entries of those who exist. The realm's
// filters do not apply, as they do not to a login.
func (r Realm) Lookup(ctx context.Context, names []string) (map[string]access.Entry, error) {
	if r.Type == "ad" && r.Values["bind_dn"] == "" && r.Values["cert"] == "" {
		return nil, fmt.Errorf("an Active Directory cannot be searched without a bind_dn: %w", errors.ErrUnsupported)
	}
	c, err := r.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer c.close()
	if err := r.introduce(c); err != nil {
		return nil, err
	}
	base, err := r.base(c)
	if err != nil {
		return nil, err
	}
	if r.Type == "ad" { // whose users can log in from anywhere in the domain
		base = cmp.Or(domainOfDN.FindString(base), base)
	}
	entries := map[string]access.Entry{}
	for _, name := range names {
		e, err := r.findBy(c, base, r.UserAttribute(), name)
		if errors.Is(err, errNoUser) && r.Type == "ad" {
			e, err = r.findBy(c, base, "userPrincipalName", r.principal(name))
		}
		switch {
		case err == nil:
			entries[name] = e
		case !errors.Is(err, errNoUser):
			return nil, err
		}
	}
	return entries, nil
}
