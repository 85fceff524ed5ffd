package access

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/user"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// searchKey identifies the settings that decide which users a search finds. A user whom other
// settings do not find has not left the directory.
func (r RealmConfig) searchKey() string {
	parts := []string{r.Type, r.UserAttribute()}
	for _, key := range []string{"server1", "server2", "domain", "base_dn", "bind_dn", "cert"} {
		parts = append(parts, r.Values[key])
	}
	return kept.Digest(strings.Join(parts, "\n"))
}

// foundBy returns the users whom the realm's present settings have found.
func (f Findings) foundBy(r RealmConfig) []string {
	if f.Search != r.searchKey() {
		return nil
	}
	return f.Found
}

// usersOf returns the sorted names of a realm's users in user.cfg.
func usersOf(tree pvefs.Tree, realm string) (names []string, err error) {
	content, err := view.Of(tree).Text(user.File)
	for id := range user.Parse(content).Users {
		if name, ok := strings.CutSuffix(id, "@"+realm); ok {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, err
}

// CheckUsers searches a directory for each user of its realm. It blocks those who have left it or are
// disabled there, unblocks those who are back, and returns a line for each change. If a search fails, nothing changes.
func CheckUsers(ctx context.Context, tree pvefs.Tree, d Directory, realm RealmConfig) (changes []string, err error) {
	names, err := usersOf(tree, realm.ID)
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		return nil, nil
	}
	findings, err := ReadFindings(tree, realm.ID)
	if err != nil {
		return nil, err
	}
	entries, err := d.Lookup(ctx, names)
	if errors.Is(err, errors.ErrUnsupported) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	foundBefore := findings.foundBy(realm)
	err = EditIdentities(ctx, tree, realm.ID, func(known *RealmIdentities) error {
		changes = nil
		for _, name := range names {
			_, wasFound := slices.BinarySearch(foundBefore, name)
			if block := known.blockAfterLookup(name, entries, wasFound); block != known.Blocked[name] {
				changes = append(changes, known.setBlock(realm.ID, name, block))
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return changes, noteFound(ctx, tree, realm, slices.Collect(maps.Keys(entries)))
}

// blockAfterLookup returns the block that a user has once the directory has returned some entries, or "".
func (r RealmIdentities) blockAfterLookup(name string, entries map[string]Entry, wasFound bool) Block {
	entry, isFound := entries[name]
	switch {
	case r.Blocked[name] == BlockNamesake: // only a sync sees whether several entries have the name
		return BlockNamesake
	case !isFound && wasFound:
		return BlockVanished
	case !isFound:
		return r.Blocked[name]
	case r.UUIDs[name] != "" && r.UUIDs[name] != entry.Identity():
		return BlockNamesake
	case entry.Disabled:
		return BlockDisabled
	}
	return ""
}

// setBlock blocks or unblocks a user, and returns a line for the log.
func (r RealmIdentities) setBlock(realm, name string, block Block) string {
	id := name + "@" + realm
	if block == "" {
		delete(r.Blocked, name)
		return fmt.Sprintf("unblock user '%s', who is active in the directory again", id)
	}
	r.Blocked[name] = block
	return fmt.Sprintf("block the tokens and sessions of '%s': %v", id, block.Explain(kept.User.Named(id), realm))
}

// noteFound adds users to those whom a realm's search has found, and forgets those who have left user.cfg.
func noteFound(ctx context.Context, tree pvefs.Tree, realm RealmConfig, found []string) error {
	users, err := usersOf(tree, realm.ID)
	if err != nil {
		return err
	}
	return EditFindings(ctx, tree, realm.ID, func(f Findings) Findings {
		all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(f.foundBy(realm), found))))
		return Findings{Search: realm.searchKey(), Found: slices.DeleteFunc(all, func(name string) bool {
			_, exists := slices.BinarySearch(users, name)
			return !exists
		})}
	})
}

// noteLogin looks a user up who has logged in before any check has found them, so that the next check can miss them.
func noteLogin(ctx context.Context, tree pvefs.Tree, d Directory, realm RealmConfig, name string) error {
	findings, err := ReadFindings(tree, realm.ID)
	if err != nil {
		return err
	}
	if slices.Contains(findings.foundBy(realm), name) {
		return nil
	}
	entries, err := d.Lookup(ctx, []string{name})
	if err != nil {
		return err
	}
	return noteFound(ctx, tree, realm, slices.Collect(maps.Keys(entries)))
}
