package verbs

import (
	"slices"

	"etcpve/agents/guest/edit"
	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/format/guest"
)

// FromFile is the parameter of a change that completes lines of the guest's own file, such as
// "scsi1: local:8" or a NIC without an address.
const FromFile = "from-file"

// stillAsked refuses to complete lines that somebody has changed or removed in the meantime, or
// that another task has completed before they were saved again.
func (j Work) stillAsked(c *guest.Config) error {
	if !j.Bool(FromFile) {
		return nil
	}
	r, err := inventory.Load(j.Tree, j.VMID)
	if err != nil {
		return err
	}
	for key, value := range j.Params {
		if guest.Keys(j.Kind)[key] != nil && c.Main.Get(key) != value && c.Pending.Get(key) != value {
			return job.ErrModified
		}
	}
	if r.RestoreAddresses(c.Clone()) || slices.ContainsFunc(job.Rebindable(c, r), func(b job.Rebinding) bool { return j.Params[b.Wish.Key] != "" }) {
		return job.ErrModified
	}
	return nil
}

// completePending completes the lines that the file has under [PENDING], where they stay. It
// returns the rest of the change.
func (j Work) completePending(c *guest.Config, change edit.Change) edit.Change {
	if !j.Bool(FromFile) {
		return change
	}
	change.Set = change.Set.Clone()
	for _, key := range change.Set.Keys() {
		if c.Pending.Get(key) == j.Params[key] && c.Main.Get(key) != j.Params[key] {
			c.Pending.Set(key, change.Set.Get(key))
			change.Set.Delete(key)
		}
	}
	return change
}
