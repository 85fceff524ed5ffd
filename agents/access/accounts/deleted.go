package accounts

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"slices"

	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout/pvefs"
)

// save changes user.cfg or domains.cfg. The file system takes an old version of either for an
// undo, and adding a deleted user again can give just those bytes. So what a change adds is
// declared new first.
func (a Accounts) save(ctx context.Context, file string, change func(before string) (string, error)) error {
	path, asked := file, map[kept.Entry]bool{}
	err := a.Tree.Edit(ctx, path, func(before string) (string, error) {
		records, err := a.records()
		if err != nil {
			return "", err
		}
		var stale map[kept.Entry]bool
		if file == user.File {
			stale = staleEntries(records, before)
			a.spareAbsentees(stale)
		}
		after, err := change(kept.Without(before, stale))
		if err != nil {
			return "", err
		}
		if clear(asked); file == user.File && len(records.List) > 0 {
			present := kept.Entries(before)
			for e := range kept.Entries(after) {
				if present[e] == 0 || stale[e] {
					asked[e] = true
				}
			}
		}
		return after, a.declareNew(ctx, file, before, after)
	})
	if err != nil {
		return err
	}
	return a.confirm(ctx, asked)
}

// staleEntries returns what deleted users and tokens have left in user.cfg. It has no effect and
// goes with the next change. The entries of deleted groups, roles, pools and guests stay: they may still
// restrict somebody.
func staleEntries(r *kept.Records, content string) map[kept.Entry]bool {
	stale := map[kept.Entry]bool{}
	for _, l := range r.Leftovers(content) {
		_, _, isACL := l.Grant()
		if t := l.Of.Object.Type(); !l.IsNoAccess() && t != kept.Guest && (!isACL || t == kept.User || t == kept.Token) {
			stale[l.Entry] = true
		}
	}
	return stale
}

// declareNew makes sure that no object which a change adds is taken for a deleted one.
func (a Accounts) declareNew(ctx context.Context, file, before, after string) error {
	if _, err := a.Tree.Stat(kept.Removed.Path(file)); err == nil && before == "" {
		// The file was removed a moment ago. An empty one confirms that its objects are gone.
		if err := a.Tree.SaveOver(file, nil, nil); err != nil && !errors.Is(err, pvefs.ErrChanged) {
			return err
		}
	}
	return a.editRecords(ctx, func(r *kept.Records) { r.DeclareNew(file, before, after) })
}

// confirm lets entries that were asked for count, though a deleted object had the same.
func (a Accounts) confirm(ctx context.Context, asked map[kept.Entry]bool) error {
	if len(asked) == 0 {
		return nil
	}
	return a.editRecords(ctx, func(r *kept.Records) { r.Confirm(asked) })
}

// revokeDangling removes ACL entries whose user, group, token or role does not exist any more, or is
// defined below them. With needsAll, it fails unless all that settings name are in the file.
func (a Accounts) revokeDangling(ctx context.Context, path string, s Settings, needsAll bool) error {
	holders := slices.Concat(s.list("users"), s.list("tokens"))
	for _, group := range s.list("groups") {
		holders = append(holders, "@"+group)
	}
	return a.Tree.Edit(ctx, user.File, func(before string) (string, error) {
		entries, drop := kept.Entries(before), map[kept.Entry]bool{}
		for _, who := range holders {
			for _, role := range s.list("roles") {
				g := user.Grant{Path: path, Who: who, Role: role}
				below, here := kept.ACL(g, true), kept.ACL(g, false)
				if needsAll && entries[below]+entries[here] == 0 {
					return "", errNoEntry
				}
				drop[below], drop[here] = true, true
			}
		}
		if needsAll && len(drop) == 0 {
			return "", errNoEntry
		}
		return kept.Without(before, drop), nil
	})
}

var errNoEntry = errors.New("no such ACL entry")

func (a Accounts) records() (*kept.Records, error) {
	content, err := a.Tree.ReadFile(kept.AccessFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return kept.ParseRecords(content)
}

// editRecords changes the records of deleted objects, if there are any. They are the file
// system's own, so they count against no user's limits.
func (a Accounts) editRecords(ctx context.Context, change func(*kept.Records)) error {
	ctx = pvefs.WithoutChecks(ctx)
	return a.Tree.Edit(ctx, kept.AccessFile, func(old []byte) ([]byte, error) {
		r, err := kept.ParseRecords(old)
		if err != nil || len(bytes.TrimSpace(old)) == 0 {
			return old, err
		}
		change(r)
		return r.Bytes(), nil
	})
}
