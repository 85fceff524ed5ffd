package accounts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"uuid"

	"etcpve/agents/access"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout/draft"
	"etcpve/cfs/layout/txdir"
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

// An absentToken is a token that does not exist. Clients know it by the first words of the error.
type absentToken access.Caller

func (id absentToken) Error() string {
	return fmt.Sprintf("no such token '%s' for user '%s'", id.Token, id.User)
}

// DeleteUser removes a user with all that belongs to the name but a password,
// which is the realm's. The mount removes the user's secrets in the same commit.
func (a Accounts) DeleteUser(ctx context.Context, name string) error {
	var tokens []string
	err := txdir.Together(ctx, a.Tree, "delete user "+name, func(tree string) error {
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
	// Who gets the name later is somebody else, in a tree that is no mount too.
	if err := a.DeleteFactor(ctx, name, ""); err != nil {
		return err
	}
	for _, token := range tokens {
		if err := a.keepSecret(ctx, access.Caller{User: name, Token: token}, ""); err != nil {
			return err
		}
	}
	return nil
}

// AddToken adds a token to a user and returns its secret, which is shown to
// nobody again.
func (a Accounts) AddToken(ctx context.Context, id access.Caller, s Settings) (secret string, err error) {
	return a.token(ctx, "generating token", id, false, func(u *user.User) (renew bool, err error) {
		if u.Tokens[id.Token] != nil {
			return false, fmt.Errorf("token '%s' already exists", id)
		}
		t := &user.Token{Privsep: true}
		u.Tokens[id.Token] = t
		return true, s.token(t)
	})
}

// ModifyToken changes a token. If it is to have a new secret, that is returned.
func (a Accounts) ModifyToken(ctx context.Context, id access.Caller, s Settings) (secret string, err error) {
	return a.token(ctx, "updating token info", id, s.restricts(), func(u *user.User) (renew bool, err error) {
		t := u.Tokens[id.Token]
		if t == nil {
			return false, absentToken(id)
		}
		for _, name := range s.list("delete") {
			switch name {
			case "comment":
				t.Comment = ""
			case "expire":
				t.Expire = 0
			case "privsep":
				t.Privsep = true
			default:
				return false, fmt.Errorf("no such option '%s'", name)
			}
		}
		s.truth("regenerate", &renew)
		return renew, s.token(t)
	})
}

func (s Settings) token(t *user.Token) error {
	s.truth("privsep", &t.Privsep)
	s.text("comment", &t.Comment)
	return s.number("expire", &t.Expire)
}

// token changes a token and, if that says so, its secret. The secret comes second: who
// was refused the token because somebody else has just made it leaves that one alone.
func (a Accounts) token(ctx context.Context, what string, id access.Caller, revokes bool, change func(*user.User) (renew bool, err error)) (secret string, err error) {
	renew := false
	err = a.editOrRevoke(ctx, what, revokes, func(c *user.Config) (err error) {
		u := c.Users[id.User]
		if u == nil {
			return fmt.Errorf("no such user ('%s')", id.User)
		}
		renew, err = change(u)
		return err
	})
	if absent, ok := errors.AsType[absentToken](err); ok {
		return "", absent
	}
	if err != nil || !renew {
		return "", err
	}
	secret = uuid.NewV4().String()
	if err := a.keepSecret(ctx, id, secret); err != nil {
		return "", fmt.Errorf("%s: the token was created, but its secret could not be stored: %w", what, err)
	}
	return secret, nil
}

// keepSecret writes the secret of a token, or removes it if it is "".
func (a Accounts) keepSecret(ctx context.Context, id access.Caller, secret string) error {
	return draft.Edit(ctx, filepath.Join(a.Tree, user.TokenFile), 0o600, func(text string) (string, error) {
		return user.SetSecret(text, id.String(), secret), nil
	})
}

// DeleteToken removes a token. That revokes its secret for good: an old user.cfg that is put back
// does not revive it.
func (a Accounts) DeleteToken(ctx context.Context, id access.Caller) error {
	_, err := a.token(ctx, "deleting token", id, true, func(u *user.User) (bool, error) {
		if u.Tokens[id.Token] == nil {
			return false, absentToken(id)
		}
		delete(u.Tokens, id.Token)
		return false, nil
	})
	if err != nil {
		return err
	}
	return errors.Join(a.keepSecret(ctx, id, ""), a.editRecords(ctx, func(r *kept.Records) {
		if old := r.Open()[kept.Token.Named(id.String())]; old != nil {
			old.Secrets = nil
		}
	}))
}
