package notify

import (
	"errors"
	"fmt"
	"net/smtp"
	"slices"
	"strings"
)

// passwordAuth logs in to an SMTP server by PLAIN or, as Microsoft 365 requires, by LOGIN. Unlike
// smtp.PlainAuth it also does so without TLS: the target's mode decides about encryption.
type passwordAuth struct {
	user, password string
	answers        []string // to the prompts of LOGIN that are still to come
}

func (a *passwordAuth) Start(server *smtp.ServerInfo) (mechanism string, first []byte, err error) {
	offers := func(name string) bool {
		return slices.ContainsFunc(server.Auth, func(offer string) bool { return strings.EqualFold(offer, name) })
	}
	switch {
	case offers("PLAIN") || len(server.Auth) == 0:
		return "PLAIN", []byte("\x00" + a.user + "\x00" + a.password), nil
	case offers("LOGIN"):
		a.answers = []string{a.user, a.password}
		return "LOGIN", nil, nil
	}
	return "", nil, fmt.Errorf("the server offers the login methods %s, but neither PLAIN nor LOGIN", strings.Join(server.Auth, ", "))
}

func (a *passwordAuth) Next(_ []byte, more bool) ([]byte, error) {
	if !more {
		return nil, nil
	}
	if len(a.answers) == 0 {
		return nil, errors.New("the SMTP server asks for more than a user name and a password")
	}
	answer := a.answers[0]
	a.answers = a.answers[1:]
	return []byte(answer), nil
}
