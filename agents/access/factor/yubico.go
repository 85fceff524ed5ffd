package factor

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha1"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"etcpve/agents/access"
	"etcpve/agents/kit/proxy"
	"etcpve/cfs/format/definitions"
)

// What is asked about one-time passwords of Yubico's keys.
const (
	yubicoServer = "https://api2.yubico.com/wsapi/2.0/verify"
	yubicoWait   = 30 * time.Second
	yubicoID     = 12 // characters in front, which are the key's own
)

// checkYubico returns why a one-time password is none of a user's keys.
func (k Keeper) checkYubico(ctx context.Context, name string, realm access.RealmConfig, otp string) error {
	id, err := k.askYubico(ctx, realm, otp)
	if err != nil {
		return err
	}
	f, err := k.read()
	if err != nil {
		return err
	}
	for _, one := range f.Of(name) {
		var own string
		if one.Type == "yubico" && !one.Disabled && json.Unmarshal(one.Entry, &own) == nil && strings.EqualFold(own, id) {
			return nil
		}
	}
	return fmt.Errorf("%w: the YubiKey is not registered for this user", errWrong)
}

// askYubico has the realm's server say whether a one-time password is good, and returns
// whose it is.
func (k Keeper) askYubico(ctx context.Context, realm access.RealmConfig, otp string) (id string, err error) {
	if len(otp) < 32 || len(otp) > 48 {
		return "", fmt.Errorf("%w: a Yubico OTP must have 32 to 48 characters", errWrong)
	}
	settings, err := definitions.Realms.Base["tfa"].Format.Keys.Parse(realm.Values["tfa"])
	if err != nil || settings["type"] != "yubico" {
		return "", fmt.Errorf("realm '%s' is not configured for two-factor authentication of type yubico", realm.ID)
	}
	key, err := base64.StdEncoding.DecodeString(settings["key"])
	if err != nil || settings["id"] == "" || len(key) == 0 {
		return "", fmt.Errorf("realm '%s': tfa: set the Yubico API id and key in the realm's configuration", realm.ID)
	}
	asked := map[string]string{"id": settings["id"], "nonce": rand.Text(), "otp": otp, "timestamp": "1"}
	query := url.Values{"h": {signature(asked, key)}}
	for name, value := range asked {
		query.Set(name, value)
	}
	said, err := k.fetch(ctx, cmp.Or(settings["url"], yubicoServer)+"?"+query.Encode())
	if err != nil {
		return "", err
	}
	signed := said["h"]
	delete(said, "h")
	switch {
	case !hmac.Equal([]byte(signed), []byte(signature(said, key))):
		return "", errors.New("the Yubico server's response is not signed with the realm's API key")
	case said["nonce"] != asked["nonce"] || said["otp"] != otp:
		return "", errors.New("the Yubico validation server's response does not match the request, so the login is refused")
	case said["status"] != "OK":
		return "", fmt.Errorf("%w: %s", errWrong, said["status"])
	}
	return strings.ToLower(otp[:yubicoID]), nil
}

// signature signs pairs in the order of their names.
func signature(pairs map[string]string, key []byte) string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(pairs)) {
		all = append(all, name+"="+pairs[name])
	}
	mac := hmac.New(sha1.New, key)
	mac.Write([]byte(strings.Join(all, "&")))
	return base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

// fetch reads lines "key=value".
func (k Keeper) fetch(ctx context.Context, address string) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, yubicoWait)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	answer, err := proxy.Client(k.Tree).Do(request)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(io.LimitReader(answer.Body, 1<<16))
	said := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if key, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok {
			said[key] = value
		}
	}
	return said, err
}
