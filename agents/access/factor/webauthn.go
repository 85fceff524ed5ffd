package factor

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/go-webauthn/webauthn/protocol"
	"github.com/go-webauthn/webauthn/protocol/webauthncose"
	"github.com/go-webauthn/webauthn/webauthn"

	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/settings"
	"etcpve/cfs/format/user"
)

// pendingLife is how long a key may take to answer.
const pendingLife = 2 * time.Minute

// A pending question is answered once.
type pending struct {
	Challenge string `json:"challenge"`
	Created   int64  `json:"created"`
}

// holder is a user with keys, as the library wants to know one.
type holder struct {
	id   []byte
	name string
	keys []webauthn.Credential
}

func (h holder) WebAuthnID() []byte                         { return h.id }
func (h holder) WebAuthnName() string                       { return h.name }
func (h holder) WebAuthnDisplayName() string                { return h.name }
func (h holder) WebAuthnCredentials() []webauthn.Credential { return h.keys }

// keysOf returns those of a user's factors that are keys and are understood.
func keysOf(name string, factors []user.Factor) holder {
	h := holder{id: []byte("user"), name: name} // which is kept nowhere, so any will do
	for _, one := range factors {
		var entry credential
		if one.Type != "webauthn" || one.Disabled || json.Unmarshal(one.Entry, &entry) != nil {
			continue
		}
		if public, err := entry.public(); err == nil {
			h.keys = append(h.keys, webauthn.Credential{ID: entry.ID, PublicKey: public, Authenticator: webauthn.Authenticator{SignCount: entry.Counter}})
		}
	}
	return h
}

// party is this cluster as keys know it: by the setting webauthn of datacenter.cfg.
func (k Keeper) party(site string) (map[string]string, error) {
	text, err := k.Tree.ReadFile("datacenter.cfg")
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	set, _ := settings.Parse(string(text)).Get("webauthn")
	p, err := definitions.Datacenter["webauthn"].Format.Keys.Read(set)
	if err != nil || p["id"] == "" {
		return nil, errors.New("WebAuthn is not configured: add 'webauthn: rp=NAME,id=DOMAIN' to datacenter.cfg")
	}
	p["origin"] = cmp.Or(p["origin"], site)
	return p, nil
}

// relying makes the library's view of the cluster. Of origins it knows exact ones alone, so
// the browser's is judged here first.
func relying(p map[string]string, browser string) (*webauthn.WebAuthn, error) {
	own, err := url.Parse(p["origin"])
	if err != nil {
		return nil, fmt.Errorf("webauthn: origin: %w", err)
	}
	if browser != "" {
		seen, err := url.Parse(browser)
		below := err == nil && p["allow-subdomains"] != "0" && strings.HasSuffix(seen.Hostname(), "."+own.Hostname())
		if err != nil || seen.Scheme != own.Scheme || seen.Port() != own.Port() || seen.Hostname() != own.Hostname() && !below {
			return nil, fmt.Errorf("the browser's origin '%s' does not match the configured WebAuthn origin '%s'", browser, p["origin"])
		}
	}
	return webauthn.New(&webauthn.Config{RPID: p["id"], RPDisplayName: cmp.Or(p["rp"], p["id"]), RPOrigins: []string{cmp.Or(browser, p["origin"])}})
}

// remember adds a question, and forgets old ones.
func remember(list []pending, challenge string, now int64) []pending {
	list = slices.DeleteFunc(list, func(p pending) bool { return now-p.Created > int64(pendingLife/time.Second) })
	return append(list[max(0, len(list)-9):], pending{challenge, now})
}

// take removes a question, and reports whether it was open.
func take(list *[]pending, challenge string, now int64) bool {
	i := slices.IndexFunc(*list, func(p pending) bool { return p.Challenge == challenge })
	if i < 0 {
		return false
	}
	open := now-(*list)[i].Created <= int64(pendingLife/time.Second)
	*list = slices.Delete(*list, i, i+1)
	return open
}

// askKey returns what a browser asks the keys of a user.
func (k Keeper) askKey(r *record, name string, factors []user.Factor, site string) (any, error) {
	p, err := k.party(site)
	if err != nil {
		return nil, err
	}
	w, err := relying(p, "")
	if err != nil {
		return nil, err
	}
	question, session, err := w.BeginLogin(keysOf(name, factors), webauthn.WithUserVerification(protocol.VerificationDiscouraged))
	if err != nil {
		return nil, err
	}
	r.Logins = remember(r.Logins, session.Challenge, k.now().Unix())
	return question, r.save()
}

// checkKey returns why the answer of a key does not prove a user.
func (k Keeper) checkKey(r *record, name, value, site string) error {
	var answer map[string]json.RawMessage
	var challenge string
	if json.Unmarshal([]byte(value), &answer) != nil || json.Unmarshal(answer["challenge"], &challenge) != nil {
		return errors.New("the security key's response must be JSON that includes its challenge")
	}
	open := take(&r.Logins, challenge, k.now().Unix())
	if err := r.save(); err != nil {
		return err
	}
	if !open {
		return fmt.Errorf("%w: the WebAuthn challenge has expired or was already used", errWrong)
	}
	var response map[string]json.RawMessage
	if err := json.Unmarshal(answer["response"], &response); err != nil {
		return err
	}
	delete(response, "userHandle") // which is kept nowhere
	answer["response"], _ = json.Marshal(response)
	text, err := json.Marshal(answer)
	if err != nil {
		return err
	}
	parsed, err := protocol.ParseCredentialRequestResponseBytes(text)
	if err != nil {
		return err
	}
	p, err := k.party(site)
	if err != nil {
		return err
	}
	w, err := relying(p, parsed.Response.CollectedClientData.Origin)
	if err != nil {
		return err
	}
	f, err := k.read()
	if err != nil {
		return err
	}
	h := keysOf(name, f.Of(name))
	for i := range h.keys { // older entries do not know it, and it never changes
		h.keys[i].Flags.BackupEligible = parsed.Response.AuthenticatorData.Flags.HasBackupEligible()
	}
	used, err := w.ValidateLogin(h, webauthn.SessionData{Challenge: challenge, UserID: h.id, UserVerification: protocol.VerificationDiscouraged}, parsed)
	if err != nil {
		return fmt.Errorf("%w: %w", errWrong, err)
	}
	if used.Authenticator.CloneWarning {
		return fmt.Errorf("%w: the WebAuthn signature counter went backwards; the key may be cloned", errWrong)
	}
	return nil
}

// askNewKey returns what a browser asks a key that is to be a user's, as text.
func (k Keeper) askNewKey(r *record, name string, factors []user.Factor, site string) (string, error) {
	p, err := k.party(site)
	if err != nil {
		return "", err
	}
	w, err := relying(p, "")
	if err != nil {
		return "", err
	}
	h := keysOf(name, factors)
	known := webauthn.Credentials(h.keys).CredentialDescriptors()
	h.id = []byte(rand.Text()) // keys keep one entry for each
	var kinds []protocol.CredentialParameter
	for _, a := range []webauthncose.COSEAlgorithmIdentifier{webauthncose.AlgES256, webauthncose.AlgRS256} {
		kinds = append(kinds, protocol.CredentialParameter{Type: protocol.PublicKeyCredentialType, Algorithm: a})
	}
	question, session, err := w.BeginRegistration(h, webauthn.WithExclusions(known), webauthn.WithCredentialParameters(kinds),
		webauthn.WithConveyancePreference(protocol.PreferNoAttestation), webauthn.WithAuthenticatorSelection(protocol.AuthenticatorSelection{
			ResidentKey: protocol.ResidentKeyRequirementDiscouraged, UserVerification: protocol.VerificationDiscouraged}))
	if err != nil {
		return "", err
	}
	r.Registrations = remember(r.Registrations, session.Challenge, k.now().Unix())
	text, err := json.Marshal(question)
	return string(text), errors.Join(err, r.save())
}

// readNewKey returns the entry of a key that has answered.
func (k Keeper) readNewKey(r *record, name, challenge, value, site string) (entry credential, err error) {
	open := take(&r.Registrations, challenge, k.now().Unix())
	if err := r.save(); err != nil {
		return entry, err
	}
	if !open {
		return entry, errors.New("the WebAuthn challenge has expired or was already used")
	}
	parsed, err := protocol.ParseCredentialCreationResponseBytes([]byte(value))
	if err != nil {
		return entry, err
	}
	p, err := k.party(site)
	if err != nil {
		return entry, err
	}
	w, err := relying(p, parsed.Response.CollectedClientData.Origin)
	if err != nil {
		return entry, err
	}
	h := keysOf(name, nil)
	made, err := w.CreateCredential(h, webauthn.SessionData{Challenge: challenge, UserID: h.id, UserVerification: protocol.VerificationDiscouraged,
		CredParams: webauthn.CredentialParametersDefault()}, parsed)
	if err != nil {
		return entry, err
	}
	return newCredential(made)
}
