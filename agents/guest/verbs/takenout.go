package verbs

import (
	"context"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/guest/job"
	"etcpve/agents/guest/tracker"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/format/guest"
)

// takenOut returns the guest's disks whose lines the operator has removed from its file, whether or not the
// agent has listed them as unused since. Destroying the guest spares them, unless unreferenced disks are to go too.
func (j Work) takenOut(c *guest.Config) ([]string, error) {
	if j.Bool("destroy-unreferenced-disks") {
		return nil, nil
	}
	r, err := inventory.Load(j.Tree, j.VMID)
	named := inventory.Summarize(c).Volumes
	all := slices.Concat(r.TakenOut, tracker.Detached(c, r, nil))
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(all))), func(volume string) bool {
		isDisk := !guest.IsCloudInit(volume) && !strings.Contains(volume, "-state-")
		return !isDisk || named[volume].Attached || inventory.NamedAfter(volume) != j.VMID
	}), err
}

// volumesExcept returns the volumes of a configuration without some, sorted.
func volumesExcept(c *guest.Config, spared []string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(job.VolumesOf(c))), func(volume string) bool { return slices.Contains(spared, volume) })
}

// spare lists volumes in the trash for good, where the next guest with the VMID leaves them alone.
func (j Work) spare(ctx context.Context, volumes []string) error {
	for _, volume := range volumes {
		if isGone, err := j.IsGone(ctx, volume); err == nil && isGone { // a storage that fails may have it
			continue
		}
		if err := j.Tree.Retry(ctx, func() error { return j.Catalog.KeepInTrash(ctx, volume, j.User()) }); err != nil {
			return err
		}
		j.Log.Printf("keeping volume '%s', which was taken out of the file; 'pvesm trash list' shows it, and 'pvesm free %[1]s' deletes it", volume)
	}
	return nil
}
