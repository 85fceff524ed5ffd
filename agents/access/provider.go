package access

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// A Provider is a realm whose users show who they are on pages of somebody else's.
type Provider interface {
	Realm

	// Address returns where a user begins a visit.
	Address(ctx context.Context, v Visit) (string, error)

	// Claims returns what the provider says of the user who came back from a visit with a
	// code.
	Claims(ctx context.Context, v Visit, code string) (map[string]any, error)
}

// A Visit is one way to a provider and back. The user carries its state along, and learns
// neither nonce nor verifier by that.
type Visit struct{ State, Nonce, Verifier, Redirect string }

// visitLife is how long a user may take to log in there.
const visitLife = 10 * time.Minute

// passage is what a state says.
type passage struct {
	Token string `json:"csrf_token"` // time, a random text, and a proof that it was made here
	Realm string `json:"realm"`
}

// BeginVisit prepares a visit to the provider of a realm. Every node of the cluster knows
// it again, and none has to remember it.
func (a *Authenticator) BeginVisit(realm, redirect string) (Visit, error) {
	token := fmt.Sprintf("%x.%s", a.now().Unix(), rand.Text())
	proof, err := a.derive("visit", token, realm)
	if err != nil {
		return Visit{}, err
	}
	state, err := json.Marshal(passage{token + "." + proof, realm})
	if err != nil {
		return Visit{}, err
	}
	return a.visit(string(state), token, redirect)
}

// EndVisit returns the visit that a state belongs to, and its realm.
func (a *Authenticator) EndVisit(state, redirect string) (v Visit, realm string, err error) {
	var p passage
	if err := json.Unmarshal([]byte(state), &p); err != nil {
		return v, "", errors.New("the OpenID login was not started on this cluster (its state parameter is unknown): log in again")
	}
	at := max(strings.LastIndex(p.Token, "."), 0)
	token, proof := p.Token[:at], strings.TrimPrefix(p.Token[at:], ".")
	want, err := a.derive("visit", token, p.Realm)
	if err != nil {
		return v, "", err
	}
	begun, _, _ := strings.Cut(token, ".")
	made, err := strconv.ParseInt(begun, 16, 64)
	if err != nil || !hmac.Equal([]byte(want), []byte(proof)) {
		return v, "", errors.New("the OpenID login was not started on this cluster (its state parameter is unknown): log in again")
	}
	if age := a.now().Sub(time.Unix(made, 0)); age >= visitLife || age <= -clockSkew {
		return v, "", errors.New("the OpenID login has timed out: log in again")
	}
	v, err = a.visit(state, token, redirect)
	return v, p.Realm, err
}

func (a *Authenticator) visit(state, token, redirect string) (Visit, error) {
	nonce, err := a.derive("nonce", token)
	if err != nil {
		return Visit{}, err
	}
	verifier, err := a.derive("verifier", token)
	return Visit{state, nonce, verifier, redirect}, err
}

// derive returns a secret that only nodes of the cluster know, for some words.
func (a *Authenticator) derive(words ...string) (string, error) {
	key, err := a.tree.ReadFile(formKey)
	if err != nil {
		return "", err
	}
	// Letters that can stand in an address.
	return strings.NewReplacer("+", "-", "/", "_").Replace(keyed(key, "openid\x00"+strings.Join(words, "\x00"))), nil
}
