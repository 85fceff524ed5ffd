// Package openid authenticates users through an OpenID Connect provider, and verifies the provider's
// responses.
package openid

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"etcpve/agents/access"
	"etcpve/agents/kit/proxy"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout/pvefs"
)

// A Realm is one that domains.cfg defines.
type Realm struct {
	access.RealmConfig
	Tree pvefs.Tree // the cluster file system
}

// patience is how long a provider may take to answer.
const patience = 10 * time.Second

// With returns the realm that a definition means.
func (r Realm) With(c access.RealmConfig) access.Realm { return Realm{c, r.Tree} }

// reach limits how long a conversation with the provider takes, and says which way it goes.
func (r Realm) reach(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(oidc.ClientContext(ctx, proxy.Client(r.Tree)), patience)
}

var errNoPassword = errors.New("users of an OpenID realm must log in on the provider's login page, not with a password")

// Authenticate refuses: nobody tells their password here.
func (Realm) Authenticate(context.Context, string, string) error { return errNoPassword }

// SetPassword refuses.
func (Realm) SetPassword(context.Context, string, string) error { return errNoPassword }

// Forget does nothing: the provider keeps its user.
func (Realm) Forget(context.Context, string) error { return nil }

// Check returns why the provider cannot be used. It changes nothing.
func (r Realm) Check(ctx context.Context) error {
	ctx, cancel := r.reach(ctx)
	defer cancel()
	_, _, err := r.provider(ctx, "")
	return err
}

// provider asks the provider how it is to be spoken with.
func (r Realm) provider(ctx context.Context, redirect string) (*oidc.Provider, *oauth2.Config, error) {
	p, err := oidc.NewProvider(ctx, r.Values["issuer-url"])
	if err != nil {
		if strings.Contains(err.Error(), "issuer") {
			err = fmt.Errorf("%w: write it as the provider does, with or without the slash at the end", err)
		}
		return nil, nil, fmt.Errorf("issuer-url '%s': %w", r.Values["issuer-url"], err)
	}
	c := &oauth2.Config{ClientID: r.Values["client-id"], ClientSecret: r.Values["client-key"], Endpoint: p.Endpoint(), RedirectURL: redirect,
		Scopes: append([]string{oidc.ScopeOpenID}, schema.SplitList(cmp.Or(r.Values["scopes"], "email profile"))...)}
	if c.ClientSecret == "" {
		c.Endpoint.AuthStyle = oauth2.AuthStyleInParams
	}
	return p, c, nil
}

// Address returns where a user begins a visit.
func (r Realm) Address(ctx context.Context, v access.Visit) (string, error) {
	ctx, cancel := r.reach(ctx)
	defer cancel()
	_, c, err := r.provider(ctx, v.Redirect)
	if err != nil {
		return "", err
	}
	options := []oauth2.AuthCodeOption{oauth2.S256ChallengeOption(v.Verifier), oidc.Nonce(v.Nonce), oauth2.SetAuthURLParam("display", "page")}
	for key, parameter := range map[string]string{"prompt": "prompt", "acr-values": "acr_values"} {
		if value := r.Values[key]; value != "" {
			options = append(options, oauth2.SetAuthURLParam(parameter, strings.Join(schema.SplitList(value), " ")))
		}
	}
	return c.AuthCodeURL(v.State, options...), nil
}

// Claims returns what the provider says of the user who came back with a code.
func (r Realm) Claims(ctx context.Context, v access.Visit, code string) (map[string]any, error) {
	ctx, cancel := r.reach(ctx)
	defer cancel()
	p, c, err := r.provider(ctx, v.Redirect)
	if err != nil {
		return nil, err
	}
	token, err := c.Exchange(ctx, code, oauth2.VerifierOption(v.Verifier))
	if err != nil {
		return nil, fmt.Errorf("the provider rejected the authorization code; check the client-id '%s' and the client-key: %w", c.ClientID, err)
	}
	text, ok := token.Extra("id_token").(string)
	if !ok {
		return nil, errors.New("the OpenID provider's response contains no ID token; check that the scope 'openid' is allowed")
	}
	said, err := p.Verifier(&oidc.Config{ClientID: c.ClientID}).Verify(ctx, text)
	_, hasExpired := errors.AsType[*oidc.TokenExpiredError](err)
	switch {
	case hasExpired:
		return nil, fmt.Errorf("%w: is this node's clock right?", err)
	case err != nil:
		return nil, err
	case said.Nonce != v.Nonce:
		return nil, errors.New("the OpenID provider's ID token belongs to another login attempt: log in again")
	}
	for _, audience := range said.Audience {
		if audience != c.ClientID && !slices.Contains(schema.SplitList(r.Values["audiences"]), audience) {
			return nil, fmt.Errorf("the ID token is also issued for '%s', which is not listed in 'audiences'", audience)
		}
	}
	claims := map[string]any{}
	if err := said.Claims(&claims); err != nil || r.Values["query-userinfo"] == "0" {
		return claims, err
	}
	return r.complete(ctx, p, c.TokenSource(ctx, token), said.Subject, claims)
}

// complete adds what the provider says of the user only when asked again.
func (r Realm) complete(ctx context.Context, p *oidc.Provider, by oauth2.TokenSource, subject string, claims map[string]any) (map[string]any, error) {
	info, err := p.UserInfo(ctx, by)
	if err != nil {
		return nil, fmt.Errorf("%w: set 'query-userinfo 0' if the provider has no userinfo endpoint", err)
	}
	more := map[string]any{}
	if err := info.Claims(&more); err != nil {
		return nil, err
	}
	if info.Subject != "" && info.Subject != subject {
		return nil, errors.New("the provider's ID token and userinfo response refer to different users")
	}
	for key, value := range more {
		if _, said := claims[key]; !said {
			claims[key] = value
		}
	}
	return claims, nil
}
