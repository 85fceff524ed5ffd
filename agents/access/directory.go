package access

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"strings"
)

// A Directory is a realm whose server knows more of its users than their passwords.
type Directory interface {
	Defined

	// Check returns why the server could not be asked about users. It changes nothing.
	Check(ctx context.Context) error

	// Identify is Authenticate, and returns the entry that the password proves.
	Identify(ctx context.Context, name, password string) (Entry, error)

	// List returns all users, and all groups.
	List(ctx context.Context) (Listing, error)

	// Lookup searches for each of some users, and returns the entries of those who exist, by name.
	// The error is an errors.ErrUnsupported if the realm's settings allow no search.
	Lookup(ctx context.Context, names []string) (map[string]Entry, error)
}

// ErrTLS is in the error for a directory's server that was reached, but with which TLS has failed.
var ErrTLS = errors.New("TLS has failed")

// A Listing is what a directory knows. Its attributes have names in lower case.
type Listing struct{ Users, Groups []Entry }

// An Entry is a user or a group of a directory.
type Entry struct {
	DN         string
	UUID       string // which the server gives to no other entry; opaque, and empty if it has none
	Disabled   bool   // the directory has disabled the account, or it has expired
	Attributes map[string][]string
	Members    []string // DNs of users and groups in a group
}

// Identity returns a digest of the UUID, or "". It is short because one file has to hold all of them.
func (e Entry) Identity() string {
	if e.UUID == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(e.UUID))
	return base64.RawURLEncoding.EncodeToString(sum[:9])
}

// First returns the first value of an attribute, whatever the case of its name.
func (e Entry) First(attribute string) string {
	if values := e.Attributes[strings.ToLower(attribute)]; len(values) > 0 {
		return values[0]
	}
	return ""
}

// UserAttribute is the attribute that has the names of a directory's users.
func (r RealmConfig) UserAttribute() string {
	if r.Type == "ad" {
		return cmp.Or(r.Values["user_attr"], "sAMAccountName")
	}
	return cmp.Or(r.Values["user_attr"], "uid")
}

// A Source is an attribute of a directory's users that a setting of a user comes from.
type Source struct{ Setting, Attribute string }

// Sources returns where settings come from. The first that has a value counts: what the
// realm's definition names, before an attribute that is called as the setting is.
func (r RealmConfig) Sources() (all []Source) {
	for pair := range strings.SplitSeq(r.Values["sync_attributes"], ",") {
		if setting, attribute, ok := strings.Cut(strings.TrimSpace(pair), "="); ok {
			all = append(all, Source{setting, attribute})
		}
	}
	for _, name := range []string{"enable", "expire", "firstname", "lastname", "email", "comment", "keys"} {
		all = append(all, Source{name, name})
	}
	return all
}
