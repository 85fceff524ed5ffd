package pam

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/access"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/host/hosttest"
	"etcpve/fixtures/programs"
)

var _ access.Realm = Realm{}

// heard keeps what commands are told.
type heard struct {
	*hosttest.Script
	said *[]string
}

func (h heard) Run(ctx context.Context, c host.Command) ([]byte, error) {
	*h.said = append(*h.said, string(c.Stdin))
	return h.Script.Run(ctx, c)
}

func TestTheSystemIsAsked(t *testing.T) {
	var said []string
	r := Realm{Run: heard{hosttest.New(t, `
$ /usr/sbin/unix_chkpwd ann nonull
$ /usr/sbin/unix_chkpwd ann chkexpiry
$ /usr/sbin/unix_chkpwd ann nonull
= 7
$ /usr/sbin/unix_chkpwd old nonull
$ /usr/sbin/unix_chkpwd old chkexpiry
= 13
$ chpasswd
$ chpasswd
! chpasswd: line 1: user 'eve' does not exist
= 1
`), &said}}
	got := []error{
		r.Authenticate(t.Context(), "ann", "x:ü"), r.Authenticate(t.Context(), "ann", "y"), r.Authenticate(t.Context(), "old", "z"),
		r.Authenticate(t.Context(), "-h", ""), r.Authenticate(t.Context(), "ann", "a\x00b"),
		r.SetPassword(t.Context(), "ann", "new"), r.SetPassword(t.Context(), "eve", "new"), r.SetPassword(t.Context(), "ann", "a\nroot:b"),
	}
	want := []string{"", "invalid credentials", "account or password expired", "invalid credentials", "invalid credentials",
		"", "change password failed: chpasswd: exit status 1: chpasswd: line 1: user 'eve' does not exist", "a password must not contain a line break"}
	for i, err := range got {
		text := ""
		if err != nil {
			text = err.Error()
		}
		if text != want[i] {
			t.Errorf("%d: %q; want %q", i, text, want[i])
		}
	}
	if all := strings.Join(said, "|"); all != "x:ü\x00|x:ü\x00|y\x00|z\x00|z\x00|ann:new\n|eve:new\n" {
		t.Errorf("told %q", all)
	}
}

// TestTheRealSystemRefuses asks this machine, of which no password is known.
func TestTheRealSystemRefuses(t *testing.T) {
	if _, err := os.Stat(checker); err != nil || os.Geteuid() != 0 {
		t.Skipf("needs root and PAM: %v", err)
	}
	for _, name := range []string{"root", "nobody", "who-is-not-there"} {
		if err := (Realm{Run: host.System{}}).Authenticate(t.Context(), name, "certainly not this one"); err == nil || err.Error() != "invalid credentials" {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestWhoeverPAMKnowsComesIn has modules that know somebody of whom the machine has no account,
// as sssd's do, and that lock out who fails too often.
func TestWhoeverPAMKnowsComesIn(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("PAM's modules need root")
	}
	dir := t.TempDir()
	program := filepath.Join(dir, "pvepam")
	programs.Install(t, dir, "pvepam")
	for name, text := range map[string]string{
		"proxmox-ve-auth": "auth required pam_faillock.so preauth silent deny=2 dir=DIR\nauth [success=1 default=bad] pam_exec.so quiet expose_authtok DIR/ask\n" +
			"auth [default=die] pam_faillock.so authfail deny=2 dir=DIR\nauth required pam_permit.so\naccount required pam_exec.so quiet DIR/ask\naccount required pam_faillock.so\n",
		"ask": "#!/bin/sh\n[ $PAM_TYPE = account ] && [ $PAM_USER != gone ] && exit\n[ \"$PAM_RHOST $(tr -d '\\0')\" = '192.0.2.1 hers: ü' ]\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(strings.ReplaceAll(text, "DIR", dir)), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	r := Realm{Run: host.System{}, Program: program, config: dir}
	for _, c := range []struct {
		name, password string
		right          bool
	}{
		{"ann", "hers: ü", true}, {"ann", "his", false}, {"ann", "", false}, {"gone", "hers: ü", false}, {"ann", "hers: ü", true},
		{"games", "hers: ü", true}, {"games", "his", false}, {"games", "his", false}, {"games", "hers: ü", false}, // locked
	} {
		err := r.Authenticate(access.From(t.Context(), "192.0.2.1"), c.name, c.password)
		if c.right != (err == nil) || err != nil && !strings.HasPrefix(err.Error(), "invalid credentials: ") {
			t.Errorf("%s with %q: %v", c.name, c.password, err)
		}
	}
}
