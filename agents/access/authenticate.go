package access

import (
	"errors"
	"io/fs"
	"strings"
	"time"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/authticket"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout/pvefs"
)

// Times that tickets are good for.
const (
	ticketLife = 2 * time.Hour
	clockSkew  = 5 * time.Minute // by which clocks of nodes may differ
	halfLife   = 10 * time.Minute

	boundLife = 40 * time.Second // of a ticket for one connection
	boundSkew = 20 * time.Second
)

// An Authenticator finds out who a caller is, by the files of a tree.
type Authenticator struct {
	tree pvefs.Tree
	now  func() time.Time

	users userFiles
}

// NewAuthenticator returns an authenticator for a tree.
func NewAuthenticator(tree pvefs.Tree) *Authenticator {
	return &Authenticator{tree: tree, now: time.Now}
}

// RulesFor returns the rules that a call was judged by. A call that nobody judges, such as
// one of a tool, brings none along: then they are read.
func (a *Authenticator) RulesFor(c *method.Call) (Rules, error) {
	if r, ok := c.Rights.(Rules); ok {
		return r, nil
	}
	return a.Rules()
}

// admit returns a caller who is known to be who they say, if they may do
// anything at all.
func (a *Authenticator) admit(c Caller) (Caller, error) {
	r, err := a.Rules()
	if err == nil {
		err = r.Active(c)
	}
	if err != nil {
		return Caller{}, err
	}
	return c, nil
}

// halfway begins the data of tickets for those who have yet to give their
// second factor.
const halfway = "!tfa!"

// Ticket returns a ticket that proves to be a user for two hours.
func (a *Authenticator) Ticket(name string) (string, error) {
	return a.signFor(name, authticket.Ticket{Prefix: authticket.LoginPrefix, Data: name})
}

// VerifyTicket returns the user whom a ticket proves.
func (a *Authenticator) VerifyTicket(text string) (Caller, error) {
	t, err := a.open(authticket.LoginPrefix, text, "", ticketLife, clockSkew)
	if err != nil {
		return Caller{}, err
	}
	if t.Data == "" || strings.HasPrefix(t.Data, halfway) {
		return Caller{}, authticket.ErrInvalid
	}
	ended, err := a.endedTicketsOf(t.Data)
	if err != nil {
		return Caller{}, err
	}
	if ended.has(t.Made.Unix()) {
		return Caller{}, authticket.ErrInvalid
	}
	return a.admitHolder(Caller{User: t.Data}, t)
}

// HalfTicket returns what proves that a user knows the password, and has yet to answer a
// challenge, which is part of it. It opens nothing.
func (a *Authenticator) HalfTicket(name, challenge string) (string, error) {
	return a.signFor(name, authticket.Ticket{Prefix: authticket.LoginPrefix, Data: halfway + challenge, Bound: name})
}

// VerifyHalfTicket returns the user who has answered the first question.
func (a *Authenticator) VerifyHalfTicket(text, name string) (Caller, error) {
	t, err := a.open(authticket.LoginPrefix, text, name, halfLife, clockSkew)
	if err != nil {
		return Caller{}, err
	}
	if !strings.HasPrefix(t.Data, halfway) {
		return Caller{}, authticket.ErrInvalid
	}
	return a.admitHolder(Caller{User: name}, t)
}

// What a short-lived ticket opens.
const (
	Console = "PVEVNC"
	Tunnel  = "PVETUNNEL"
)

// A Binding is all that a short-lived ticket is good for. The ticket shows none
// of it but the purpose.
type Binding struct {
	Purpose string // Console or Tunnel
	Caller  Caller
	Path    string // what is opened, as in access control lists: /vms/100
	Port    string // where it is opened, if that is bound too
}

func (b Binding) ticket() (authticket.Ticket, error) {
	path, ok := user.NormalizePath(b.Path)
	if !ok {
		return authticket.Ticket{}, errors.New("invalid ticket path")
	}
	t := authticket.Ticket{Prefix: b.Purpose, Bound: b.Caller.String() + ":" + path}
	if b.Port != "" {
		t.Bound += ":" + b.Port
	}
	return t, nil
}

// BoundTicket returns a ticket that is good for one purpose within 40 seconds.
func (a *Authenticator) BoundTicket(b Binding) (string, error) {
	t, err := b.ticket()
	if err != nil {
		return "", err
	}
	return a.signFor(b.Caller.String(), t)
}

// VerifyBoundTicket returns why a ticket is not good for a purpose.
func (a *Authenticator) VerifyBoundTicket(text string, b Binding) error {
	t, err := b.ticket()
	if err != nil {
		return err
	}
	if t, err = a.open(t.Prefix, text, t.Bound, boundLife, boundSkew); err != nil {
		return err
	}
	_, err = a.admitHolder(b.Caller, t)
	return err
}

// sign returns the text of a ticket.
func (a *Authenticator) sign(t authticket.Ticket) (string, error) {
	key, err := readPrivateKey(a.tree)
	if err != nil {
		return "", err
	}
	return t.Sign(key)
}

// ErrNoKey says that no ticket can be judged, as it is while the tree is not mounted.
var ErrNoKey = errors.New("the key that signs login tickets (priv/authkey.key) cannot be read")

// open reads a ticket that was signed with the present key, or with the one
// before while that was in use.
func (a *Authenticator) open(prefix, text, bound string, life, skew time.Duration) (authticket.Ticket, error) {
	now, failure := a.now(), ErrNoKey
	for _, name := range []string{publicKey, oldPublicKey} {
		key, replaced, err := a.readPublicKey(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return authticket.Ticket{}, errors.Join(ErrNoKey, err)
		}
		failure = authticket.ErrInvalid
		t, err := authticket.Open(key, prefix, text, bound)
		if err != nil {
			continue
		}
		age := now.Sub(t.Made)
		// The file of the old key is written when it is replaced. Whoever got hold
		// of that key makes no new tickets with it.
		late := name == oldPublicKey && t.Made.After(replaced.Add(clockSkew))
		if age <= -skew || age >= life || late {
			return authticket.Ticket{}, authticket.ErrInvalid
		}
		return t, nil
	}
	return authticket.Ticket{}, failure
}
