package factor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"uuid"

	"etcpve/agents/access"
	"etcpve/cfs/format/user"
)

// A Wish is for a new factor.
type Wish struct {
	Type, Description string
	TOTP              string // key for codes
	Value             string // what the factor answers now
	Challenge         string // what a key for WebAuthn answers to
	Site              string // address at which the user sees the page
}

// An Added is what is said of a new factor, this once.
type Added struct {
	ID       string   // none yet if there is a question
	Recovery []string // keys
	Question string   // what a browser has to ask the key, before this is wished for again
}

// ParameterError says which part of a wish is wrong.
type ParameterError struct{ Key, Reason string }

func (u ParameterError) Error() string { return u.Key + ": " + u.Reason }

// Add gives a user a factor, after seeing that it works.
func (k Keeper) Add(ctx context.Context, name string, realm access.RealmConfig, w Wish) (Added, error) {
	one := user.Factor{ID: uuid.NewV4().String(), Type: w.Type, Description: w.Description, Created: k.now().Unix()}
	if w.Type != user.Recovery && w.Description == "" {
		return Added{}, ParameterError{"description", "a description is required to identify the second factor"}
	}
	var entry any
	var err error
	var added Added
	switch w.Type {
	case "totp":
		entry, err = w.TOTP, w.checkCode(one.Created)
	case user.Recovery:
		one.ID = user.Recovery
		entry, added.Recovery = newRecovery(one.Created)
	case "yubico":
		entry, err = k.askYubico(ctx, realm, w.Value)
	case "webauthn":
		entry, added.Question, err = k.enrollKey(ctx, name, w)
	default:
		err = ParameterError{"type", fmt.Sprintf("second factors of type '%s' cannot be added", w.Type)}
	}
	if _, isUnfit := errors.AsType[ParameterError](err); err != nil && !isUnfit {
		err = ParameterError{"value", err.Error()}
	}
	if err != nil || added.Question != "" {
		return added, err
	}
	if one.Entry, err = json.Marshal(entry); err != nil {
		return added, err
	}
	added.ID = one.ID
	return added, k.edit(ctx, func(f user.Factors) (bool, error) {
		if one.Type == user.Recovery && slices.ContainsFunc(f.Of(name), func(old user.Factor) bool { return old.Type == user.Recovery }) {
			return false, errors.New("the user already has recovery keys: delete them first")
		}
		return true, f.Put(name, one)
	})
}

// checkCode returns why a key for codes does not work.
func (w Wish) checkCode(now int64) error {
	t, err := parseTOTP(w.TOTP)
	if err != nil {
		return ParameterError{"totp", err.Error()}
	}
	if t.account == "" {
		return ParameterError{"totp", "the URI contains no account name"}
	}
	if _, ok := t.step(w.Value, now, 0); !ok {
		return ParameterError{"value", "the code does not match the TOTP key: check the clocks of this node and of the authenticator"}
	}
	return nil
}

// enrollKey returns the question to a new key for WebAuthn, or its entry when it has
// answered.
func (k Keeper) enrollKey(ctx context.Context, name string, w Wish) (entry credential, question string, err error) {
	r, release, err := k.open(ctx, name)
	if err != nil {
		return entry, "", err
	}
	defer release()
	if w.Challenge != "" {
		entry, err = k.readNewKey(r, name, w.Challenge, w.Value, w.Site)
		return entry, "", err
	}
	factors, err := k.Of(name)
	if err == nil {
		question, err = k.askNewKey(r, name, factors, w.Site)
	}
	return entry, question, err
}

// Of returns the factors of a user.
func (k Keeper) Of(name string) ([]user.Factor, error) {
	f, err := k.read()
	return f.Of(name), err
}

// All returns the factors of all users.
func (k Keeper) All() (user.Factors, error) { return k.read() }

// Change changes the description of a factor, and whether it counts.
func (k Keeper) Change(ctx context.Context, name, id string, change func(*user.Factor)) error {
	return k.edit(ctx, func(f user.Factors) (bool, error) {
		for _, one := range f.Of(name) {
			if one.ID == id && one.Type != user.Recovery {
				change(&one)
				return true, f.Put(name, one)
			}
		}
		return false, fmt.Errorf("user '%s' has no second factor '%s' that can be changed", name, id)
	})
}
