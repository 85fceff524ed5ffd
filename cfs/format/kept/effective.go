package kept

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/text"
	"etcpve/cfs/format/user"
)

// Effective is what user.cfg means, given what was deleted from it.
type Effective struct {
	// Config lacks the entries that deleted objects left behind, but for NoAccess.
	Config *user.Config

	// Limit gives those entries their last meaning. Nobody has a privilege that Limit does not
	// give too, so they restrict as they did and grant nothing. It is nil if there are none.
	Limit *user.Config

	// LimitPools are the deleted pools of guests and storages, and those in which a guest's place is held back, by ACL path.
	// The key of a network is its name in the pool, such as vnet/office/lan.
	LimitPools map[string][]string
}

// A Leftover is an entry of user.cfg that was written for an object which was deleted since.
type Leftover struct {
	Entry
	Line int
	Of   *Record
}

// Leftovers returns the entries of user.cfg that belong to deleted objects. Those of a
// deleted realm or storage count until a new one takes its name. Those of a VNet do not, because
// guests can be connected to a new one before it is applied.
func (r *Records) Leftovers(content string) (all []Leftover) {
	if !slices.ContainsFunc(r.List, func(one *Record) bool { return len(one.Entries) > 0 }) {
		return nil
	}
	defined, entries := Defined(user.File, content), Entries(content)
	for _, one := range r.List {
		_, exists := defined[one.Object]
		waitsForSuccessor := one.Object.Type() == Realm || one.Object.Type() == Storage
		if one.Replaced == 0 && (exists || waitsForSuccessor) {
			continue
		}
		for _, e := range one.Entries {
			if line, ok := entries[e]; ok {
				all = append(all, Leftover{e, line, one})
			}
		}
	}
	return all
}

// IsNoAccess reports whether the entry only takes rights away. It stays in force as it is written.
func (e Entry) IsNoAccess() bool {
	g, _, _ := e.Grant()
	return g.Role == NoAccess
}

// Explain returns a warning for each entry that names an existing object and does not count for it.
func (r *Records) Explain(content string) (warnings []text.Error) {
	for _, l := range r.Leftovers(content) {
		if l.Of.Replaced != 0 && !l.IsNoAccess() {
			kind, _, _ := strings.Cut(string(l.Entry), ":")
			message := fmt.Sprintf("'%s' was written for an earlier %s '%s' and grants nothing; to confirm it, set it with pveum",
				l.Entry, l.Of.Object.Type(), l.Of.Object.Name())
			if l.Of.Object.Type() == Guest {
				message += fmt.Sprintf(", or add the line '%s'", AnyGuestLine(l.Of.Object))
			}
			warnings = append(warnings, text.Error{File: user.File, Line: l.Line, Key: kind, Message: message})
		}
	}
	slices.SortStableFunc(warnings, func(a, b text.Error) int { return cmp.Compare(a.Line, b.Line) })
	return warnings
}

// Apply reads user.cfg.
func (r *Records) Apply(content string) Effective {
	leftovers, void := r.Leftovers(content), map[Entry]bool{}
	for _, l := range leftovers {
		if !l.IsNoAccess() {
			void[l.Entry] = true
		}
	}
	live := Without(content, void)
	e := Effective{Config: user.Parse(live)}
	if len(r.List) == 0 && len(e.Config.Warnings) == 0 {
		return e
	}
	l := limit{config: e.Config, open: r.Open(), leftovers: map[Entry][]*Record{}, names: map[*Record]string{}, pools: map[string][]string{}}
	for _, one := range leftovers {
		l.leftovers[one.Entry] = append(l.leftovers[one.Entry], one.Of)
		if pool, vmid, ok := one.poolMember(); ok {
			l.pools[guestPath+vmid] = append(l.pools[guestPath+vmid], pool)
		}
	}
	if c := l.parse(live, Entries(content)); !maps.Equal(c.Grants(), e.Config.Grants()) || len(l.pools) > 0 {
		e.Limit, e.LimitPools = c, l.pools
	}
	return e
}

// A limit builds Effective.Limit. Deleted groups and roles are in it under names of their own.
type limit struct {
	config    *user.Config
	open      map[Object]*Record
	leftovers map[Entry][]*Record

	names map[*Record]string
	lines strings.Builder // that define those names
	pools map[string][]string
}

// parse puts all definitions before the access control lists: a role whose line was moved below
// its use still restricts.
func (l *limit) parse(live string, entries map[Entry]int) *user.Config {
	var b strings.Builder
	for _, r := range user.ParseDocument(live).Records() {
		if r.Kind != "acl" {
			b.WriteString(r.Kind + ":" + strings.Join(r.Fields, ":") + "\n")
		}
	}
	var lists strings.Builder
	for _, e := range slices.SortedFunc(maps.Keys(entries), func(a, b Entry) int { return cmp.Compare(entries[a], entries[b]) }) {
		for _, meant := range l.lastMeaning(e) {
			lists.WriteString(string(meant) + ":\n")
		}
	}
	return user.Parse(b.String() + l.lines.String() + lists.String())
}

// lastMeaning returns the entries that say what an entry said when its objects existed.
func (l *limit) lastMeaning(e Entry) (all []Entry) {
	g, propagate, ok := e.Grant()
	if !ok {
		return nil
	}
	if e.IsNoAccess() {
		all = append(all, e)
	}
	for _, r := range l.deleted(e) {
		switch t, name := r.Object.Type(), r.Object.Name(); {
		case t == User, t == Token, t == Realm && !strings.HasPrefix(g.Who, "@") && g.Path != "/access/realm/"+name:
			if !e.IsNoAccess() {
				return nil
			}
		case r.Unknown:
		case t == Group && g.Who == "@"+name && e.IsNoAccess(): // for each group that has had the name
			all = append(all, ACL(user.Grant{Path: g.Path, Who: "@" + l.define(r), Role: NoAccess}, propagate))
		case t == Group && g.Who == "@"+name:
			g.Who = "@" + l.define(r)
		case t == Role && slices.Contains(r.Members, NoAccess):
			g.Role = NoAccess
		case t == Role:
			g.Role = l.define(r)
		case t == Pool:
			l.define(r)
		}
	}
	return append(all, ACL(g, propagate))
}

// deleted returns the records of the deleted objects that an entry refers to.
func (l *limit) deleted(e Entry) []*Record {
	all := slices.Clone(l.leftovers[e])
	for _, o := range e.Objects() {
		t, name := o.Type(), o.Name()
		missing := t == Group && l.config.Groups[name] == nil || t == Role && !l.config.HasRole(name) || t == Pool && l.config.Pools[name] == nil
		if r := l.open[o]; r != nil && missing && !slices.ContainsFunc(all, func(r *Record) bool { return r.Object == o }) {
			all = append(all, r)
		}
	}
	return all
}

// define adds a deleted object to the limit and returns its name there.
func (l *limit) define(r *Record) string {
	if name, ok := l.names[r]; ok {
		return name
	}
	name := fmt.Sprintf("%s.deleted-%d-%d", r.Object.Name(), r.Deleted, len(l.names))
	l.names[r] = name
	if r.Object.Type() != Pool {
		fmt.Fprintf(&l.lines, "%s:%s:%s:\n", r.Object.Type(), name, strings.Join(r.Members, ","))
		return name
	}
	for _, path := range r.Members {
		l.pools[path] = append(l.pools[path], r.Object.Name())
	}
	return name
}
