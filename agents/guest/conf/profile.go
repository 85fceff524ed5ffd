package conf

import (
	"fmt"
	"slices"

	"etcpve/agents/guest/guestkit"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/view"
)

// ApplyProfile gives the settings of a new guest the values of the profile that they name.
func (f Files) ApplyProfile(s *guest.Section) error {
	if err := view.Of(f.Tree).ApplyProfile(f.Kind, s); err != nil {
		return err
	}
	return s.ProfileError()
}

// copyingLocks are those of the tasks that copy a guest's settings, and so need all of them.
var copyingLocks = []string{guestkit.LockBackup, guestkit.LockClone, guestkit.LockMigrate, guestkit.LockSnapshot, guestkit.LockSuspending}

// reduce removes the values of the profile from a configuration that is about to be saved. Old is
// its main section as it was loaded. Without its profile a guest can be edited, but not copied.
func (f Files) reduce(c *guest.Config, old *guest.Section) error {
	profiles, err := view.Of(f.Tree).ProfilesFor(c.Main)
	if err != nil {
		return err
	}
	complete := c.Main.Clone()
	profiles.Apply(f.Kind, complete)
	lock := c.Main.Get("lock")
	copies := lock != old.Get("lock") && slices.Contains(copyingLocks, lock)
	if err := complete.ProfileError(); err != nil && (copies || c.Main.Get(guest.Use) != old.Get(guest.Use)) {
		return fmt.Errorf("%s: %w", guest.Use, err)
	}
	c.Main = profiles.Reduce(f.Kind, c.Main, old)
	return nil
}
