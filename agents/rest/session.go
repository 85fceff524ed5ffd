package rest

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"etcpve/agents/access"
	"etcpve/agents/kit/method"
	"etcpve/cfs/layout/pvefs"
)

// A ticket names no session, and each renewal leaves the earlier ticket valid for the rest of its two hours.
// So a second cookie lists those, and a logout ends them all. Renewals are rare enough for that list to be complete.
const (
	earlierTicketsName = "EarlierTickets"
	minTicketAge       = 10 * time.Minute // before a renewal
	maxEarlierTickets  = 16

	logoutTimeout = 10 * time.Second
)

// session lets people in who come by a browser. The ticket is kept where no script can
// read it, and everything else is answered as by the method that makes tickets.
//
// POST begins a session, GET tells who has one and prolongs it, DELETE ends it.
func (a *Agent) session(by string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		data, err := a.enter(w, r, by)
		if err != nil {
			a.Log.Info("session refused", "from", r.RemoteAddr, "err", err)
		}
		a.answer(w, r, false, data, err)
	}
}

func (a *Agent) enter(w http.ResponseWriter, r *http.Request, by string) (any, error) {
	if err := cmp.Or(refusePlainHTTP(r), refuseOtherOrigins(r)); err != nil {
		return nil, err
	}
	present, hasTicket := ticketOf(r)
	switch {
	case r.Method == http.MethodDelete:
		return nil, a.logOut(w, r)
	case r.Method == http.MethodGet && !hasTicket:
		return nil, nil // nobody is here yet, which is no failure
	}
	m := method.Find(a.Methods, by)
	if m == nil {
		return nil, &method.Refusal{Status: http.StatusNotImplemented, Text: "logins are not available on this server"}
	}
	c, err := a.entering(w, r, m)
	if err != nil {
		return nil, err
	}
	data, err := m.Do(r.Context(), c)
	if err != nil {
		return nil, err
	}
	a.noteLogin(r, m, data)
	known, _ := data.(method.Record)
	ticket, _ := known["ticket"].(string)
	if ticket == "" || known["NeedTFA"] != nil {
		return data, nil
	}
	delete(known, "ticket")
	if r.Method != http.MethodGet {
		keepSession(w, ticket, nil)
		return data, nil
	}
	made, err := a.Who.TicketTime(present)
	if err != nil {
		return nil, refused(err)
	}
	if time.Since(made) < minTicketAge {
		keepSession(w, present, earlierTickets(r))
	} else {
		keepSession(w, ticket, append(earlierTickets(r), made.Unix()))
	}
	return data, nil
}

// logOut has the browser forget its ticket, and ends all tickets of its session in the cluster.
func (a *Agent) logOut(w http.ResponseWriter, r *http.Request) error {
	keepSession(w, "", nil)
	ticket, hasTicket := ticketOf(r)
	if !hasTicket {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), logoutTimeout)
	defer cancel()
	return pvefs.Explain(a.Who.LogOut(ctx, ticket, earlierTickets(r)))
}

// entering is a call for a ticket: by what a form says, or by the ticket that there is.
func (a *Agent) entering(w http.ResponseWriter, r *http.Request, m *method.Method) (*method.Call, error) {
	if r.Method == http.MethodGet {
		caller, err := a.who(r)
		if err != nil {
			return nil, refused(err)
		}
		ticket, _ := ticketOf(r)
		return &method.Call{Caller: caller, From: clientOf(r), Session: access.SessionOf(ticket), Values: map[string]string{"username": caller.User, "password": ticket}}, nil
	}
	body, err := a.receive(w, r, m)
	if err != nil {
		return nil, &method.Refusal{Status: http.StatusBadRequest, Text: err.Error()}
	}
	again(r, body)
	return a.call(m, r)
}

// earlierTickets returns the Unix times of the last tickets that a browser's session had before its present one.
func earlierTickets(r *http.Request) (times []int64) {
	cookie, err := r.Cookie(earlierTicketsName)
	if err != nil {
		return nil
	}
	for text := range strings.SplitSeq(cookie.Value, ".") {
		if made, err := strconv.ParseInt(text, 10, 64); err == nil {
			times = append(times, made)
		}
	}
	return times[max(0, len(times)-maxEarlierTickets):]
}

// keepSession has the browser keep a ticket and the times of its forerunners until it is closed. With
// the ticket "", it forgets them.
func keepSession(w http.ResponseWriter, ticket string, earlier []int64) {
	times := make([]string, len(earlier))
	for i, made := range earlier {
		times[i] = strconv.FormatInt(made, 10)
	}
	setCookie(w, ticketName, url.QueryEscape(ticket), "/")
	setCookie(w, earlierTicketsName, strings.Join(times, "."), "/session")
}

// setCookie sets a cookie that no script can read, or deletes it if the value is "".
func setCookie(w http.ResponseWriter, name, value, path string) {
	cookie := &http.Cookie{Name: name, Value: value, Path: path, HttpOnly: true, Secure: true, SameSite: http.SameSiteStrictMode}
	if value == "" {
		cookie.MaxAge = -1
	}
	http.SetCookie(w, cookie)
}
