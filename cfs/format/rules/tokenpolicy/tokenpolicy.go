// Package tokenpolicy applies the token-policy of datacenter.cfg to changes of API tokens.
//
// The policy judges only the settings that a change sets, and plays no part in authentication.
// So a token that is older than the policy keeps working, and stays editable.
package tokenpolicy

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"etcpve/cfs/format/datacenter"
	"etcpve/cfs/format/user"
)

// Key is the policy's key in datacenter.cfg.
const Key = "token-policy"

// A Policy restricts the expiry and the privileges of tokens. The zero value allows everything.
type Policy struct {
	requiresExpiry        bool
	maxLifetime           int64 // in seconds; 0 for no limit
	defaultsToMax         bool
	forbidsExtension      bool
	extendsWithNewSecret  bool
	requiresOwnPrivileges bool
}

// Of returns the policy of a cluster.
func Of(c datacenter.Config) Policy {
	values := c.Values(Key)
	lifetime, _ := strconv.ParseInt(values["max-lifetime"], 10, 64) // 0 if it is not set
	return Policy{
		requiresExpiry:        values["require-expiry"] == "1" || lifetime > 0,
		maxLifetime:           lifetime,
		defaultsToMax:         values["default-to-max-lifetime"] == "1",
		forbidsExtension:      values["disallow-expiry-extension"] == "1",
		extendsWithNewSecret:  values["allow-extension-on-regenerate"] == "1",
		requiresOwnPrivileges: values["require-privilege-separation"] == "1",
	}
}

// DefaultExpiry returns the Unix time at which a token expires that is created without one, or 0 for never.
func (p Policy) DefaultExpiry(now time.Time) int64 {
	if !p.defaultsToMax || p.maxLifetime == 0 {
		return 0
	}
	return now.Unix() + p.maxLifetime
}

// A Change creates or changes one token.
type Change struct {
	Before      *user.Token // nil for a new token
	After       user.Token
	IsNewSecret bool // the token's old secret ends with the change
}

// Check returns why the policy forbids a change.
func (p Policy) Check(c Change, now time.Time) error {
	isNew := c.Before == nil
	if isNew || c.After.Expire != c.Before.Expire {
		if err := p.checkExpiry(c, now); err != nil {
			return err
		}
	}
	setsPrivsep := isNew || c.After.Privsep != c.Before.Privsep
	if setsPrivsep && p.requiresOwnPrivileges && !c.After.Privsep {
		return errors.New("the token-policy in datacenter.cfg requires privilege separation; set privsep to 1")
	}
	return nil
}

func (p Policy) checkExpiry(c Change, now time.Time) error {
	if p.forbidsExtension && c.isExtension() {
		if !p.extendsWithNewSecret {
			return errors.New("the token-policy in datacenter.cfg forbids extending a token's expiry date; create a new token")
		}
		if !c.IsNewSecret {
			return errors.New("the token-policy in datacenter.cfg allows a later expiry date only with a new secret; use 'pveum user token modify' with --regenerate 1")
		}
	}
	isUnlimited := c.After.Expire == 0
	if p.maxLifetime > 0 && (isUnlimited || c.After.Expire-now.Unix() > p.maxLifetime) {
		return fmt.Errorf("the token-policy in datacenter.cfg requires an expiry date within %d seconds; set expire to %d or less", p.maxLifetime, now.Unix()+p.maxLifetime)
	}
	if p.requiresExpiry && isUnlimited {
		return errors.New("the token-policy in datacenter.cfg requires an expiry date; set expire")
	}
	return nil
}

func (c Change) isExtension() bool {
	if c.Before == nil || c.Before.Expire == 0 {
		return false
	}
	return c.After.Expire == 0 || c.After.Expire > c.Before.Expire
}
