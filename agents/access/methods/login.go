package methods

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"etcpve/agents/access"
	"etcpve/agents/kit/audit"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/clusterlog"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
)

// ticket makes a ticket for who knows a password and has the second factor, or has a ticket
// that is good still. With a path, it says whether that user has privileges there instead.
func (d domain) ticket(ctx context.Context, c *method.Call) (any, error) {
	name := c.Values["username"]
	if realm := c.Values["realm"]; realm != "" && !strings.HasSuffix(name, "@"+realm) {
		name += "@" + realm
	}
	who, challenge, err := d.prove(ctx, c, name)
	if err == nil && challenge != "" && c.Has("path") {
		err = errors.New("the second factor is missing")
	}
	if err != nil && c.Root() {
		d.failures.Log(d.Tree, name, c.From)
		return nil, fmt.Errorf("authentication failure: %w", err)
	}
	if err != nil {
		return nil, d.refuse(ctx, c, name, err)
	}
	r := method.Record{"username": who.User}
	if path := c.Values["path"]; path != "" {
		rules, err := d.Who.Rules()
		if err != nil {
			return nil, err
		}
		return r, method.Forbid(rules.Check(who, path, schema.SplitList(c.Values["privs"])...))
	}
	if isRenewal := who == c.Caller && c.Session == access.SessionOf(c.Values["password"]); isRenewal {
		return r, d.issueTicket(r, who)
	}
	if challenge == "" {
		return r, d.letIn(c, r, who, "auth")
	}
	r["NeedTFA"] = 1
	if r["ticket"], err = d.Who.HalfTicket(who.User, challenge); err != nil {
		return nil, err
	}
	r["CSRFPreventionToken"], err = d.Who.CSRFToken(who.User)
	return r, err
}

// letIn is issueTicket for a login, which is logged.
func (d domain) letIn(c *method.Call, r method.Record, who access.Caller, how string) error {
	if err := d.issueTicket(r, who); err != nil {
		return err
	}
	message := fmt.Sprintf("successful %s for user '%s'", how, who.User)
	if c.From != "" {
		message += " from " + c.From
	}
	audit.Log(d.Tree, clusterlog.Login, clusterlog.Info, who.User, message)
	return nil
}

// issueTicket adds a ticket, its CSRF token and the user's capabilities to an answer.
func (d domain) issueTicket(r method.Record, who access.Caller) (err error) {
	if r["ticket"], err = d.Who.Ticket(who.User); err != nil {
		return err
	}
	if r["CSRFPreventionToken"], err = d.Who.CSRFToken(who.User); err != nil {
		return err
	}
	return d.describe(r, who)
}

// logChange records a change of credentials in the cluster log, unless it failed with err.
// The cluster file system itself records the changes of user.cfg.
func (d domain) logChange(c *method.Call, err error, format string, args ...any) error {
	if err == nil {
		audit.Log(d.Tree, clusterlog.Access, clusterlog.Info, c.Caller.String(), fmt.Sprintf(format, args...))
	}
	return err
}

// describe tells pages what to offer the user: by the privileges anywhere, and the cluster.
func (d domain) describe(r method.Record, who access.Caller) error {
	rules, err := d.Who.Rules()
	if err != nil {
		return err
	}
	r["cap"] = rules.Capabilities(who)
	if rules.Check(who, "/", "Sys.Audit") != nil {
		return nil
	}
	known, err := view.Of(d.Tree).Members()
	r.Put("clustername", known.Name)
	return err
}

// consoleTicket says whether a ticket opens a console, and its user may.
func (d domain) consoleTicket(ctx context.Context, c *method.Call) (any, error) {
	id := c.Values["authid"]
	who, err := access.ParseCaller(id)
	if err == nil {
		err = d.verifyConsole(who, c)
	}
	if err != nil {
		return nil, d.refuse(ctx, c, id, fmt.Errorf("console ticket: %w", err))
	}
	return nil, nil
}

// passwordBefore is how long a password is that some clients send in front of the ticket.
const passwordBefore = 8

func (d domain) verifyConsole(who access.Caller, c *method.Call) error {
	ticket := c.Values["vncticket"]
	if before, rest, _ := strings.Cut(ticket, ":"); len(before) == passwordBefore && strings.HasPrefix(rest, access.Console+":") {
		ticket = rest
	}
	path, privileges := c.Values["path"], schema.SplitList(c.Values["privs"])
	if err := d.Who.VerifyBoundTicket(ticket, access.Binding{Purpose: access.Console, Caller: who, Path: path, Port: c.Values["port"]}); err != nil {
		return err
	}
	if len(privileges) == 0 {
		return errors.New("no privileges were given to check: list them in 'privs'")
	}
	rules, err := d.Who.Rules()
	if err != nil {
		return err
	}
	return rules.Check(who, path, privileges...)
}

// password gives a user another password. Whoever is not root confirms it by their own.
func (d domain) password(ctx context.Context, c *method.Call) (any, error) {
	id := c.Values["userid"]
	if !c.Root() {
		if id == access.Root.User || id != c.Caller.User && d.isSystemAccount(id) {
			return nil, forbidden
		}
	}
	if err := d.confirm(ctx, c, "confirmation-password"); err != nil {
		return nil, err
	}
	rules, err := d.Who.Rules()
	if err != nil {
		return nil, err
	}
	if rules.Users[id] == nil {
		return nil, fmt.Errorf("no such user ('%s')", id)
	}
	realm, _, name, err := d.Realms.RealmOf(d.Tree, id)
	if err != nil {
		return nil, err
	}
	ownSession := ""
	if id == c.Caller.User {
		ownSession = c.Session
	}
	err = d.Who.ChangePassword(ctx, id, ownSession, func() error { return realm.SetPassword(ctx, name, c.Values["password"]) })
	return nil, d.logChange(c, err, "changed password for user '%s'", id)
}
