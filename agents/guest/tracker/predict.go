package tracker

import (
	"maps"

	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/format/guest"
)

// Predict returns the main section of a file as Update would complete it if it were saved over a
// guest's current configuration. It asks no storage, so it binds only volumes that the current
// configuration names. Other requests stay as they are.
func Predict(file, current *guest.Config, r inventory.Record) *guest.Section {
	now := inventory.Summarize(current)
	r.Made, r.Drives, r.Identity = maps.Clone(r.Made), maps.Clone(r.Drives), now.Identity
	maps.Copy(r.Drives, now.Drives)
	r.Volumes = withAttached(r.Volumes, now)
	for _, values := range []map[string]string{r.Made, r.Drives} {
		maps.DeleteFunc(values, func(_, value string) bool { return !now.Volumes[inventory.VolumeOf(value)].Current })
	}
	c := guest.New(file.Kind, file.VMID)
	c.Main = file.Main.Clone()
	if key := c.Main.SourceKey(c.Kind); key != "" && current.Main.SourceKey(c.Kind) == "" && hasSystem(c, r) {
		inherit(c.Main, inheritedSettings(c, r), now.Drives)
		c.Main.Delete(key)
	}
	followMountPaths(c, &r)
	for all := job.Rebindable(c, r); len(all) > 0; all = job.Rebindable(c, r) {
		b := all[0]
		bytes := now.Volumes[b.Earlier.Volume].Listed
		if bytes == 0 {
			bytes = r.Volumes[b.Earlier.Volume].Bytes
		}
		b.Section.Set(b.Wish.Key, completed(b, bytes))
		r.Unbind(b.Earlier.Volume)
	}
	asked := c.Main.Get("vmgenid")
	if restoreIdentity(c, r, true); asked == "1" && r.Identity["vmgenid"] == "" {
		c.Main.Set("vmgenid", asked) // the agent has not drawn it yet
	}
	return c.Main
}

// withAttached returns recorded volumes with the drives of a configuration that the record may not have seen yet.
func withAttached(recorded map[string]inventory.Volume, now inventory.Summary) map[string]inventory.Volume {
	all := map[string]inventory.Volume{}
	for volume, v := range now.Volumes {
		v.Bytes = recorded[volume].Bytes
		all[volume] = v
	}
	for volume, v := range recorded {
		v.Attached = now.Volumes[volume].Attached
		all[volume] = v
	}
	return all
}

// inherit adds the settings of a guest's system that its file lacks, except for deleted disks.
func inherit(file, inherited *guest.Section, drives map[string]string) {
	for _, key := range inherited.Keys() {
		_, _, isDisk := guest.NewVolume(inventory.VolumeOf(inherited.Get(key)))
		if !file.Has(key) && (!isDisk || drives[key] != "") {
			file.Set(key, inherited.Get(key))
		}
	}
	file.InheritRaw(inherited.Raw)
}
