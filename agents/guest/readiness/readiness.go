// Package readiness finds out whether a start would find everything that a guest's file names.
//
// The agents of VMs and containers put its findings into the guest's status, so that "applied" is
// true for a stopped guest too. It never activates a storage or changes anything, and it does not
// wait for a storage that is known to hang.
package readiness

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"etcpve/agents/guest/edit"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/mappedmount"
	"etcpve/agents/guest/power"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/network/bridgeport"
	"etcpve/agents/network/forwardpolicy"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// A Checker looks at the guests of one node. A nil Checker finds nothing.
type Checker struct {
	Catalog storage.Catalog
	// Devices returns what is wrong with settings that only one kind of guest has, by key. It may be nil.
	Devices func(s *guest.Section) map[string]error

	found         sync.Map // by volume that took a command to find: when it was there
	forwardPolicy forwardpolicy.Cache
	unready       unreadyGuests
}

// Files is what the checks need from the tree.
type Files struct {
	Config *guest.Config // nil if the guest has no file
	Record inventory.Record

	Planned bool // a plan lists the volumes to create or grow as steps, so they are not pending

	// The guest's file is planned together with storages or mappings, which the checks cannot see yet.
	unsavedResources bool
}

// Read reads them. It also reads storage.cfg and the mappings of bind mounts, so that the guest is looked at again when those change.
func Read(v *view.View, c *guest.Config) (f Files, err error) {
	if f.Config = c; c == nil {
		return f, nil
	}
	replaced := v.Replaced()
	f.unsavedResources = slices.ContainsFunc(replaced, func(path string) bool { return path == storage.File || strings.HasPrefix(path, "mapping/") }) &&
		slices.ContainsFunc(replaced, func(path string) bool { g, _ := layout.GuestOf(path); return g.VMID == c.VMID })
	if f.Record, err = inventory.Read(v, c.VMID); err == nil {
		_, err = v.Exists(storage.File)
	}
	isMapped := func(mount guest.Volume) bool { return f.Record.Volumes[mount.Volume].Mapped }
	if err == nil && c.Kind == layout.LXC && slices.ContainsFunc(guest.Volumes(c.Kind, c.Main), isMapped) {
		_, err = mappedmount.Read(v)
	}
	return f, err
}

// Findings are what a status has to say beside the agent's own report.
type Findings struct {
	// Detached are the ports of a running guest that have left their bridge. Its agent connects them again.
	Detached []bridgeport.Port
	// Stuck are the keys of changed drives whose open volume is on a storage that hangs. Closing that would hang the guest too.
	Stuck []string

	pending  []reconcile.Pending
	warnings []string
	errors   []string
	again    bool // the cause may go away without a change in the tree

	recheck time.Duration // how soon to look for that; 0 for minRecheck
}

// AddTo puts the findings into a report.
func (f Findings) AddTo(r *reconcile.Report) {
	r.Pending, r.Errors = append(r.Pending, f.pending...), append(r.Errors, f.errors...)
	for _, w := range f.warnings {
		r.Lines = append(r.Lines, reconcile.Line{Key: "warning", Value: w})
	}
	if recheck := max(f.recheck, minRecheck); f.again && (r.Again == 0 || r.Again > recheck) {
		r.Again = recheck
	}
}

// missing notes something that a start would not find.
func (f *Findings) missing(key string, err error) {
	f.pending, f.again = append(f.pending, reconcile.Pending{Key: edit.NextStart, Reason: fmt.Sprintf("%s: %s", key, err)}), true
}

func (f *Findings) warn(format string, args ...any) {
	f.warnings = append(f.warnings, fmt.Sprintf(format, args...))
}

// Check looks at a guest, which runs with the settings inEffect or not at all, and is to have a power
// state. While the guest is about to start or to stop, nothing is probed, so that it does not wait.
func (c *Checker) Check(ctx context.Context, files Files, running bool, inEffect map[string]string, wanted power.State) (f Findings) {
	if c == nil || files.Config == nil {
		return f
	}
	config := guestkit.AsStarted(files.Config)
	for _, k := range files.Record.Kept {
		if k.IsCurrent(files.Config, time.Now()) {
			f.warn("%s", k.Text)
		}
	}
	if lock := config.Main.Get("lock"); lock != "" && lock != guestkit.LockSuspended && lock != guestkit.LockMounted {
		c.checkLock(config, &f) // the volumes may be in the middle of a change
		return f
	}
	changesState := running && wanted == power.Stopped || !running && wanted.On()
	if !running {
		inEffect = nil
	}
	checkRequests(files, running, changesState, &f)
	if changesState {
		return f
	}
	c.checkSizes(ctx, config, files, &f)
	if err := files.Record.CheckPrivilege(config); err != nil {
		f.missing("unprivileged", err)
	}
	if files.unsavedResources {
		return f
	}
	c.checkVolumes(ctx, config, inEffect, &f)
	c.checkBaseLUNs(config, &f)
	c.checkReplacedVolumes(ctx, config, inEffect, &f)
	c.checkHost(ctx, config, &f)
	c.checkMappedMounts(config, files.Record, &f)
	c.checkPorts(ctx, config, inEffect, &f)
	c.checkAddresses(config, &f)
	c.checkSnapshots(ctx, config, &f)
	if f.again && !running {
		f.recheck = c.unready.add(config.VMID)
	}
	return f
}
