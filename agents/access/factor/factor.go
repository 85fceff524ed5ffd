// Package factor implements two-factor authentication: TOTP codes, recovery keys and hardware keys.
//
// It verifies responses, rejects replays, and locks a factor after too many failures. The factors
// are stored in priv/tfa.cfg, in the format of Proxmox VE.
package factor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"etcpve/agents/access"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout/pvefs"
)

// RunDir is where a node keeps how often somebody failed, until it is started again.
const RunDir = "/run/pve-private/tfa-challenges"

// What wrong answers in a row cost.
const (
	maxCodes   = 8   // then codes of a phone do not count any more
	maxAnswers = 100 // then nothing does, for
	lockTime   = time.Hour
)

// A Keeper knows the second factors of a tree.
type Keeper struct {
	Tree pvefs.Tree
	Run  string
	now  func() time.Time
}

// NewKeeper returns the keeper of a tree. The directory run is made when it is needed.
func NewKeeper(tree pvefs.Tree, run string) Keeper { return Keeper{tree, run, time.Now} }

// ErrMissing says that a realm wants a factor that a user has not.
var ErrMissing = errors.New("missing required 2nd keys")

// errWrong says nothing of why.
var errWrong = errors.New("failed 2nd factor")

func (k Keeper) read() (user.Factors, error) {
	text, err := k.Tree.ReadFile(user.FactorFile)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return user.Factors{}, err
	}
	return user.ParseFactors(string(text))
}

// edit changes the file if change says that it did something. It may be asked again.
func (k Keeper) edit(ctx context.Context, change func(user.Factors) (bool, error)) error {
	return k.Tree.Edit(ctx, user.FactorFile, func(text string) (string, error) {
		return user.EditFactors(text, change)
	})
}

// allowed are the types of answers that a realm takes; nil are all.
func allowed(r access.RealmConfig) []string {
	switch r.Factor {
	case "oath":
		return []string{"totp", user.Recovery}
	case "yubico":
		return []string{"yubico", user.Recovery}
	}
	return nil
}

// Challenge returns what a user who knows the password has to show yet, as the web page of
// Proxmox VE expects it; nothing if the password is enough. The site is the address at which
// the user sees that page.
func (k Keeper) Challenge(ctx context.Context, name string, realm access.RealmConfig, site string) (string, error) {
	f, err := k.read()
	if err != nil {
		return "", err
	}
	mine := slices.DeleteFunc(f.Of(name), func(one user.Factor) bool { return one.Disabled })
	if len(mine) == 0 && realm.Factor == "" && len(f.UnknownTypes(name)) == 0 {
		return "", nil
	}
	only, offer := allowed(realm), map[string]any{}
	for _, one := range mine {
		if only != nil && !slices.Contains(only, one.Type) {
			continue
		}
		switch one.Type {
		case "totp", "yubico":
			offer[one.Type] = true
		case user.Recovery:
			offer[one.Type] = UnusedKeys(one)
		case "webauthn":
			offer[one.Type] = nil
		}
	}
	if _, keys := offer["webauthn"]; keys {
		r, release, err := k.open(ctx, name)
		if err != nil {
			return "", err
		}
		defer release()
		if offer["webauthn"], err = k.askKey(r, name, mine, site); err != nil {
			if delete(offer, "webauthn"); len(offer) == 0 { // another factor may do
				return "", err
			}
		}
	}
	if len(offer) == 0 && realm.Factor != "" {
		return "", ErrMissing
	}
	text, err := json.Marshal(offer)
	return string(text), err
}

// Answer returns why an answer, "TYPE:VALUE", does not prove a user. Each is counted before
// it is looked at, and one at a time is.
func (k Keeper) Answer(ctx context.Context, name string, realm access.RealmConfig, answer, site string) error {
	kind, value, ok := strings.Cut(answer, ":")
	if !ok {
		return errors.New("the second factor must be prefixed with its type, as in totp:123456")
	}
	if only := allowed(realm); only != nil && !slices.Contains(only, kind) {
		return fmt.Errorf("realm '%s' does not accept second factors of type '%s'", realm.ID, kind)
	}
	r, release, err := k.open(ctx, name)
	if err != nil {
		return err
	}
	defer release()
	f, err := k.read()
	if err != nil {
		return err
	}
	codes, until := f.Locked(name)
	switch {
	case until > k.now().Unix() && kind != "yubico":
		return fmt.Errorf("%w: locked until %s", errWrong, time.Unix(until, 0).UTC().Format(time.DateTime))
	case codes && kind == "totp":
		return fmt.Errorf("%w: TOTP limit reached, locked", errWrong)
	}
	if kind != "yubico" { // whose server counts
		r.Answers++
	}
	if kind == "totp" {
		r.Codes++
	}
	if err := r.save(); err != nil {
		return err
	}
	if kind == "webauthn" {
		err = k.checkKey(r, name, value, site)
	} else {
		err = k.check(ctx, name, realm, kind, value)
	}
	if err != nil {
		return errors.Join(err, k.lock(ctx, name, r))
	}
	r.Answers, r.Codes = 0, 0
	return r.save()
}

// check returns why an answer of a type is wrong.
func (k Keeper) check(ctx context.Context, name string, realm access.RealmConfig, kind, value string) error {
	switch kind {
	case "totp":
		return k.checkCode(ctx, name, value)
	case user.Recovery:
		return k.checkRecovery(ctx, name, value)
	case "yubico":
		return k.checkYubico(ctx, name, realm, value)
	}
	return fmt.Errorf("second factors of type '%s' cannot be verified", kind)
}

// lock writes down who has failed too often.
func (k Keeper) lock(ctx context.Context, name string, r *record) error {
	if r.Codes < maxCodes && r.Answers < maxAnswers {
		return nil
	}
	return k.edit(ctx, func(f user.Factors) (bool, error) {
		if r.Codes >= maxCodes {
			f.LockCodes(name)
		}
		if r.Answers >= maxAnswers {
			f.LockUntil(name, k.now().Add(lockTime).Unix())
		}
		return true, nil
	})
}

// Unlock lets a user try again who failed too often, and reports whether that was needed.
func (k Keeper) Unlock(ctx context.Context, name string) (locked bool, err error) {
	r, release, err := k.open(ctx, name)
	if err != nil {
		return false, err
	}
	defer release()
	r.Answers, r.Codes = 0, 0
	if err := r.save(); err != nil {
		return false, err
	}
	err = k.edit(ctx, func(f user.Factors) (bool, error) {
		if codes, until := f.Locked(name); !codes && until == 0 {
			return false, nil
		}
		locked = f.Unlock(name)
		return locked, nil
	})
	return locked, err
}
