package access

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"time"

	"etcpve/cfs/format/authticket"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// maxLogouts is how many ended tickets of one user are listed. Beyond it, all older tickets of that user end too.
const maxLogouts = 256

// logouts are the tickets that were ended before their time, by user. An entry goes once its ticket has expired.
type logouts struct {
	Users map[string]endedTickets `json:"users,omitempty"`
}

// endedTickets names tickets by the Unix time at which they were made. A ticket holds nothing else but
// the user's name, so two clients that log in as one user within the same second share it.
type endedTickets struct {
	Made   []int64 `json:"made"`             // sorted
	Before int64   `json:"before,omitempty"` // all older tickets have ended too
}

func (e endedTickets) has(made int64) bool {
	_, isListed := slices.BinarySearch(e.Made, made)
	return isListed || made < e.Before
}

// with returns the list with more tickets, and without those that were made before a time.
func (e endedTickets) with(made []int64, oldest int64) endedTickets {
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(e.Made, made))))
	e.Made = slices.DeleteFunc(all, func(at int64) bool { return at < oldest })
	if surplus := len(e.Made) - maxLogouts; surplus > 0 {
		e.Made, e.Before = e.Made[surplus:], max(e.Before, e.Made[surplus-1]+1)
	}
	return e
}

var logoutRecord = pvefs.Record[logouts]{Name: "priv/logouts", Format: 1, Remedy: "delete it", Upgrade: func(l *logouts) {
	if l.Users == nil {
		l.Users = map[string]endedTickets{}
	}
}}

// parsedLogouts are what the file of logoutRecord comes to.
type parsedLogouts struct {
	logouts
	err error
}

func (a *Authenticator) endedTicketsOf(name string) (endedTickets, error) {
	parsed, err := view.ParsedFile(view.Of(a.tree), logoutRecord.Name, func(text string) (p parsedLogouts) {
		p.logouts, p.err = logoutRecord.Parse([]byte(text))
		return p
	})
	if errors.Is(err, fs.ErrNotExist) {
		return endedTickets{}, nil
	}
	return parsed.Users[name], errors.Join(err, parsed.err)
}

// dateAroundLogouts returns the newest time between two at which a user's ticket has not been ended. It is
// never later than latest, because a ticket from the future would outlast a change of the password.
func (a *Authenticator) dateAroundLogouts(name string, earliest, latest int64) (int64, error) {
	ended, err := a.endedTicketsOf(name)
	if err != nil {
		return 0, err
	}
	for made := latest; made >= max(earliest, ended.Before); made-- {
		if !ended.has(made) {
			return made, nil
		}
	}
	return 0, errors.New("this user has just logged out; log in again in a moment")
}

// TicketTime returns when a valid login ticket was made.
func (a *Authenticator) TicketTime(text string) (time.Time, error) {
	t, err := a.open(authticket.LoginPrefix, text, "", ticketLife, clockSkew)
	return t.Made, err
}

// LogOut makes a ticket invalid on all nodes, together with the same user's earlier tickets that were made
// at some Unix times. The user's other tickets stay valid. A ticket that is invalid already ends nothing.
func (a *Authenticator) LogOut(ctx context.Context, ticket string, earlier []int64) error {
	holder, err := a.VerifyTicket(ticket)
	if errors.Is(err, authticket.ErrInvalid) {
		return nil
	}
	if err != nil {
		return err
	}
	last, err := a.TicketTime(ticket)
	if err != nil {
		return err
	}
	made := slices.DeleteFunc(append(slices.Clone(earlier), last.Unix()), func(at int64) bool { return at > last.Unix() })
	oldest := a.now().Add(-ticketLife - clockSkew).Unix()
	return logoutRecord.Edit(pvefs.WithoutChecks(ctx), a.tree, func(all *logouts) error {
		all.Users[holder.User] = all.Users[holder.User].with(made, oldest)
		maps.DeleteFunc(all.Users, func(_ string, e endedTickets) bool { return len(e.with(nil, oldest).Made) == 0 })
		return nil
	})
}
