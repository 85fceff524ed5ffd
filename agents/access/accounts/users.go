package accounts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"etcpve/agents/access"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout/pvefs"
)

// AddUser adds a user.
func (a Accounts) AddUser(ctx context.Context, name string, s Settings) error {
	err := a.edit(ctx, "create user", func(c *user.Config) error {
		if c.Users[name] != nil {
			return fmt.Errorf("user '%s' already exists", name)
		}
		c.Users[name] = &user.User{Enable: true, Tokens: map[string]*user.Token{}}
		return s.user(c, name)
	})
	if err != nil {
		return err
	}
	return a.confirm(ctx, s.memberships(name))
}

// ModifyUser changes a user. Groups replace those of before, unless they are to
// be appended.
func (a Accounts) ModifyUser(ctx context.Context, name string, s Settings) error {
	err := a.editOrRevoke(ctx, "update user", s.restricts(), func(c *user.Config) error {
		if c.Users[name] == nil {
			return fmt.Errorf("no such user ('%s')", name)
		}
		return s.user(c, name)
	})
	if err != nil {
		return err
	}
	return a.confirm(ctx, s.memberships(name))
}

// memberships returns the entries for the groups that settings give a user.
func (s Settings) memberships(name string) map[kept.Entry]bool {
	all := map[kept.Entry]bool{}
	for _, group := range s.list("groups") {
		all[kept.Membership(group, name)] = true
	}
	return all
}

// restricts reports whether settings can take access from a user or token.
func (s Settings) restricts() bool {
	return s["enable"] != "" || s["expire"] != "" || s["privsep"] != ""
}

// person writes what is known of somebody into a user.
func (s Settings) person(u *user.User) {
	s.truth("enable", &u.Enable)
	s.text("firstname", &u.First)
	s.text("lastname", &u.Last)
	s.text("email", &u.Email)
	s.text("comment", &u.Comment)
	s.text("keys", &u.Keys)
}

// user writes settings into a user.
func (s Settings) user(c *user.Config, name string) error {
	u, appended := c.Users[name], false
	s.person(u)
	s.truth("append", &appended)
	if _, given := s["groups"]; given && !appended {
		leaveGroups(c, name)
	}
	for _, group := range s.list("groups") {
		if c.Groups[group] == nil {
			return fmt.Errorf("no such group '%s'", group)
		}
		c.Groups[group].Users[name] = true
	}
	return s.number("expire", &u.Expire)
}

func leaveGroups(c *user.Config, name string) {
	for _, g := range c.Groups {
		delete(g.Users, name)
	}
}

// ErrNoUser is in the error of DeleteUser for a user who does not exist.
var ErrNoUser = errors.New("no such user")

// DeleteUser removes a user with all that belongs to the name but a password,
// which is the realm's. The mount removes the user's secrets in the same commit.
func (a Accounts) DeleteUser(ctx context.Context, name string) error {
	var tokens []string
	err := a.Tree.Together(ctx, "delete user "+name, func(tree pvefs.Tree) error {
		return Accounts{Tree: tree}.edit(ctx, "delete user", func(c *user.Config) error {
			u := c.Users[name]
			if u == nil {
				return fmt.Errorf("%w ('%s')", ErrNoUser, name)
			}
			tokens = slices.Sorted(maps.Keys(u.Tokens))
			delete(c.Users, name)
			leaveGroups(c, name)
			return nil
		})
	})
	if err != nil {
		return err
	}
	// Who gets the name later is somebody else.
	if err := a.removeFactor(ctx, name, ""); err != nil {
		return err
	}
	for _, token := range tokens {
		if err := a.keepSecret(ctx, access.Caller{User: name, Token: token}, ""); err != nil {
			return err
		}
	}
	return nil
}
