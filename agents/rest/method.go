package rest

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"etcpve/agents/access"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/schema"
)

// call judges a request: who makes it, what it says, and whether it may be made.
func (a *Agent) call(m *method.Method, r *http.Request) (*method.Call, error) {
	caller, err := a.identify(r)
	if err != nil && m.For != method.Anybody {
		a.Log.Info("caller refused", "from", r.RemoteAddr, "err", err)
		return nil, refused(err)
	}
	c := &method.Call{Caller: caller, From: clientOf(r), Proxy: trustedProxy(r), Site: "https://" + r.Host, Origin: ownOrigin(r)}
	if ticket, ok := ticketOf(r); ok && caller.Token == "" {
		c.Session = access.SessionOf(ticket)
	}
	if c.Values, c.Lists, err = values(m, r); err != nil {
		return nil, &method.Refusal{Status: http.StatusBadRequest, Text: err.Error()}
	}
	if tag := r.Header.Get("If-Match"); tag != "" && tag != "*" && m.Keys["digest"] != nil && !c.Has("digest") {
		c.Values["digest"] = strings.Trim(strings.TrimPrefix(tag, "W/"), `"`)
	}
	if err := a.judge(m, c); err != nil || caller.Token == "" || !c.Root() {
		return c, err
	}
	// The mark must be that of this secret: root may have replaced it while the body was arriving.
	if _, err := a.verifyCredentials(r); err != nil {
		return nil, refused(err)
	}
	return c, nil
}

// judge says why a call may not be made, if that is so.
func (a *Agent) judge(m *method.Method, c *method.Call) (err error) {
	if err := m.Accept(c); err != nil {
		return err
	}
	switch node := c.Values["node"]; {
	case node == "localhost":
		c.Values["node"] = a.Node
	case node != "" && !strings.HasPrefix(m.Path(), "/cluster/") && slices.Contains(method.Names(m.Path()), "node") && !a.isNode(node):
		return unknownNode(node)
	case m.LocalOnly && node != a.Node:
		return method.BadParameter(map[string]string{"node": fmt.Sprintf("node needs to be 'localhost' or local hostname '%s'", a.Node)})
	}
	if c.Rights, err = a.Who.Rules(); err != nil {
		return err
	}
	if m.Verb() != http.MethodGet && c.Caller != method.Administrator {
		c.Granted = &method.Granted{}
	}
	return m.Refuse(c)
}

// errNoTicket says that a caller shows nothing at all.
var errNoTicket = &method.Refusal{Status: http.StatusUnauthorized, Text: "No ticket"}

// refused is what a caller learns who was not let in: not why, unless nothing was tried
// or the node is at fault.
func refused(err error) error {
	if errors.Is(err, errNoTicket) {
		return errNoTicket
	}
	if errors.Is(err, access.ErrNoKey) {
		return &method.Refusal{Status: http.StatusServiceUnavailable, Text: "This node cannot read its keys: is pmxcfs running?"}
	}
	return method.Unknown
}

// ticketName is what a ticket is called in a cookie, and in a header by programs that keep
// none.
const ticketName = "PVEAuthCookie"

// identify finds out who makes a request. What changes something needs more than a ticket,
// which browsers send unasked.
func (a *Agent) identify(r *http.Request) (access.Caller, error) {
	caller, err := a.who(r)
	if err == nil && caller.Token == "" && r.Method != http.MethodGet {
		err = a.Who.VerifyCSRFToken(caller.User, r.Header.Get("CSRFPreventionToken"))
	}
	return caller, err
}

// who authenticates a request, and records its caller.
func (a *Agent) who(r *http.Request) (access.Caller, error) {
	caller, err := a.verifyCredentials(r)
	if err == nil {
		a.noteCaller(r, caller)
	}
	return caller, err
}

// verifyCredentials reads a token or a ticket. Another server in between may have a use of its own for
// the header.
func (a *Agent) verifyCredentials(r *http.Request) (access.Caller, error) {
	header := r.Header.Get("Authorization")
	if strings.HasPrefix(header, "PVEAPIToken") {
		return a.verifyToken(r, header)
	}
	ticket, ok := ticketOf(r)
	if !ok {
		return access.Caller{}, errNoTicket
	}
	return a.Who.VerifyTicket(ticket)
}

// ticketOf returns the ticket in a request's cookie, or else in its Authorization header.
func ticketOf(r *http.Request) (string, bool) {
	ticket, ok := ticketCookie(r)
	if !ok {
		ticket, ok = strings.CutPrefix(r.Header.Get("Authorization"), ticketName+"=")
	}
	return unescape(ticket), ok
}

// ticketCookie returns the ticket in a request's cookies. Request.Cookie skips one with a user name that is not ASCII.
func ticketCookie(r *http.Request) (string, bool) {
	for cookie := range strings.SplitSeq(strings.Join(r.Header.Values("Cookie"), ";"), ";") {
		if value, ok := strings.CutPrefix(strings.TrimSpace(cookie), ticketName+"="); ok {
			return strings.Trim(value, `"`), true
		}
	}
	return "", false
}

// verifyToken checks an API token, and logs a wrong one as a failed login.
func (a *Agent) verifyToken(r *http.Request, header string) (access.Caller, error) {
	caller, err := a.Who.VerifyToken(header)
	if err != nil {
		id, _, _ := strings.Cut(strings.TrimLeft(strings.TrimPrefix(header, "PVEAPIToken"), "= "), "=")
		id, _ = url.PathUnescape(id) // empty if it is malformed
		a.failures.Log(a.Tree, id, clientOf(r))
	}
	return caller, err
}

// values are the parameters of a request. One that is given in the path and again
// elsewhere has to be the same.
func values(m *method.Method, r *http.Request) (schema.Values, map[string][]string, error) {
	given, lists, err := parameters(r, takesBody(m))
	if err != nil {
		return nil, nil, err
	}
	for _, name := range method.Names(m.Path()) {
		value := r.PathValue(wildcard(name))
		if other, twice := given[name]; twice && other != value {
			return nil, nil, fmt.Errorf("duplicate parameter (already defined in URI) with conflicting values: %s", name)
		}
		given[name] = value
	}
	return given, lists, nil
}
