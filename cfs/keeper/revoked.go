package keeper

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/user"
)

// prepareRevocable prepares a save of a file whose secrets let somebody log in. Revoked secrets that it
// brings back are replaced at once, and the users whose passwords it changes lose their sessions.
func (k *Keeper) prepareRevocable(s save) (finish func() error, err error) {
	finishIdentity := nothing
	if !k.Repairing && k.isIdentity(s.path) {
		if finishIdentity, err = k.prepareIdentity(s); err != nil {
			return nil, err
		}
	}
	if s.removes || s.after == "" || s.after == s.before {
		return finishIdentity, nil
	}
	overwritten := kept.SecretsIn(s.path, k.lastContent(s))
	return func() error {
		err := errors.Join(finishIdentity(), k.replaceRevoked(s, overwritten))
		if s.path == user.ShadowFile {
			err = errors.Join(err, k.endSessions(overwritten))
		}
		return err
	}, nil
}

// lastContent returns what a save overwrites, also if the file was removed or emptied first, as tar and git do.
func (k *Keeper) lastContent(s save) string {
	if s.before != "" {
		return s.before
	}
	for version := range k.Past(s.path) {
		if version != "" {
			return version
		}
	}
	return ""
}

func (k *Keeper) replaceRevoked(s save, overwritten map[string]string) error {
	r, err := kept.ParseRevocations(k.read(kept.RevokedFile))
	if err != nil {
		return err
	}
	var revoked []kept.Secret
	saved := kept.SecretsIn(s.path, s.after)
	for _, owner := range slices.Sorted(maps.Keys(saved)) {
		if one := (kept.Secret{File: s.path, Owner: owner, Value: saved[owner]}); r.IsRevoked(one) {
			revoked = append(revoked, one)
		}
	}
	if revoked == nil {
		return nil
	}
	err = k.changeSecrets(revoked, func(one kept.Secret, now string) (string, bool) {
		return r.Replacement(one, overwritten[one.Owner]), now == one.Value
	})
	if err == nil {
		k.Report(fmt.Sprintf("%s was saved with revoked secrets, which were taken out again (%d)", s.path, len(revoked)))
	}
	return err
}

// endSessions ends those of the users who have another password hash than before.
func (k *Keeper) endSessions(before map[string]string) error {
	after := user.Hashes(k.read(user.ShadowFile))
	return k.edit(kept.RevokedFile, func(content string) (string, error) {
		return kept.EditRevocations(content, func(r *kept.Revocations) {
			for name, hash := range after {
				if before[name] != "" && before[name] != hash {
					r.EndSessions(name+"@pve", k.Now())
				}
			}
		})
	})
}
