package view

import (
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// ProfilesFor returns the profiles that a section of a guest may need. It reads them only if the
// section names one, so other guests do not depend on that file.
func (v *View) ProfilesFor(s *guest.Section) (guest.Profiles, error) {
	if !s.Has(guest.Use) {
		return guest.Profiles{}, nil
	}
	return Parsed(v, guest.ProfilesFile, guest.ParseProfiles)
}

// ApplyProfile gives a section the values of the profile that it names. The error is that of
// reading the tree; for a missing profile see Section.ProfileError.
func (v *View) ApplyProfile(kind layout.Kind, s *guest.Section) error {
	profiles, err := v.ProfilesFor(s)
	profiles.Apply(kind, s)
	return err
}

// ParseGuest is guest.Parse with the profile applied. Whoever acts on a guest's settings reads
// them here or through Guest. If the profiles cannot be read, the guest's own is missing.
func (v *View) ParseGuest(kind layout.Kind, vmid uint32, content string) (*guest.Config, []*guest.Problem) {
	c, problems := guest.Parse(kind, vmid, content)
	if c.Main.Has(guest.Use) {
		_ = v.ApplyProfile(kind, c.Main)
	}
	return c, problems
}
