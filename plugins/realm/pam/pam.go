// Package pam authenticates the node's system users through the helper program pvepam, which calls
// PAM. Without that program only local users are known. The package reads no password hash itself.
package pam

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"etcpve/agents/access"
	"etcpve/agents/kit/host"
)

// A Runner runs commands.
type Runner interface {
	Run(ctx context.Context, c host.Command) ([]byte, error)
}

// A Realm is that of a machine.
type Realm struct {
	Run     Runner
	Program string // pvepam; "" to know local users alone
	config  string // directory instead of /etc/pam.d, by tests
}

// New returns the realm of this machine.
func New(run Runner) Realm {
	program, isThere := host.Own("pvepam")
	if !isThere {
		program = ""
	}
	return Realm{Run: run, Program: program}
}

// checker is part of every system with PAM, and knows local users. It takes a password that
// ends with a zero byte, and answers by its exit status.
const checker = "/usr/sbin/unix_chkpwd"

var errInvalid = errors.New("invalid credentials")

// Authenticate returns why a password is not that of a user, or why the user may
// not log in at all.
func (r Realm) Authenticate(ctx context.Context, name, password string) error {
	if strings.HasPrefix(name, "-") || strings.Contains(password, "\x00") {
		return errInvalid
	}
	if r.Program == "" {
		return r.authenticateLocal(ctx, name, password)
	}
	argv := []string{r.Program, name, access.Address(ctx)}
	if r.config != "" {
		argv = append(argv, r.config)
	}
	_, err := r.Run.Run(ctx, host.Command{Argv: argv, Stdin: []byte(password + "\x00")})
	if refused, ok := errors.AsType[*host.ExitError](err); ok && refused.Code == 1 {
		return fmt.Errorf("%w: %s", errInvalid, strings.TrimSpace(refused.Stderr))
	}
	return err
}

func (r Realm) authenticateLocal(ctx context.Context, name, password string) error {
	for _, ask := range []struct {
		about string
		no    error
	}{{"nonull", errInvalid}, {"chkexpiry", errors.New("account or password expired")}} {
		_, err := r.Run.Run(ctx, host.Command{Argv: []string{checker, name, ask.about}, Stdin: []byte(password + "\x00")})
		if _, ok := errors.AsType[*host.ExitError](err); ok {
			return ask.no
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// SetPassword gives a user of this machine another password.
func (r Realm) SetPassword(ctx context.Context, name, password string) error {
	if strings.ContainsAny(password, "\r\n\x00") {
		return errors.New("a password must not contain a line break")
	}
	_, err := r.Run.Run(ctx, host.Command{Argv: []string{"chpasswd"}, Stdin: []byte(name + ":" + password + "\n")})
	if err != nil {
		return fmt.Errorf("change password failed: %w", err)
	}
	return nil
}

// Forget does nothing: the user of the machine stays, with the password.
func (Realm) Forget(context.Context, string) error { return nil }
