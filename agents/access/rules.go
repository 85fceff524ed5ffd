package access

import (
	"errors"
	"slices"
	"sync"
	"time"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/authticket"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout/pvefs"
)

// userFiles are user.cfg, the records of what was deleted from it, and the identities of what was synced.
type userFiles struct {
	mu   sync.Mutex // guards last
	last *accounts
}

// accounts are what one version of those files means.
type accounts struct {
	userTexts

	kept.Effective
	records       *kept.Records
	deletedRealms []string // by the records, which are written before the save that may then fail
	identities    Identities
	identitiesErr error
}

// userTexts are the contents of userFiles.
type userTexts struct{ usersText, recordsText, identitiesText string }

// read returns what the files say at one moment. The other two are written before the user.cfg that
// needs them, so they are read after it.
func (u *userFiles) read(tree pvefs.Tree) (*accounts, error) {
	users, err := tree.Text(user.File)
	for err == nil {
		records, e1 := tree.Text(kept.AccessFile)
		identities, e2 := tree.Text(identitiesRecord.Name)
		texts := userTexts{users, records, identities}
		if last := u.cached(texts); last != nil && e1 == nil && e2 == nil {
			return last, nil
		}
		again, e3 := tree.Text(user.File)
		if err = errors.Join(e1, e2, e3); err == nil && again == users {
			return u.remember(texts)
		}
		users = again
	}
	return nil, err
}

func (u *userFiles) cached(texts userTexts) *accounts {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.last != nil && u.last.userTexts == texts {
		return u.last
	}
	return nil
}

func (u *userFiles) remember(texts userTexts) (*accounts, error) {
	a, err := texts.parse()
	if err != nil {
		return nil, err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.last = a
	return a, nil
}

func (t userTexts) parse() (a *accounts, err error) {
	a = &accounts{userTexts: t}
	if a.records, err = kept.ParseRecords([]byte(t.recordsText)); err != nil {
		return nil, err
	}
	users := t.usersText
	a.identities, a.identitiesErr = identitiesRecord.Parse([]byte(t.identitiesText))
	void := kept.Records{List: slices.Concat(a.records.List, a.identities.blockedGroups(users))}
	a.Effective = void.Apply(users)
	for o := range a.records.Open() {
		if o.Type() == kept.Realm {
			a.deletedRealms = append(a.deletedRealms, o.Name())
		}
	}
	return a, nil
}

// Rules returns what user.cfg grants now.
func (a *Authenticator) Rules() (Rules, error) {
	now, err := a.users.read(a.tree)
	if err != nil {
		return Rules{Now: a.now()}, err
	}
	return a.currentRules(now), nil
}

func (a *Authenticator) currentRules(now *accounts) Rules {
	rules := a.rulesOf(now)
	if len(now.deletedRealms) == 0 {
		return rules
	}
	rules.isRealmDeleted = func(realm string) bool {
		if !slices.Contains(now.deletedRealms, realm) {
			return false
		}
		content, _ := a.tree.Text(RealmFile) // an unreadable file defines no realm
		_, exists := kept.Defined(RealmFile, content)[kept.Realm.Named(realm)]
		return !exists
	}
	return rules
}

func (a *Authenticator) rulesOf(all *accounts) Rules {
	return Rules{Config: all.Config, Now: a.now(), limit: all.Limit, deletedPools: all.LimitPools, identities: all.identities, identitiesErr: all.identitiesErr,
		hasRootMark: a.hasRootMark}
}

// RightsOf returns the present rules, and an error if they let a caller do nothing at all.
func (a *Authenticator) RightsOf(c Caller) (method.Rights, error) {
	rules, err := a.Rules()
	if err == nil {
		err = rules.Active(c)
	}
	return rules, err
}

// RightsIn is RightsOf for another content of user.cfg and of the records of deleted objects.
func (a *Authenticator) RightsIn(c Caller, users string, deleted []byte) (method.Rights, error) {
	identities, err := a.tree.Text(identitiesRecord.Name)
	if err != nil {
		return nil, err
	}
	all, err := userTexts{users, string(deleted), identities}.parse()
	if err != nil {
		return nil, err
	}
	rules := a.rulesOf(all)
	return rules, rules.Active(c)
}

// signFor signs a ticket of a user or token. In the second in which a user took the name of a deleted one
// or got a new password, it is dated a second ahead.
func (a *Authenticator) signFor(name string, t authticket.Ticket) (string, error) {
	now, err := a.users.read(a.tree)
	if err != nil {
		return "", err
	}
	revoked, err := a.readRevocations()
	if err != nil {
		return "", err
	}
	earliest := max(now.records.TicketsFrom(name).Unix(), revoked.Sessions[name].From)
	made := max(earliest, a.now().Unix())
	if t.Prefix == authticket.LoginPrefix {
		if made, err = a.dateAroundLogouts(name, earliest, made); err != nil {
			return "", err
		}
	}
	t.Made = time.Unix(made, 0)
	return a.sign(t)
}

// admitHolder is admit for the holder of a ticket, which must not be older than the user or the password.
func (a *Authenticator) admitHolder(c Caller, t authticket.Ticket) (Caller, error) {
	now, err := a.users.read(a.tree)
	if err == nil {
		err = a.currentRules(now).Active(c)
	}
	if err != nil {
		return Caller{}, err
	}
	revoked, err := a.readRevocations()
	if err != nil {
		return Caller{}, err
	}
	end := revoked.Sessions[c.String()]
	hasEnded := t.Made.Unix() < end.From && SessionOf(t.Text) != end.Spared
	if hasEnded || t.Made.Before(now.records.TicketsFrom(c.String())) {
		return Caller{}, authticket.ErrInvalid
	}
	return c, nil
}
