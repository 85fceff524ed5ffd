package tokenpolicy

import (
	"cmp"
	"errors"
	"time"

	"etcpve/cfs/format/datacenter"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/user"
)

// A Tree is a configuration tree, such as a *view.View. A missing file has the text "".
type Tree interface {
	Text(path string) (string, error)
}

// ForSave returns the check for the token lines of a user.cfg that is saved into a tree, or nil if
// there is nothing to check.
//
// Tokens that only come back are not new, and pass: those of a tree's first user.cfg, which is
// being restored or moved in, and a deleted token whose line is written again as it was.
// A token counts as getting a new secret while priv/token.cfg has none for it.
func ForSave(t Tree, now func() time.Time) (user.TokenCheck, error) {
	options, err := t.Text(datacenter.File)
	if err != nil {
		return nil, err
	}
	policy := Of(datacenter.Parse(options))
	if policy == (Policy{}) {
		return nil, nil
	}
	present, e1 := t.Text(user.File)
	removed, e2 := t.Text(kept.Removed.Path(user.File)) // editors and git remove a file before they write it
	secrets, e3 := t.Text(user.TokenFile)
	deleted, e4 := t.Text(kept.AccessFile)
	records, e5 := kept.ParseRecords([]byte(deleted))
	if err := errors.Join(e1, e2, e3, e4, e5); err != nil {
		return nil, err
	}
	content := cmp.Or(present, removed)
	if content == "" {
		return nil, nil
	}
	before, secretOf, gone := tokenLines(content), user.Secrets(secrets), records.Open()
	return func(line user.Record, after user.Token) error {
		id := line.Field(0)
		old := gone[kept.Token.Named(id)]
		if before[id] == nil && old != nil && old.WasDefinedBy(line) {
			return nil
		}
		return policy.Check(Change{Before: before[id], After: after, IsNewSecret: secretOf[id] == ""}, now())
	}, nil
}

// tokenLines returns the tokens of user.cfg by their IDs, also those whose user is missing.
func tokenLines(content string) map[string]*user.Token {
	all := map[string]*user.Token{}
	user.CheckTokens(content, func(line user.Record, t user.Token) error {
		all[line.Field(0)] = &t
		return nil
	})
	return all
}
