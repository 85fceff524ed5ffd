package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"slices"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/realmtls"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// A Realm knows the passwords of its users. Their names come without the realm.
type Realm interface {
	// Authenticate returns why a password does not prove a user.
	Authenticate(ctx context.Context, name, password string) error

	// SetPassword gives a user another password.
	SetPassword(ctx context.Context, name, password string) error

	// Forget removes the password of a user who was deleted, if it is the realm's.
	Forget(ctx context.Context, name string) error
}

// ErrUnavailable is in the error of a login whose password or second factor could not be checked.
// Such an attempt says nothing about the secret, so it counts against no limit.
var ErrUnavailable = errors.New("the login cannot be checked now")

// A Defined realm is one of many of its type: domains.cfg says which.
type Defined interface {
	Realm

	// With returns the realm that a definition means.
	With(RealmConfig) Realm
}

// Realms are the types of realm that exist here, by the word in domains.cfg.
type Realms map[string]Realm

// address is the key under which a context knows where somebody asks from.
type address struct{}

// From has realms know the address of who asks.
func From(ctx context.Context, from string) context.Context {
	return context.WithValue(ctx, address{}, from)
}

// Address is where somebody asks from, "" for who has a shell.
func Address(ctx context.Context) string {
	from, _ := ctx.Value(address{}).(string)
	return from
}

// RealmFile defines the realms.
const RealmFile = "domains.cfg"

// A RealmConfig is one realm as domains.cfg defines it.
type RealmConfig struct {
	ID, Type, Comment string
	Factor            string // type of the second factor that all its users need
	Default           bool
	Values            map[string]string // all settings, as they are written
	Err               error             // why nobody can log in, if it is defined wrongly
	Unknown           string            // names an unknown part or value, with which the realm adds and deletes no users and memberships
	IsInherited       bool              // it keeps the old defaults of inherited.UnverifiedRealm
}

// ReadRealms returns the realms of a tree, sorted. The realms pam and pve are
// always there.
func ReadRealms(tree pvefs.Tree) ([]RealmConfig, error) {
	content, err := tree.ReadFile(RealmFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	all := []RealmConfig{
		{ID: "pam", Type: "pam", Comment: "Linux PAM standard authentication"},
		{ID: "pve", Type: "pve", Comment: "Proxmox VE authentication server"},
	}
	for _, s := range section.Parse(definitions.Realms, RealmFile, string(content), true).Sections {
		r := readRealm(s)
		r.Err = cmp.Or(r.Err, r.ReadInherited(tree))
		i := slices.IndexFunc(all, func(r RealmConfig) bool { return r.ID == s.ID })
		switch {
		case i < 0 && !s.Broken:
			all = append(all, r)
		case i >= 0: // whatever the file says, its type is known
			r.Type, r.Comment = all[i].Type, cmp.Or(r.Comment, all[i].Comment)
			all[i] = r
		}
	}
	slices.SortFunc(all, func(a, b RealmConfig) int { return strings.Compare(a.ID, b.ID) })
	return all, nil
}

// ReadInherited sets IsInherited.
func (r *RealmConfig) ReadInherited(tree pvefs.Tree) error {
	if realmtls.MissingOptions(r.Type, r.Values) == "" {
		return nil
	}
	list, err := view.Of(tree).Inherited()
	r.IsInherited = list.Has(inherited.UnverifiedRealm, r.ID)
	return err
}

// readRealm reads one definition. A mistake in it is no other realm's.
func readRealm(s section.Parsed) RealmConfig {
	r := RealmConfig{ID: s.ID, Type: s.Type, Values: map[string]string{}, Unknown: s.Unknown}
	if s.Stopped {
		r.Err = fmt.Errorf("realm '%s' cannot be used: %s", s.ID, s.Unknown)
	}
	for key, values := range s.Values {
		r.Values[key] = strings.Join(values, "")
	}
	r.Comment, r.Default = text.Decode(r.Values["comment"]), r.Values["default"] == "1"
	if tfa := r.Values["tfa"]; tfa != "" {
		values, err := definitions.Realms.Base["tfa"].Format.Keys.Parse(tfa)
		if err != nil {
			r.Err = fmt.Errorf("%s: realm '%s': tfa: %w", RealmFile, s.ID, err)
		}
		r.Factor = values["type"]
	}
	return r
}

// RealmOf returns the realm of a user, with its configuration, and the user's
// name in it.
func (r Realms) RealmOf(tree pvefs.Tree, id string) (realm Realm, config RealmConfig, name string, err error) {
	name, realmName, found := strings.CutLast(id, "@")
	if !found {
		return nil, config, "", fmt.Errorf("'%s' is not a valid user ID: expected name@realm", id)
	}
	realm, config, err = r.Named(tree, realmName)
	return realm, config, name, err
}

// Named returns the realm of a name, with its configuration.
func (r Realms) Named(tree pvefs.Tree, id string) (realm Realm, config RealmConfig, err error) {
	all, err := ReadRealms(tree)
	if err != nil {
		return nil, config, err
	}
	i := slices.IndexFunc(all, func(c RealmConfig) bool { return c.ID == id })
	if i < 0 {
		return nil, config, fmt.Errorf("auth domain '%s' does not exist", id)
	}
	realm, config = r[all[i].Type], all[i]
	if realm == nil {
		return nil, config, fmt.Errorf("realm '%s': logging in by type '%s' is not supported", id, config.Type)
	}
	if d, ok := realm.(Defined); ok {
		realm = d.With(config)
	}
	return realm, config, config.Err
}

// CheckPassword returns the user whom a password proves, and the realm. That is not enough
// for who has a second factor. The error is for the log: who has no password should learn
// nothing from it.
func (a *Authenticator) CheckPassword(ctx context.Context, realms Realms, name, password string) (Caller, RealmConfig, error) {
	realm, config, short, err := realms.RealmOf(a.tree, name)
	if err != nil {
		return Caller{}, config, err
	}
	if password == "" {
		return Caller{}, config, errors.New("no password")
	}
	rules, err := a.Rules()
	if err != nil {
		return Caller{}, config, err
	}
	if short, err = rules.spelling(config, short); err != nil {
		return Caller{}, config, err
	}
	if err := a.authenticate(ctx, rules.identities, realm, config.ID, short, password); err != nil {
		return Caller{}, config, err
	}
	if config.Type == "pve" {
		if err := a.refuseRevokedPassword(short); err != nil {
			return Caller{}, config, err
		}
	}
	who, err := a.admit(Caller{User: short + "@" + config.ID})
	if directory, ok := realm.(Directory); ok && err == nil {
		_ = noteLogin(ctx, a.tree, directory, config, short) // a login needs no quorum, and the daily check notes the user too
	}
	return who, config, err
}

// authenticate checks a password. That of a synced user must be of the entry whose UUID is recorded.
func (a *Authenticator) authenticate(ctx context.Context, all Identities, realm Realm, realmID, name, password string) error {
	known := all.Realms[realmID]
	directory, isDirectory := realm.(Directory)
	isBound := known.UUIDs[name] != ""
	isSuspended := func(b Block) bool { return b == BlockDisabled || b == BlockVanished }
	needsEntry := isBound || isSuspended(known.Blocked[name])
	if !isDirectory || !needsEntry {
		return realm.Authenticate(ctx, name, password)
	}
	entry, err := directory.Identify(ctx, name, password)
	switch {
	case err != nil:
		return err
	case isBound && entry.Identity() != known.UUIDs[name]: // the client has the password, so it may learn the reason
		return &method.Refusal{Status: http.StatusUnauthorized, Text: BlockNamesake.Explain(kept.User.Named(name+"@"+realmID), realmID).Error()}
	case !isSuspended(known.Blocked[name]) || entry.Disabled:
		return nil
	}
	err = EditIdentities(ctx, a.tree, realmID, func(r *RealmIdentities) error { // the user need not wait for the next check
		if isSuspended(r.Blocked[name]) {
			delete(r.Blocked, name)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("%w: unblock user '%s@%s': %w", ErrUnavailable, name, realmID, err)
	}
	return nil
}

// spelling returns the name of a user in a realm as user.cfg has it. Those of an Active
// Directory may also log in as DOMAIN\name or name@domain.
func (r Rules) spelling(realm RealmConfig, name string) (string, error) {
	if domain := realm.Values["domain"]; realm.Type == "ad" && r.Users[name+"@"+realm.ID] == nil {
		short, _, _ := strings.Cut(domain, ".")
		if before, after, ok := strings.Cut(name, `\`); ok && strings.EqualFold(before, short) {
			name = after
		} else if before, after, ok := strings.Cut(name, "@"); ok && strings.EqualFold(after, domain) {
			name = before
		}
	}
	if realm.Values["case-sensitive"] != "0" {
		return name, nil
	}
	found := ""
	for id := range r.Users {
		if strings.HasSuffix(id, "@"+realm.ID) && strings.EqualFold(id, name+"@"+realm.ID) {
			if found != "" {
				return "", fmt.Errorf("the user names '%s' and '%s' differ only in case, and this realm ignores case; remove one of them", found, id)
			}
			found, _, _ = strings.CutLast(id, "@")
		}
	}
	return cmp.Or(found, name), nil
}
