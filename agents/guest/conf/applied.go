package conf

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/rules/quota"
	"etcpve/cfs/layout"
)

// HotplugErrors are the settings that a running guest could not take, each with the agent's report. They
// stay in the configuration as pending changes.
type HotplugErrors map[string]string

func (e HotplugErrors) Error() string {
	var lines []string
	for _, key := range slices.Sorted(maps.Keys(e)) {
		lines = append(lines, e[key])
	}
	return strings.Join(lines, "; ")
}

// AwaitApplied waits until the agent of a running guest has tried the last change of its
// configuration, and returns HotplugErrors for those of the keys that have failed.
// During a post-start hookscript, which may be the caller, the change stays pending until that has ended.
func (f Files) AwaitApplied(ctx context.Context, vmid uint32, keys []string) error {
	if guestkit.PostStart.IsAwaited(f.Said(vmid)) {
		return nil
	}
	f.CatchUp(ctx, vmid)
	text, err := f.Read(ctx, f.CurrentPath(vmid))
	said := f.Said(vmid)
	switch {
	case err != nil || said.State == "":
		return err
	case !said.IsOf(text) && time.Since(said.Time) > catchUpWait: // else a later change has come between
		return fmt.Errorf("the change was saved, but the agent of %s %d has not processed it within %s%s", guestkit.Noun(f.Kind), vmid, catchUpWait, f.hookNote(vmid))
	}
	// The caller's next request may need what this guest has given up. After an error, the agent quota releases it.
	_ = quota.Account{Tree: f.Tree, Node: f.Node}.ReleaseCompute(ctx, layout.Guest{VMID: vmid, Node: f.Node, Kind: f.Kind}, f.HasAppliedCompute)
	return f.HotplugErrors(vmid, keys)
}

// HasAppliedCompute reports whether a running guest has the cores and memory of a configuration.
func (f Files) HasAppliedCompute(c *guest.Config) bool {
	status := f.Said(c.VMID)
	waits := slices.ContainsFunc(status.Pending, func(p reconcile.Pending) bool { return p.Key == guest.Use || slices.Contains(quota.ComputeKeys, p.Key) })
	return status.Value("digest") == c.Digest && !waits && len(status.Errors) == 0
}

// HotplugErrors returns what the agent of a guest reports that it could not do with some settings.
func (f Files) HotplugErrors(vmid uint32, keys []string) error {
	failed := HotplugErrors{}
	for _, text := range f.Said(vmid).Errors {
		for _, key := range keys {
			if strings.Contains(text, " "+key+": ") {
				failed[key] = text
			}
		}
	}
	if len(failed) == 0 {
		return nil
	}
	return failed
}

// CloudDrive returns a function that reads the settings which a VM's cloud-init drive was made of.
func (f Files) CloudDrive(vmid uint32) func() (map[string]string, error) {
	return func() (map[string]string, error) {
		r, err := inventory.Load(f.Tree, vmid)
		return r.CloudInit, err
	}
}
