package accounts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/user"
	"etcpve/cfs/format/view"
)

// RestoreSecrets gives a token, or a user and the user's tokens, the secrets that an edit of user.cfg
// has taken away. from is the user's earlier name, or "". Newer secrets stay. It describes what it has restored.
func (a Accounts) RestoreSecrets(ctx context.Context, id, from string) (restored []string, err error) {
	accounts, e1 := a.accountsOf(id)
	records, e2 := a.records()
	if err := errors.Join(e1, e2); err != nil {
		return nil, err
	}
	vault := kept.NewVault(func(file string) string {
		content, failure := view.Of(a.Tree).Text(file)
		err = errors.Join(err, failure)
		return content
	})
	for _, account := range accounts {
		earlier := account
		if from != "" {
			earlier = account.WithOwner(kept.User.Named(from))
		}
		for _, s := range records.Restorable(account, earlier, vault) {
			if err == nil {
				err = a.addSecret(ctx, s)
			}
			if err != nil {
				return restored, err
			}
			restored = append(restored, fmt.Sprintf("restored the %s of %s '%s'", s.Name(), account.Type(), account.Name()))
		}
	}
	if restored == nil {
		return nil, fmt.Errorf("nothing to restore: no secret that '%s' lacks is kept; set a new one", id)
	}
	return restored, a.DiscardSecrets(ctx, id)
}

// DiscardSecrets ends the offer of RestoreSecrets, and the warning that names it.
func (a Accounts) DiscardSecrets(ctx context.Context, id string) error {
	accounts, err := a.accountsOf(id)
	if err != nil {
		return err
	}
	return a.editRecords(ctx, func(r *kept.Records) {
		for _, account := range accounts {
			r.ForgetRevoked(account)
		}
	})
}

// accountsOf returns the token with an ID, or the user followed by the user's tokens.
func (a Accounts) accountsOf(id string) ([]kept.Object, error) {
	content, err := view.Of(a.Tree).Text(user.File)
	if err != nil {
		return nil, err
	}
	all := slices.DeleteFunc(slices.Sorted(maps.Keys(kept.Defined(user.File, content))), func(o kept.Object) bool {
		return o != kept.Token.Named(id) && o.Owner() != kept.User.Named(id)
	})
	if len(all) == 0 {
		return nil, fmt.Errorf("no such user or token ('%s')", id)
	}
	slices.Reverse(all)
	return all, nil
}

func (a Accounts) addSecret(ctx context.Context, s kept.Secret) error {
	return a.Tree.Edit(ctx, s.File, func(content string) (string, error) {
		if kept.SecretsIn(s.File, content)[s.Owner] != "" {
			return content, nil
		}
		return kept.WithSecrets(s.File, content, map[string]string{s.Owner: s.Value})
	})
}
