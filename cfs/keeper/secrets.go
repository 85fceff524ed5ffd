package keeper

import (
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/user"
)

// placesOf returns where the secrets of an object would be. Second factors come first, so that
// a password is never back without them.
func placesOf(o kept.Object) (places []kept.Secret) {
	switch name := o.Name(); o.Type() {
	case kept.User:
		places = append(places, kept.Secret{File: user.FactorFile, Owner: name})
		if short, ok := strings.CutSuffix(name, "@pve"); ok {
			places = append(places, kept.Secret{File: user.ShadowFile, Owner: short})
		}
	case kept.Token:
		places = append(places, kept.Secret{File: user.TokenFile, Owner: name})
	case kept.Realm:
		places = append(places, kept.Secret{File: "priv/realm/" + name + ".pw"}, kept.Secret{File: "priv/ldap/" + name + ".pw"})
	}
	return places
}

// secretsIn returns the secrets of a file by their owners. A realm's password has none.
func secretsIn(file, content string) map[string]string {
	all := map[string]string{}
	switch file {
	case user.FactorFile:
		f, _ := user.ParseFactors(content) // nobody can log in while it is unreadable
		for _, name := range f.Users() {
			all[name] = f.Export(name)
		}
	case user.ShadowFile:
		all = user.Hashes(content)
	case user.TokenFile:
		all = user.Secrets(content)
	default:
		all[""] = content
	}
	return all
}

// withSecrets returns the content of a file with other secrets; "" removes one.
func withSecrets(file, content string, values map[string]string) (string, error) {
	switch file {
	case user.FactorFile:
		return user.EditFactors(content, func(f user.Factors) (bool, error) {
			for name, value := range values {
				if f.Remove(name, ""); value != "" {
					if err := f.Import(name, value); err != nil {
						return false, err
					}
				}
			}
			return true, nil
		})
	case user.ShadowFile, user.TokenFile:
		set := map[string]func(content, owner, value string) string{user.ShadowFile: user.SetHash, user.TokenFile: user.SetSecret}[file]
		for _, owner := range slices.Sorted(maps.Keys(values)) {
			content = set(content, owner, values[owner])
		}
		return content, nil
	}
	return orRemove(values[""])
}

// A vault reads each file of secrets once.
type vault struct {
	k     *Keeper
	files map[string]map[string]string
}

func (k *Keeper) vault() vault { return vault{k, map[string]map[string]string{}} }

func (v vault) in(file string) map[string]string {
	if v.files[file] == nil {
		v.files[file] = secretsIn(file, v.k.read(file))
	}
	return v.files[file]
}

// of returns the secrets that an object has now.
func (v vault) of(o kept.Object) (all []kept.Secret) {
	for _, s := range placesOf(o) {
		if s.Value = v.in(s.File)[s.Owner]; s.Value != "" {
			all = append(all, s)
		}
	}
	return all
}

// removeSecrets takes secrets out of their files, unless they were replaced by others.
func (k *Keeper) removeSecrets(list []kept.Secret) error {
	return k.changeSecrets(list, func(s kept.Secret, now string) (string, bool) { return "", now == s.Value })
}

// restoreSecrets puts secrets back into their files, unless there are newer ones.
func (k *Keeper) restoreSecrets(list []kept.Secret) error {
	return k.changeSecrets(list, func(s kept.Secret, now string) (string, bool) { return s.Value, now == "" })
}

func (k *Keeper) changeSecrets(list []kept.Secret, change func(s kept.Secret, now string) (value string, ok bool)) error {
	var files []string
	for _, s := range list {
		if !slices.Contains(files, s.File) {
			files = append(files, s.File)
		}
	}
	for _, file := range files {
		err := k.edit(file, func(content string) (string, error) {
			now, values := secretsIn(file, content), map[string]string{}
			for _, s := range list {
				if value, ok := change(s, now[s.Owner]); ok && s.File == file {
					values[s.Owner] = value
				}
			}
			if len(values) == 0 {
				return content, nil
			}
			return withSecrets(file, content, values)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
