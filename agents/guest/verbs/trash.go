package verbs

import (
	"context"
	"slices"
	"time"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/layout"
)

// moveToTrash destroys a guest so that it can be restored. It may be repeated.
func (j Work) moveToTrash(ctx context.Context, c *guest.Config, days int, isRequested bool, spared []string) error {
	bin := trash.Dir(ctx, j.Tree)
	text, err := j.Read(ctx, j.Path(j.VMID))
	if err != nil {
		return err
	}
	unreferenced, err := j.unreferenced(ctx, c)
	if err != nil {
		return err
	}
	var e trash.Entry
	err = j.Tree.Retry(ctx, func() (err error) {
		g := layout.Guest{VMID: j.VMID, Node: j.Node, Kind: j.Kind}
		e, err = bin.KeepDestroyed(g, text, trash.Author{Name: j.User(), Time: time.Now()}, func(e *trash.Entry) {
			if isRequested {
				e.Days = days
			}
			e.Volumes = slices.Compact(slices.Sorted(slices.Values(append(e.Volumes, unreferenced...))))
			e.Volumes = slices.DeleteFunc(e.Volumes, func(volume string) bool { return slices.Contains(spared, volume) })
			e.Memberships = slices.DeleteFunc(e.Memberships, func(m trash.Membership) bool { return !RemovesReferencesIn(m.File, j.Bool("purge")) })
		})
		return err
	})
	if err == nil {
		err = j.Tree.Retry(ctx, func() error { return bin.Files.Remove(j.Path(j.VMID)) })
	}
	if err != nil {
		return err
	}
	j.Log.Printf("%s is in the trash as %s for %d days, with %d volumes", j.Name(), e.ID(), days, len(e.Volumes))
	return j.Tree.Retry(ctx, func() error { return bin.Store(e) })
}
