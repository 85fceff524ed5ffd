package methods

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"unicode"

	"etcpve/agents/access"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/view"
)

// What a client learns of a login that could not be checked. Only the log names servers.
var (
	errRealmDown = fmt.Errorf("%w: the realm's server is not available", access.ErrUnavailable)
	errNoQuorum  = fmt.Errorf("%w: this node has no quorum, so it cannot record the use of a one-time code", access.ErrUnavailable)
)

// refuse logs why somebody does not get in, who only learns that it is so, and late.
func (d domain) refuse(ctx context.Context, c *method.Call, name string, err error) error {
	if errors.Is(err, access.ErrUnavailable) { // which must not make fail2ban block the client
		d.Log.Warn("login not checked", "user", name, "from", c.From, "err", err)
		wait.Pause(ctx, d.Late)
		public := errRealmDown
		if errors.Is(err, errNoQuorum) {
			public = errNoQuorum
		}
		return &method.Refusal{Status: http.StatusServiceUnavailable, Text: public.Error()}
	}
	d.Log.Info("login refused", "user", name, "from", c.From, "err", err)
	d.failures.Log(d.Tree, name, c.From)
	if d.Alarm != nil {
		d.Alarm(fmt.Sprintf("authentication failure; rhost=%s user=%s msg=%s", c.From, oneWord(name), oneLine(err.Error())))
	}
	wait.Pause(ctx, d.Late)
	if limited, ok := errors.AsType[*method.Refusal](err); ok {
		return limited
	}
	return method.Unknown
}

// oneLine is a text in which nobody can begin another line of the log.
func oneLine(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, text)
}

func oneWord(text string) string { return strings.Join(strings.Fields(oneLine(text)), "_") }

// prove returns the user whom a password or a ticket proves, and what has to be answered
// besides, if that was not given with it. With a ticket of their own, root can have one of
// anybody's.
func (d domain) prove(ctx context.Context, c *method.Call, name string) (who access.Caller, challenge string, err error) {
	password, otp, half := c.Values["password"], c.Values["otp"], c.Values["tfa-challenge"]
	who = access.Caller{User: name}
	if half != "" {
		if otp != "" {
			return who, "", errors.New("with tfa-challenge, send the second factor in 'password', not in 'otp'")
		}
		if who, err = d.Who.VerifyHalfTicket(half, name); err != nil {
			return who, "", err
		}
		return who, "", d.answer(ctx, c, who, password)
	}
	holder, err := d.Who.VerifyTicket(password)
	if err == nil {
		if holder != access.Root && holder != who {
			return who, "", fmt.Errorf("the ticket belongs to another user, '%s'", holder)
		}
		rules, err := d.Who.Rules()
		if err != nil {
			return who, "", err
		}
		return who, "", rules.Active(who)
	}
	who, realm, err := d.checkPassword(ctx, c, name, password)
	if err != nil {
		return who, "", err
	}
	if err := d.convertKeys(ctx, who.User, realm); err != nil {
		return who, "", err
	}
	challenge, err = d.factors.Challenge(ctx, who.User, realm, c.Site)
	switch {
	case err != nil || otp == "":
		return who, challenge, err
	case challenge == "":
		return who, "", errors.New("a one-time password (otp) was given, but the user has no second factor; log in without it")
	}
	return who, "", d.answer(ctx, c, who, otp)
}

// convertKeys makes second factors of the keys that a user has in user.cfg.
func (d domain) convertKeys(ctx context.Context, name string, realm access.RealmConfig) error {
	rules, err := d.Who.Rules()
	if err != nil || rules.Users[name] == nil {
		return err
	}
	return d.factors.ConvertKeys(ctx, name, rules.Users[name].Keys, realm)
}

// answer returns why a second factor, "TYPE:VALUE", does not prove a user.
func (d domain) answer(ctx context.Context, c *method.Call, who access.Caller, answer string) error {
	_, realm, _, err := d.Realms.RealmOf(d.Tree, who.User)
	if err != nil {
		return err
	}
	if strings.HasPrefix(answer, "totp:") || strings.HasPrefix(answer, "recovery:") {
		// Before the code is looked at: a different error for the right one would allow unlimited guesses.
		if m, err := view.Of(d.Tree).Members(); err == nil && m.Cluster && !m.Quorate {
			return errNoQuorum
		}
	}
	return d.factors.Answer(ctx, who.User, realm, answer, c.Site)
}

// checkPassword returns the user whom a password proves, when it is its turn, and the
// realm.
func (d domain) checkPassword(ctx context.Context, c *method.Call, name, password string) (access.Caller, access.RealmConfig, error) {
	d.guard.unlock(strings.ToLower(name), d.lastUnlock(name))
	end, err := d.guard.begin(ctx, strings.ToLower(name), c.From)
	if err != nil {
		return access.Caller{}, access.RealmConfig{}, err
	}
	result := wrongPassword
	defer func() { end(result) }()
	_, realm, _, err := d.Realms.RealmOf(d.Tree, name)
	if err != nil {
		return access.Caller{}, realm, err
	}
	done, err := d.turns.take(ctx, realm.ID)
	if err != nil { // the client has given up behind others who wait for a hung server
		result = notChecked
		return access.Caller{}, realm, errRealmDown
	}
	defer done()
	who, realm, err := d.Who.CheckPassword(access.From(ctx, c.From), d.Realms, name, password)
	if err == nil {
		result = rightPassword
	} else if errors.Is(err, access.ErrUnavailable) {
		result = notChecked
	}
	return who, realm, err
}

// confirm has whoever is not root say their own password again. The refusal of a wrong one names
// the parameter, which tells it from that of an invalid ticket.
func (d domain) confirm(ctx context.Context, c *method.Call, key string) error {
	if c.Root() {
		return nil
	}
	own, given := c.Values[key]
	if !given {
		return method.BadParameter(map[string]string{key: "password is required to modify user"})
	}
	_, _, err := d.checkPassword(ctx, c, c.Caller.User, own)
	if err == nil {
		return nil
	}
	err = d.refuse(ctx, c, c.Caller.User, fmt.Errorf("your own password is needed for this change, and was not accepted: %w", err))
	if errors.Is(err, method.Unknown) {
		return &method.Refusal{Status: http.StatusUnauthorized, Text: err.Error(), Errors: map[string]string{key: "wrong password"}}
	}
	return err
}
