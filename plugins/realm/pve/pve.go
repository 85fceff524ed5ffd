// Package pve authenticates users against the crypt(3) hashes in priv/shadow.cfg. New hashes use
// yescrypt; older SHA-2 hashes are accepted.
package pve

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/go-crypt/crypt/algorithm/shacrypt"
	"github.com/go-crypt/x/yescrypt"

	"etcpve/cfs/format/user"
	"etcpve/cfs/layout/pvefs"
)

// A Realm keeps passwords in a tree.
type Realm struct{ Tree pvefs.Tree }

var errInvalid = errors.New("invalid credentials")

// settings are what new hashes cost: the default of crypt(3), 16 MiB and some
// tens of milliseconds.
const settings = "$y$j9T$"

// nobody is compared with where there is no password, so that it takes as long
// to learn that as that one is wrong.
const nobody = settings + "................$"

// maxPassword is the longest password that crypt(3) takes, in bytes. The time that a
// hash of SHA-2 takes grows with the password, which anybody may send.
const maxPassword = 511

// Authenticate returns why a password is not that of a user.
func (r Realm) Authenticate(_ context.Context, name, password string) error {
	if len(password) > maxPassword {
		return errInvalid
	}
	text, err := r.Tree.ReadFile(user.ShadowFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	hash, exists := user.Hash(string(text), name)
	if !exists {
		hash = nobody
	}
	right, err := matches(password, hash)
	switch {
	case err != nil:
		return fmt.Errorf("%s: password of '%s': %w", user.ShadowFile, name, err)
	case !right || !exists:
		return errInvalid
	}
	return nil
}

// matches reports whether a password has a hash.
func matches(password, hash string) (bool, error) {
	if strings.HasPrefix(hash, "$y$") {
		again, err := yescrypt.Hash([]byte(password), []byte(hash))
		return subtle.ConstantTimeCompare(again, []byte(hash)) == 1, err
	}
	digest, err := shacrypt.Decode(hash)
	if err != nil {
		return false, err
	}
	return digest.MatchAdvanced(password)
}

// SetPassword gives a user another password.
func (r Realm) SetPassword(ctx context.Context, name, password string) error {
	if len(password) > maxPassword {
		return fmt.Errorf("a password must not be longer than %d bytes", maxPassword)
	}
	var salt [16]byte
	_, _ = rand.Read(salt[:]) // it never fails
	hash, err := yescrypt.Hash([]byte(password), []byte(settings+string(yescrypt.Encode64(salt[:]))))
	if err != nil {
		return err
	}
	return r.rewrite(ctx, name, string(hash))
}

// Forget removes the password of a user.
func (r Realm) Forget(ctx context.Context, name string) error { return r.rewrite(ctx, name, "") }

func (r Realm) rewrite(ctx context.Context, name, hash string) error {
	return r.Tree.Edit(ctx, user.ShadowFile, func(text string) (string, error) { return user.SetHash(text, name, hash), nil })
}
