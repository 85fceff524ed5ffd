package factor

import (
	"context"
	"crypto/hmac"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base32"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"net/url"
	"strconv"
	"strings"

	"etcpve/cfs/format/user"
)

// A totp makes codes that change with time, as in RFC 6238.
type totp struct {
	secret  []byte
	digits  int
	period  int64 // seconds
	hash    func() hash.Hash
	account string
}

var hashes = map[string]func() hash.Hash{"SHA1": sha1.New, "SHA256": sha256.New, "SHA512": sha512.New}

// parseTOTP reads "otpauth://totp/ISSUER:ACCOUNT?secret=…", as phones do.
func parseTOTP(uri string) (t totp, err error) {
	u, err := url.Parse(uri)
	if err != nil || u.Scheme != "otpauth" || u.Host != "totp" {
		return t, errors.New("expected otpauth://totp/ACCOUNT?secret=SECRET")
	}
	t = totp{digits: 6, period: 30, hash: sha1.New}
	t.account = strings.TrimSpace(u.Path[strings.LastIndexAny(u.Path, "/:")+1:])
	for key, values := range u.Query() {
		value, err := values[0], error(nil)
		switch key {
		case "secret":
			t.secret, err = base32.StdEncoding.WithPadding(base32.NoPadding).DecodeString(strings.ToUpper(strings.TrimRight(value, "=")))
		case "digits":
			t.digits, err = strconv.Atoi(value)
		case "period":
			t.period, err = strconv.ParseInt(value, 10, 64)
		case "algorithm":
			t.hash = hashes[strings.ToUpper(value)]
		case "issuer":
		default:
			return t, fmt.Errorf("'%s' is not a valid parameter of a TOTP key", key)
		}
		if err != nil {
			return t, fmt.Errorf("%s: %w", key, err)
		}
	}
	if len(t.secret) == 0 || t.digits < 6 || t.digits > 8 || t.period < 10 || t.hash == nil {
		return t, errors.New("a TOTP key needs a secret, 6 to 8 digits, a period of at least 10 seconds, and the algorithm SHA1, SHA256 or SHA512")
	}
	return t, nil
}

// code returns the code of a step of time.
func (t totp) code(step int64) string {
	mac := hmac.New(t.hash, t.secret)
	_ = binary.Write(mac, binary.BigEndian, step) // a hash takes all
	sum := mac.Sum(nil)
	at := sum[len(sum)-1] & 0xf
	n := uint64(binary.BigEndian.Uint32(sum[at:]) & 0x7fffffff)
	modulus := uint64(1)
	for range t.digits {
		modulus *= 10
	}
	return fmt.Sprintf("%0*d", t.digits, n%modulus)
}

// step returns the step whose code somebody shows, behind the last one that counted. The
// clock of a phone may be one step off.
func (t totp) step(code string, now, last int64) (int64, bool) {
	for step := now/t.period - 1; step <= now/t.period+1; step++ {
		if subtle.ConstantTimeCompare([]byte(t.code(step)), []byte(code)) == 1 && step > last {
			return step, true
		}
	}
	return 0, false
}

// used is the entry of a factor that has counted once. Before that it is the URI alone.
type used struct {
	URI  string `json:"totp"`
	Last int64  `json:"last-count"`
}

// checkCode returns why a code is none of a user's. One that counts is written down at
// once, so that it does so on no other node either.
func (k Keeper) checkCode(ctx context.Context, name, code string) error {
	right := false
	err := k.edit(ctx, func(f user.Factors) (bool, error) {
		right = false
		for _, one := range f.Of(name) {
			var entry used
			if one.Disabled || one.Type != "totp" || json.Unmarshal(one.Entry, &entry) != nil && json.Unmarshal(one.Entry, &entry.URI) != nil {
				continue
			}
			t, err := parseTOTP(entry.URI)
			if err != nil {
				continue
			}
			if entry.Last, right = t.step(code, k.now().Unix(), entry.Last); !right {
				continue
			}
			if one.Entry, err = json.Marshal(entry); err != nil {
				return false, err
			}
			return true, f.Put(name, one)
		}
		return false, nil
	})
	if err == nil && !right {
		err = errWrong
	}
	return err
}
