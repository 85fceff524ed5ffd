package accounts

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"etcpve/agents/access"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/user"
)

// UserOf returns the user whom a provider's claims mean.
func UserOf(r access.RealmConfig, claims map[string]any) (string, error) {
	claim := r.Values["username-claim"]
	if claim == "" {
		claim = "sub"
	}
	name, _ := claims[claim].(string)
	if other := map[string]string{"subject": "sub", "username": "preferred_username"}[claim]; name == "" && other != "" {
		name, _ = claims[other].(string)
	}
	id := name + "@" + r.ID
	switch {
	case name == "":
		return "", fmt.Errorf("username-claim: the provider did not send a string claim named '%s'", claim)
	case !user.IsUser(id):
		return "", fmt.Errorf("username-claim: the OpenID provider sent '%s', which is not a valid user name", id)
	}
	return id, nil
}

// Arrive brings a user's groups to what a provider claims, and makes the user first if the
// realm wants that.
func (a Accounts) Arrive(ctx context.Context, r access.RealmConfig, id string, claims map[string]any) error {
	return a.edit(ctx, "login", func(c *user.Config) error {
		if c.Users[id] == nil {
			if r.Values["autocreate"] != "1" || r.Unknown != "" {
				return fmt.Errorf("no such user ('%s')", id)
			}
			u := &user.User{Enable: true, Groups: map[string]bool{}, Tokens: map[string]*user.Token{}}
			c.Users[id] = u
			rules := UserKeys()
			for claim, into := range map[string]struct {
				key string
				to  *string
			}{"email": {"email", &u.Email}, "given_name": {"firstname", &u.First}, "family_name": {"lastname", &u.Last}} {
				if value, ok := claims[claim].(string); ok && rules[into.key].Check(value) == nil {
					*into.to = value
				}
			}
		}
		claim := r.Values["groups-claim"]
		if claim == "" || r.Unknown != "" || !user.FitsInList(id) {
			return nil
		}
		if claims[claim] == nil { // keep the memberships: Entra ID omits the claim for a user with more than 200 groups
			return nil
		}
		groups, ok := claims[claim].([]any)
		if only, isString := claims[claim].(string); isString { // as some providers send a single group
			groups = []any{only}
		} else if !ok {
			return errors.New("groups-claim: the OpenID provider did not send this claim as a list of groups; check the claim's name")
		}
		return a.followClaim(ctx, c, r, id, groupNames(r, groups))
	})
}

// groupNames returns the names that the groups of a claim have here. Like Proxmox VE, it skips invalid ones.
func groupNames(r access.RealmConfig, claimed []any) (names []string) {
	for _, one := range claimed {
		name := strings.TrimSpace(fmt.Sprint(one)) + "-" + r.ID
		if name != "-"+r.ID && schema.CheckFormat("pve-groupid", name) == nil {
			names = append(names, name)
		}
	}
	return names
}

// followClaim puts a user into the groups that the provider lists, and takes the user out of those that it
// has listed before. Other memberships are the administrator's, and stay unless the realm has groups-overwrite.
func (a Accounts) followClaim(ctx context.Context, c *user.Config, r access.RealmConfig, id string, listed []string) error {
	findings, err := access.ReadFindings(a.Tree, r.ID)
	if err != nil {
		return err
	}
	for name, g := range c.Groups {
		isManaged := r.Values["groups-overwrite"] == "1" || slices.Contains(findings.Claimed[name], id)
		if isManaged && !slices.Contains(listed, name) {
			delete(g.Users, id)
		}
	}
	hasJoined := false
	for _, name := range listed {
		if c.Groups[name] == nil && r.Values["groups-autocreate"] == "1" {
			c.Groups[name] = &user.Group{Users: map[string]bool{}}
		}
		if g := c.Groups[name]; g != nil && !g.Users[id] {
			g.Users[id], hasJoined = true, true
		}
	}
	err = access.EditFindings(ctx, a.Tree, r.ID, func(f access.Findings) access.Findings { return withClaim(f, c, id, listed) })
	if hasJoined { // a login that gains nothing must also work without quorum
		return err
	}
	return nil
}

// withClaim adds the groups that are listed for a user, and forgets the users and groups that no longer
// exist. A membership that has ended stays, so that it ends again after an old user.cfg is put back.
func withClaim(f access.Findings, c *user.Config, id string, listed []string) access.Findings {
	claimed := map[string][]string{}
	for name := range c.Groups {
		users := slices.DeleteFunc(slices.Clone(f.Claimed[name]), func(other string) bool { return c.Users[other] == nil })
		if slices.Contains(listed, name) && !slices.Contains(users, id) {
			users = append(users, id)
		}
		if len(users) > 0 {
			claimed[name] = users
		}
	}
	return access.Findings{Claimed: claimed}
}
