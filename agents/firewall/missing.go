package firewall

import (
	"errors"

	fw "etcpve/cfs/format/firewall"
)

// vanishedPrefix stands before the kernel's name of a set that has only its last definition. No
// name of a file's begins with it.
const vanishedPrefix = "-"

const keepsLastMeaning = "; its last definition stays in force"

const staysSkipped = "; the line is skipped, as before the upgrade"

// A missingName is a name that no file defines.
type missingName struct{ kind, name string }

func (m missingName) Error() string { return "no such " + m.kind + " '" + m.name + "'" }

// errNoBlacklist is no missingName: a blacklist that is not written down is known to be empty.
var errNoBlacklist = errors.New("the IP set '+blacklist' is empty")

// telling returns a scope that reports missing names as problems of its line, unless p is nil.
func (s scope) telling(p *problems, key string) scope {
	if own, line := s.own, s.line; p != nil {
		s.tell = func(note string) { p.add(own, line, key, note) }
	}
	return s
}

func (s scope) note(note string) {
	if s.tell != nil {
		s.tell(note)
	}
}

// findVanished returns the place that has the last definition of a name.
func (s scope) findVanished(a fw.Address, kind string, since func(*fw.Document) (int, bool)) (document, bool) {
	for _, p := range s.vanished {
		if p.Document == nil || a.Where == fw.InGuest && p.vmid == 0 || a.Where == fw.Datacenter && p.vmid != 0 {
			continue
		}
		if _, ok := since(p.Document); ok {
			s.note(missingName{kind, a.String()}.Error() + keepsLastMeaning)
			return p, true
		}
	}
	return document{}, false
}

// noteFallThrough reports a name that is found in cluster.fw because the guest's own definition was removed.
func (s scope) noteFallThrough(a fw.Address, kind string, found document, since func(*fw.Document) (int, bool)) {
	if s.guest == nil || found.vmid != 0 || a.Where != fw.Anywhere || s.vanished[0].Document == nil {
		return
	}
	if _, wasOwn := since(s.vanished[0].Document); wasOwn {
		name := a.String()
		a.Where = fw.Datacenter
		s.note("the guest's own " + kind + " '" + name + "' was removed, so the cluster's applies; to confirm that, write '" + a.String() + "'")
	}
}

// closedEnd resolves a source or destination so that it fails closed: where the meaning of a name
// is unknown, an ACCEPT matches nothing and a DROP or REJECT matches every address.
func (s scope) closedEnd(spec, action string) (end, Family, error) {
	e, family, err := s.end(spec)
	if s.isInherited && errors.As(err, new(missingName)) {
		return end{}, 0, errors.New(err.Error() + staysSkipped)
	}
	if action == "ACCEPT" {
		return e, family, err
	}
	if errors.As(err, new(missingName)) {
		s.below = true
		e, family, err = s.end(spec)
	}
	if err == nil {
		err = e.incomplete
	}
	if errors.As(err, new(missingName)) {
		s.note(err.Error() + "; the rule applies to every address instead")
		return end{}, 0, nil
	}
	return e, family, err
}

// missingEntry returns the first alias in a set that has no known meaning.
func (s scope) missingEntry(in document, name string) error {
	if in.Document == nil {
		return nil
	}
	if s.below, s.tell = true, nil; in.vmid == 0 { // the cluster's sets know no names of a guest
		s.guest, s.vanished = nil, s.vanished[len(s.vanished)-1:]
	}
	set, _ := in.IPSet(name)
	for _, e := range set.Entries {
		if e.Address.Alias == "" || s.inherited.SkipsSetEntry(in.Document, set, e) {
			continue
		}
		if _, err := s.alias(e.Address); err != nil {
			return err
		}
	}
	return nil
}
