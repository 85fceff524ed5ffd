package access

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/user"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// parsedRevocations are what kept.RevokedFile comes to.
type parsedRevocations struct {
	all *kept.Revocations
	err error
}

func (a *Authenticator) readRevocations() (*kept.Revocations, error) {
	parsed, err := view.ParsedFile(view.Of(a.tree), kept.RevokedFile, func(text string) (p parsedRevocations) {
		p.all, p.err = kept.ParseRevocations(text)
		return p
	})
	if errors.Is(err, fs.ErrNotExist) {
		return &kept.Revocations{}, nil
	}
	if err != nil {
		return nil, err
	}
	return parsed.all, parsed.err
}

// refuseRevoked returns an error for a revoked secret. The file system takes those out of their files,
// but only after the save, and only on a node of this release.
func (a *Authenticator) refuseRevoked(s kept.Secret) error {
	r, err := a.readRevocations()
	if err != nil {
		return err
	}
	if r.IsRevoked(s) {
		return fmt.Errorf("the %s in %s was revoked; set a new one", s.Name(), s.File)
	}
	return nil
}

// refuseRevokedPassword is refuseRevoked for the password of a user of the realm pve.
func (a *Authenticator) refuseRevokedPassword(name string) error {
	content, err := view.Of(a.tree).Text(user.ShadowFile)
	if err != nil {
		return err
	}
	hash, _ := user.Hash(content, name)
	return a.refuseRevoked(kept.Secret{File: user.ShadowFile, Owner: name, Value: hash})
}

// editRevocations changes them. They count against no user's limits.
func editRevocations(ctx context.Context, tree pvefs.Tree, change func(*kept.Revocations)) error {
	if err := tree.MkdirAll(kept.Dir); err != nil {
		return err
	}
	return tree.Edit(pvefs.WithoutChecks(ctx), kept.RevokedFile, func(content string) (string, error) {
		return kept.EditRevocations(content, change)
	})
}

func secretsOf(tree pvefs.Tree, account kept.Object) (all []kept.Secret, err error) {
	all = kept.NewVault(func(file string) string {
		content, failure := view.Of(tree).Text(file)
		err = errors.Join(err, failure)
		return content
	}).Of(account)
	return all, err
}

// Revoking makes a change, and revokes the secrets of a user or token that it has removed or replaced.
// No old copy of the files brings them back.
func Revoking(ctx context.Context, tree pvefs.Tree, account kept.Object, change func() error) error {
	before, err := secretsOf(tree, account)
	if err != nil {
		return err
	}
	if err := change(); err != nil {
		return err
	}
	after, err := secretsOf(tree, account)
	if err == nil {
		err = editRevocations(ctx, tree, func(r *kept.Revocations) { r.Revoke(before, after) })
	}
	if err != nil {
		return fmt.Errorf("the change was made, but an old copy of the files can bring the earlier secret back: %w", err)
	}
	return nil
}

// ChangePassword calls set, revokes the user's old password, and ends the user's sessions. The one
// that makes the change goes on: session is what SessionOf returns for its ticket, or "".
func (a *Authenticator) ChangePassword(ctx context.Context, name, session string, set func() error) error {
	spare := func(r *kept.Revocations, isChanging bool) {
		r.Sessions[name] = kept.SessionEnd{From: r.Sessions[name].From, Spared: session, IsChanging: isChanging}
	}
	if err := editRevocations(ctx, a.tree, func(r *kept.Revocations) { spare(r, true) }); err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx) // a client that hangs up must not keep the sessions open
	isSet := false
	failure := Revoking(ctx, a.tree, kept.User.Named(name), func() error {
		err := set()
		isSet = err == nil
		return err
	})
	err := editRevocations(ctx, a.tree, func(r *kept.Revocations) {
		if isSet {
			r.EndSessions(name, a.now())
		}
		spare(r, false)
	})
	if isSet && err != nil {
		err = fmt.Errorf("the password was changed, but the user's sessions may go on: %w", err)
	}
	return errors.Join(failure, err)
}

// SessionOf identifies a ticket without revealing it.
func SessionOf(ticket string) string { return kept.Digest(ticket) }
