package accounts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/access"
	"etcpve/agents/kit/lock"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// always are the realms that exist without being written down, each of the type
// that is its name.
var always = []string{"pam", "pve"}

// AddRealm adds a realm.
func (a Accounts) AddRealm(ctx context.Context, id string, s Settings) error {
	return a.realm(ctx, "add auth server", id, s, func(d *section.Document) error {
		if _, exists := d.Section(id); exists || slices.Contains(always, id) {
			return fmt.Errorf("domain '%s' already exists", id)
		}
		if slices.Contains(always, s["type"]) {
			return fmt.Errorf("unable to create builtin type '%s'", s["type"])
		}
		if err := d.Add(s["type"], id); err != nil {
			return err
		}
		return configure(d, id, s)
	})
}

// ModifyRealm changes a realm.
func (a Accounts) ModifyRealm(ctx context.Context, id string, s Settings) error {
	return a.realm(ctx, "update auth server", id, s, func(d *section.Document) error {
		if _, exists := d.Section(id); !exists && slices.Contains(always, id) {
			if err := d.Add(id, id); err != nil {
				return err
			}
		} else if !exists {
			return fmt.Errorf("domain '%s' does not exist", id)
		}
		for _, key := range s.list("delete") {
			if err := d.Set(id, key); err != nil {
				return err
			}
		}
		return configure(d, id, s)
	})
}

// DeleteRealm removes a realm. Its users stay, and cannot log in any more.
func (a Accounts) DeleteRealm(ctx context.Context, id string) error {
	return a.realm(ctx, "delete auth server", id, Settings{"delete": "password"}, func(d *section.Document) error {
		if slices.Contains(always, id) {
			return fmt.Errorf("domain '%s' is built in and cannot be deleted", id)
		}
		if _, exists := d.Section(id); !exists {
			return fmt.Errorf("domain '%s' does not exist", id)
		}
		return d.Remove(id)
	})
}

// realm changes domains.cfg, if that is still the file that was asked about, and after it
// the bind password, so that a refused change leaves the password alone.
func (a Accounts) realm(ctx context.Context, what, id string, s Settings, change func(*section.Document) error) error {
	// The lock is for the passwords, which are written beside the file.
	err := lock.With(ctx, a.Tree, lock.File(access.RealmFile), func(ctx context.Context) error {
		err := a.save(ctx, access.RealmFile, func(text string) (string, error) {
			if digest := s["digest"]; digest != "" && digest != layout.Digest(text) {
				return "", errors.New("detected modified configuration - file changed by other user? Try again")
			}
			d := section.ParseDocument(text, "")
			err := change(d)
			return d.String(), err
		})
		if password, given := s["password"]; err == nil && (given || slices.Contains(s.list("delete"), "password")) {
			return a.keepRealmPassword(id, password)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("%s failed: %w", what, err)
	}
	return nil
}

// configure writes settings into the section of a realm and refuses what it
// cannot have.
func configure(d *section.Document, id string, s Settings) error {
	for _, key := range slices.Sorted(maps.Keys(definitions.Realms.Base)) {
		value, given := s[key]
		switch {
		case !given, key == "password":
			continue
		case key == "comment":
			value = text.Encode(value)
		case key == "default" && value == "1": // there is one at most
			for _, other := range slices.Clone(d.Sections) {
				if err := d.Set(other.ID, "default"); err != nil {
					return err
				}
			}
		}
		if err := d.Set(id, key, value); err != nil {
			return err
		}
	}
	parsed := section.Parse(definitions.Realms, access.RealmFile, d.String(), true)
	for _, r := range parsed.Rejected {
		if _, isGiven := s[r.Key]; r.Section == id && isGiven { // the file may keep unknown keys and values
			return fmt.Errorf("%s: %s", r.Key, strings.TrimSpace(r.Err))
		}
	}
	if i := slices.IndexFunc(parsed.Sections, func(s section.Parsed) bool { return s.ID == id }); i < 0 || parsed.Sections[i].Broken {
		return errors.New(strings.Join(parsed.Warnings, "; "))
	}
	return nil
}

// keepRealmPassword keeps the password by which a directory is asked, or removes
// it if it is "".
func (a Accounts) keepRealmPassword(id, password string) error {
	path := filepath.Join("priv/realm", id+".pw")
	if password == "" {
		older := filepath.Join("priv/ldap", id+".pw") // which counts where the other is missing
		return errors.Join(pvefs.IgnoreMissing(a.Tree.Remove(older)), pvefs.IgnoreMissing(a.Tree.Remove(path)))
	}
	if err := a.Tree.MkdirAll(filepath.Dir(path)); err != nil {
		return err
	}
	return a.Tree.Save(path, []byte(password+"\n"))
}
