package remote

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"etcpve/cfs/format/guest"
)

// admissionPath is where root puts a copy of a guest's file from the other cluster. A token cannot
// make root-only settings, so this is how root approves them for one arrival.
func admissionPath(vmid uint32) string { return fmt.Sprintf("priv/incoming/%d.conf", vmid) }

// withoutAdmitted returns an incoming configuration without the lines that root has approved. Volumes
// on storages stay, because they have to come with the guest. So does unprivileged, and if that differs
// nothing is approved: the same lines would give a privileged container more.
func (s *session) withoutAdmitted(ctx context.Context, c *guest.Config) (*guest.Config, error) {
	content, err := s.Read(ctx, admissionPath(s.VMID))
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	}
	if err != nil {
		return nil, err
	}
	admitted, _ := guest.Parse(s.Kind, s.VMID, string(content)) // an invalid line approves nothing
	if admitted.Main.Get("unprivileged") != c.Main.Get("unprivileged") {
		return c, nil
	}
	kept := []string{"unprivileged"}
	for _, v := range append(guest.Volumes(s.Kind, c.Main), unused(c)...) {
		if !filepath.IsAbs(v.Volume) {
			kept = append(kept, v.Key)
		}
	}
	rest := c.Clone()
	for _, key := range c.Main.Keys() {
		if value, has := admitted.Main.Lookup(key); has && value == c.Main.Get(key) && !slices.Contains(kept, key) {
			rest.Main.Delete(key)
		}
	}
	if slices.Equal(admitted.Main.Raw, c.Main.Raw) {
		rest.Main.Raw = nil
	}
	return rest, nil
}
