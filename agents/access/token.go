package access

import (
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"io/fs"
	"net/url"
	"strings"

	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/user"
)

// errToken says nothing about the reason: whoever has no secret learns neither
// which users there are nor which of them are disabled.
var errToken = errors.New("invalid token value")

// VerifyToken returns the token that the value of an Authorization header
// proves: "PVEAPIToken=name@realm!token=SECRET".
func (a *Authenticator) VerifyToken(header string) (Caller, error) {
	value, ok := strings.CutPrefix(header, "PVEAPIToken")
	if !ok || value == "" || !strings.Contains("= ", value[:1]) {
		return Caller{}, errors.New("no API token specified")
	}
	value = value[1:]
	c, err := a.verifySecret(value)
	// Some programs encode the exclamation mark, and some user names contain a percent sign.
	if decoded, e := url.PathUnescape(value); e == nil && decoded != value && (errors.Is(err, errToken) || errors.Is(err, errNoTokenID)) {
		return a.verifySecret(decoded)
	}
	return c, err
}

var errNoTokenID = errors.New("no tokenid specified")

// verifySecret returns the token that "name@realm!token=SECRET" proves.
func (a *Authenticator) verifySecret(value string) (Caller, error) {
	id, secret, found := strings.CutLast(value, "=")
	if !found {
		return Caller{}, errNoTokenID
	}
	secrets, err := a.tree.ReadString(user.TokenFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Caller{}, err
	}
	stored, exists := user.Secret(secrets, id)
	given, want := sha256.Sum256([]byte(secret)), sha256.Sum256([]byte(stored))
	if subtle.ConstantTimeCompare(given[:], want[:]) != 1 || !exists {
		return Caller{}, errToken
	}
	c, err := ParseCaller(id)
	if err != nil || c.Token == "" {
		return Caller{}, errToken
	}
	if err := a.refuseRevoked(kept.Secret{File: user.TokenFile, Owner: id, Value: stored}); err != nil {
		return Caller{}, err
	}
	return a.admit(c)
}
