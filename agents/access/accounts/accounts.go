// Package accounts edits users, tokens, groups, roles, pools and ACLs.
//
// It validates each change, takes the cluster locks that other tools take, and rewrites only the
// affected lines. Callers check permissions.
package accounts

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"

	"etcpve/agents/access"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// Accounts are those of a tree.
type Accounts struct{ Tree pvefs.Tree }

// Settings are what is asked for, by the names that the API and the command line
// give it. What is absent stays as it is.
type Settings map[string]string

// text sets a text that was asked for.
func (s Settings) text(name string, to *string) {
	if value, ok := s[name]; ok {
		*to = value
	}
}

func (s Settings) truth(name string, to *bool) {
	if value, ok := s[name]; ok {
		*to, _ = schema.ParseBool(value)
	}
}

func (s Settings) number(name string, to *int64) error {
	value, ok := s[name]
	if !ok {
		return nil
	}
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil {
		return fmt.Errorf("%s: '%s' is not a number", name, value)
	}
	*to = n
	return nil
}

func (s Settings) list(name string) []string { return schema.SplitList(s[name]) }

// edit changes user.cfg. The error begins with what was to be done.
func (a Accounts) edit(ctx context.Context, what string, change func(*user.Config) error) error {
	return a.editOrRevoke(ctx, what, false, change)
}

// editOrRevoke is edit for a change that may revoke access, which must work in a full file too.
func (a Accounts) editOrRevoke(ctx context.Context, what string, revokes bool, change func(*user.Config) error) error {
	err := a.save(ctx, user.File, func(before string) (string, error) {
		after, err := user.Edit(before, change)
		if err == nil && len(after) > layout.MaxFile { // only root gets room at the cost of others' comments
			err = a.Tree.Check(ctx, user.File, []byte(before), []byte(after))
		}
		if err != nil {
			return "", err
		}
		return fit(after, revokes)
	})
	if err != nil {
		return fmt.Errorf("%s failed: %w", what, err)
	}
	return nil
}

// factors changes the second factors of users, if there are any. The file is
// written if change says that it did something.
func (a Accounts) factors(ctx context.Context, change func(user.Factors) bool) error {
	if _, err := a.Tree.Stat(user.FactorFile); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return a.Tree.Edit(ctx, user.FactorFile, func(text string) (string, error) {
		return user.EditFactors(text, func(f user.Factors) (bool, error) { return change(f), nil })
	})
}

// DeleteFactor takes a second factor from a user, or all if id is "", for good.
func (a Accounts) DeleteFactor(ctx context.Context, name, id string) error {
	return access.Revoking(ctx, a.Tree, kept.User.Named(name), func() error { return a.removeFactor(ctx, name, id) })
}

func (a Accounts) removeFactor(ctx context.Context, name, id string) error {
	found := false
	err := a.factors(ctx, func(f user.Factors) bool {
		found = f.Remove(name, id)
		return found
	})
	if err == nil && !found && id != "" {
		return fmt.Errorf("user '%s' has no second factor '%s'", name, id)
	}
	return err
}

// marked stands in the keys of a user who has second factors. Other tools go by it.
const marked = "x"

// MarkConverted removes a user's keys from user.cfg once they are second factors, unless they
// were changed meanwhile.
func (a Accounts) MarkConverted(ctx context.Context, name, keys string) error {
	return a.edit(ctx, "update user", func(c *user.Config) error {
		if u := c.Users[name]; u != nil && u.Keys == keys {
			u.Keys = marked
		}
		return nil
	})
}

// MarkFactors notes in user.cfg whether a user has second factors.
func (a Accounts) MarkFactors(ctx context.Context, name string, has bool) error {
	return a.edit(ctx, "update user", func(c *user.Config) error {
		switch u := c.Users[name]; {
		case u == nil:
		case has && u.Keys == "":
			u.Keys = marked
		case !has && u.Keys == marked:
			u.Keys = ""
		}
		return nil
	})
}
