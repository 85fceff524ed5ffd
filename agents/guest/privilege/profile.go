package privilege

import (
	"cmp"
	"fmt"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/view"
)

// withProfiles returns two states of a section with their profiles applied, so that a value from
// a profile needs the same privilege as a line of the file. Naming a missing profile is refused:
// it could later be created with any settings.
func (j Authorizer) withProfiles(before, after *guest.Section) (was, is *guest.Section, err error) {
	was, is = before.Clone(), after.Clone()
	tree := view.Of(j.Tree)
	if err := cmp.Or(tree.ApplyProfile(j.Kind, was), tree.ApplyProfile(j.Kind, is)); err != nil {
		return nil, nil, err
	}
	if err := is.ProfileError(); err != nil && was.Get(guest.Use) != is.Get(guest.Use) {
		return nil, nil, fmt.Errorf("%s: %w", guest.Use, err)
	}
	return was, is, nil
}
