package factor

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"

	"etcpve/cfs/format/user"
)

// recoveryKeys is how many of them a user gets.
const recoveryKeys = 10

// A recovery is a set of keys for who has lost all else. Each counts once.
type recovery struct {
	Secret  string    `json:"secret"`
	Entries []*string `json:"entries"` // null for one that has counted
	Created int64     `json:"created"`
}

// digest is the form in which a key is kept. The secret is used as it is written, not as
// the bytes that it stands for.
func (r recovery) digest(key string) string {
	mac := hmac.New(sha256.New, []byte(r.Secret))
	mac.Write([]byte(key))
	return hex.EncodeToString(mac.Sum(nil))
}

// newRecovery makes a set and returns its keys, which nobody can read again.
func newRecovery(now int64) (r recovery, keys []string) {
	var secret [8]byte
	_, _ = rand.Read(secret[:]) // it never fails
	r = recovery{Secret: hex.EncodeToString(secret[:]), Created: now}
	for range recoveryKeys {
		_, _ = rand.Read(secret[:])
		text := hex.EncodeToString(secret[:])
		key := text[:4] + "-" + text[4:8] + "-" + text[8:12] + "-" + text[12:]
		digest := r.digest(key)
		r.Entries, keys = append(r.Entries, &digest), append(keys, key)
	}
	return r, keys
}

// UnusedKeys returns the numbers of the recovery keys that are still valid.
func UnusedKeys(one user.Factor) []int {
	var r recovery
	left := []int{}
	if json.Unmarshal(one.Entry, &r) == nil {
		for i, e := range r.Entries {
			if e != nil {
				left = append(left, i)
			}
		}
	}
	return left
}

// checkRecovery returns why a key is none of a user's. One that is has codes of a phone
// count again.
func (k Keeper) checkRecovery(ctx context.Context, name, key string) error {
	right := false
	err := k.edit(ctx, func(f user.Factors) (bool, error) {
		right = false
		mine := f.Of(name)
		i := slices.IndexFunc(mine, func(one user.Factor) bool { return one.Type == user.Recovery })
		var r recovery
		if i < 0 || json.Unmarshal(mine[i].Entry, &r) != nil {
			return false, nil
		}
		digest := r.digest(strings.ToLower(key)) // the keys are hexadecimal, and people copy them from paper
		at := slices.IndexFunc(r.Entries, func(e *string) bool { return e != nil && hmac.Equal([]byte(*e), []byte(digest)) })
		if right = at >= 0; !right {
			return false, nil
		}
		r.Entries[at] = nil
		f.Unlock(name)
		var err error
		if mine[i].Entry, err = json.Marshal(r); err != nil {
			return false, err
		}
		return true, f.Put(name, mine[i])
	})
	if err == nil && !right {
		err = errWrong
	}
	return err
}
