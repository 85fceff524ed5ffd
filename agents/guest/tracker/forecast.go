package tracker

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/guest/identity"
	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/view"
)

// Forecast returns a configuration that is not saved yet as Update would complete it: its requests
// have the volumes and addresses that they already have in the tree.
func Forecast(tree *view.View, file *guest.Config) *guest.Config {
	if file.Main.Has("lock") || len(Requests(file)) == 0 && file.Main.Get("vmgenid") != "1" {
		return file
	}
	g, found, err := tree.Locate(file.VMID)
	if err != nil || !found || g.Kind != file.Kind {
		return file
	}
	current, _, err := tree.Guest(g)
	r, err2 := inventory.Read(tree, file.VMID)
	if err != nil || err2 != nil {
		return file
	}
	c := file.Clone()
	c.Main = Predict(file, current, r)
	return c
}

// WithPlaceholders returns a configuration as if its requests were fulfilled, with made-up names
// and addresses. It is for plans only.
func WithPlaceholders(file *guest.Config) *guest.Config {
	if file.Main.Has("lock") {
		return file
	}
	c := file.Clone()
	for key, value := range job.VolumeRequests(c.Kind, c.Main) {
		w, _ := job.ParseWish(c.Kind, key, value) // VolumeRequests has parsed it
		storage, size, _ := strings.Cut(w.Volume.Volume, ":")
		if size == "cloudinit" {
			w.Volume.Volume = fmt.Sprintf("%s:vm-%d-cloudinit", storage, c.VMID)
		} else {
			w.Put(fmt.Sprintf("%s:vm-%d-new-%s", storage, c.VMID, key), job.RequestedBytes(c.Kind, size))
		}
		c.Main.Set(key, w.Volume.String())
	}
	identity.Address(c.Kind, c.Main, "", false)
	if c.Main.Get("vmgenid") == "1" {
		c.Main.Set("vmgenid", identity.UUID())
	}
	c.Main.Delete(c.Main.SourceKey(c.Kind))
	return c
}

// Detached returns the guest's disks that have left its settings, and are to be listed as unused.
func Detached(c *guest.Config, r inventory.Record, offline map[string]bool) []string {
	named, returning := inventory.Summarize(c).Volumes, map[string]bool{}
	for _, b := range job.Rebindable(c, r) {
		returning[b.Earlier.Volume] = true
	}
	if hasSystem(c, r) {
		for _, key := range inheritedSettings(c, r).Keys() {
			if !c.Main.Has(key) {
				returning[inventory.VolumeOf(r.Drives[key])] = true
			}
		}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.Volumes)), func(volume string) bool {
		return named[volume].Current || returning[volume] || !r.Volumes[volume].Current || offline[volume] || inventory.NamedAfter(volume) == 0
	})
}
