package guest

import (
	"errors"
	"fmt"
	"maps"

	"etcpve/cfs/layout"
)

// Use is the setting that names the profile from which a guest takes its unset values.
const Use = "use"

// An inheritance is what a section has from its profile.
type inheritance struct {
	values map[string]string // all that the profile sets; never changed
	taken  map[string]bool   // the keys that the section has only through the profile
	err    error             // why the profile cannot be used
}

// Apply gives a section the values of its profile that it lacks, in place of those of an earlier
// call. A profile that is missing or invalid adds nothing; see ProfileError.
func (p Profiles) Apply(kind layout.Kind, s *Section) {
	*s = *s.Own()
	if !s.Has(Use) {
		return
	}
	s.profile.taken = map[string]bool{}
	s.profile.values, s.profile.err = p.find(kind, s.Get(Use))
	for key, value := range s.profile.values {
		if !s.Has(key) {
			s.values[key], s.profile.taken[key] = value, true
		}
	}
}

// Reduce is the inverse of Apply for a section that is about to be saved over old. A value that
// equals the profile's is left to the profile, unless old has that very line.
func (p Profiles) Reduce(kind layout.Kind, s, old *Section) *Section {
	own := s.Own()
	if !own.Has(Use) {
		return own
	}
	values, _ := p.find(kind, own.Get(Use)) // without the profile, all values are the guest's own
	for key, value := range values {
		if own.Get(key) == value && (old.Get(key) != value || old.Inherits(key)) {
			own.Delete(key)
		}
	}
	return own
}

// Own returns a copy of a section without the values that it has from its profile.
func (s *Section) Own() *Section {
	own := s.Clone()
	maps.DeleteFunc(own.values, func(key, _ string) bool { return s.profile.taken[key] })
	own.profile = inheritance{}
	return own
}

// Inherits reports whether a setting comes from the profile.
func (s *Section) Inherits(key string) bool { return s.profile.taken[key] }

// ProfileError returns why the settings of a section are incomplete, nil if they are not.
func (s *Section) ProfileError() error { return s.profile.err }

// Detached returns a copy that has all values as its own and names no profile, for use outside
// the cluster. An incomplete section keeps the name, so that it is not taken for a complete one.
func (s *Section) Detached() *Section {
	own := s.Clone()
	if own.profile = (inheritance{}); s.profile.err == nil {
		own.Delete(Use)
	}
	return own
}

// FitProfile removes the profile from the settings of a snapshot unless it adds nothing to them.
// Current is the main section of the guest.
func (s *Section) FitProfile(current *Section) {
	fits := s.Get(Use) == current.Get(Use) && current.profile.err == nil
	for key := range current.profile.values {
		fits = fits && s.Has(key)
	}
	if !fits {
		s.Delete(Use)
	}
}

// Effective returns the text of a guest's file with the values of its profile added.
func (p Profiles) Effective(g layout.Guest, content string) (string, error) {
	c, _ := Parse(g.Kind, g.VMID, content) // Update keeps the lines that cannot be read
	if !c.Main.Has(Use) {
		return content, nil
	}
	p.Apply(g.Kind, c.Main)
	if err := c.Main.ProfileError(); err != nil {
		return "", err
	}
	return Update(content, c)
}

// find returns the settings of a profile.
func (p Profiles) find(kind layout.Kind, name string) (map[string]string, error) {
	for _, s := range p.sections {
		if s.Type != ProfileTypes[kind] || s.ID != name {
			continue
		}
		values := make(map[string]string, len(s.Entries))
		for _, e := range s.Entries {
			value, err := profileValue(kind, e)
			if err != nil {
				return nil, fmt.Errorf("%s:%d: %s: %w", ProfilesFile, e.Line, e.Key, err)
			}
			values[e.Key] = value
		}
		return values, nil
	}
	return nil, errors.New(ProfileNouns[kind] + " '" + name + "' does not exist in " + ProfilesFile)
}
