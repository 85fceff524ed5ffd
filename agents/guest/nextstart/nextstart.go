// Package nextstart decides which changes of a running VM or container wait for its next start,
// although each of their keys alone could be hot-plugged. It is pure.
//
// These are the changes in the pending section, and moves: a volume, MAC address or host device that
// goes to another key, known or unknown, stays where it is. Both keys of a move keep their values,
// so swaps, cycles and chains wait whole too.
package nextstart

import (
	"fmt"
	"maps"
	"slices"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// A Guest is a running guest and its file.
type Guest struct {
	Kind     layout.Kind
	InEffect map[string]string // the settings that it runs with
	Wanted   map[string]string // the settings of its next start

	File   *guest.Config    // nil if it has none
	Text   []byte           // of the file, which alone has the lines with unknown keys
	Record inventory.Record // says which volume a request such as "local:32" means

	// IsLeaving reports whether the unplug of a key has begun, which cannot be taken back. It may be nil.
	IsLeaving func(key string) bool
}

// Hold returns the settings that a guest is to have until its next start, and the keys that keep
// their values in effect for that, sorted. The rest can be planned key by key.
func Hold(g Guest) (settings map[string]string, pending []reconcile.Pending) {
	h := holder{Guest: g, reasons: map[string]string{}}
	h.holdMoves()
	h.holdMountPaths()
	h.holdBootOrder()
	undeferred, deferred := guestkit.Deferred(g.File, g.Wanted, g.InEffect)
	for _, key := range deferred {
		h.reasons[key] = h.afterRestart("it is in the section %s", pendingHeaders[g.Kind])
	}
	settings = map[string]string{}
	maps.Copy(settings, undeferred)
	for _, key := range slices.Sorted(maps.Keys(h.reasons)) {
		if settings[key] = g.InEffect[key]; settings[key] == "" {
			delete(settings, key)
		}
		pending = append(pending, reconcile.Pending{Key: key, Reason: h.reasons[key]})
	}
	return settings, pending
}

var (
	pendingHeaders = map[layout.Kind]string{layout.QEMU: "[PENDING]", layout.LXC: "[pve:pending]"}
	restartPhrases = map[layout.Kind]string{layout.QEMU: "needs restart", layout.LXC: "waits for a restart"}
)

// A holder collects the keys that wait.
type holder struct {
	Guest
	reasons map[string]string // by key
}

// hold makes a key wait if it has changed. Its first reason counts.
func (h holder) hold(key, reason string) {
	if h.reasons[key] == "" && h.InEffect[key] != h.Wanted[key] {
		h.reasons[key] = reason
	}
}

func (h holder) afterRestart(format string, args ...any) string {
	return restartPhrases[h.Kind] + ", " + fmt.Sprintf(format, args...)
}

// holdMoves holds both keys of each move. A second key for a resource that stays waits too: it may
// be the first of two saves that make a move.
func (h holder) holdMoves() {
	wanted, mentions := h.wantedResources(), h.looseMentions()
	for _, from := range slices.Sorted(maps.Keys(h.InEffect)) {
		r := attachedResource(h.Kind, from, h.InEffect[from])
		if r.id == "" {
			continue
		}
		stays, isLeaving := mayBeSame(wanted[from], r.id), h.IsLeaving != nil && h.IsLeaving(from)
		for _, to := range slices.Sorted(maps.Keys(wanted)) {
			isNewThere := mayBeSame(wanted[to], r.id) && !mayBeSame(resourceOf(h.Kind, to, h.InEffect[to]).id, r.id)
			switch {
			case !isNewThere, stays && r.isShareable:
			case stays:
				h.hold(to, h.afterRestart("its %s is in use as %s", r.noun, from))
			case isLeaving:
				h.hold(to, "waits until "+from+" is unplugged")
			default:
				h.hold(from, h.afterRestart("its %s moves to %s", r.noun, to))
				h.hold(to, h.afterRestart("its %s is in use as %s", r.noun, from))
			}
		}
		if place := mentions[r.id]; place != "" && !stays && !isLeaving {
			h.hold(from, fmt.Sprintf("its %s is kept until the next start, because the file has it %s", r.noun, place))
		}
	}
}

// holdMountPaths keeps a mount point whose path goes to a key that cannot be mounted before a restart.
func (h holder) holdMountPaths() {
	for _, from := range slices.Sorted(maps.Keys(h.InEffect)) {
		path := mountPath(h.Kind, from, h.InEffect[from])
		if path == "" || h.Wanted[from] != "" {
			continue
		}
		for _, to := range slices.Sorted(maps.Keys(h.Wanted)) {
			waits := h.reasons[to] != "" || h.InEffect[to] != "" && h.InEffect[to] != h.Wanted[to]
			if waits && mountPath(h.Kind, to, h.Wanted[to]) == path {
				h.hold(from, h.afterRestart("its path moves to %s", to))
			}
		}
	}
}

// bootKeys are the settings of a VM that name other keys.
var bootKeys = []string{"boot", "bootdisk"}

// holdBootOrder keeps a boot order that names a key which waits. With the new one, the VM would
// not find its disk after a reset.
func (h holder) holdBootOrder() {
	for _, key := range slices.Sorted(maps.Keys(h.reasons)) {
		if !isBootDevice(key, h.InEffect) && !isBootDevice(key, h.Wanted) {
			continue
		}
		for _, boot := range bootKeys {
			h.hold(boot, h.afterRestart("like %s", key))
		}
	}
}

func isBootDevice(key string, settings map[string]string) bool {
	return slices.ContainsFunc(bootKeys, func(boot string) bool { return slices.Contains(words(settings[boot]), key) })
}

// WithWholeMoves adds to some pending keys the other keys of their moves, so that a revert takes
// back no half of one. waiting has the values in effect of all pending keys.
func WithWholeMoves(c *guest.Config, keys []string, waiting map[string]string) []string {
	wanted, all := c.NextStart(), WithBootDevices(c, keys, waiting)
	moves := func(from, to string) bool {
		id := attachedResource(c.Kind, from, waiting[from]).id
		_, waits := waiting[to]
		return waits && id != "" && mayBeSame(id, resourceOf(c.Kind, to, wanted.Get(to)).id)
	}
	for i := 0; i < len(all); i++ {
		for _, other := range slices.Sorted(maps.Keys(waiting)) {
			isPartner := moves(all[i], other) || moves(other, all[i])
			if isPartner && !slices.Contains(all, other) {
				all = append(all, other)
			}
		}
	}
	wantedBoot := map[string]string{"boot": wanted.Get("boot"), "bootdisk": wanted.Get("bootdisk")}
	movesBootDevice := len(all) > len(keys) &&
		slices.ContainsFunc(all, func(key string) bool { return isBootDevice(key, waiting) || isBootDevice(key, wantedBoot) })
	returnsBootDevice := slices.ContainsFunc(all, func(key string) bool { return isBootDevice(key, waiting) && !wanted.Has(key) })
	for _, boot := range bootKeys {
		if _, waits := waiting[boot]; waits && (movesBootDevice || returnsBootDevice) && !slices.Contains(all, boot) {
			all = append(all, boot)
		}
	}
	return all
}

// WithBootDevices adds to some pending keys the devices whose removal waits, if the keys have the boot order that names them.
func WithBootDevices(c *guest.Config, keys []string, waiting map[string]string) []string {
	all := slices.Clone(keys)
	if !slices.ContainsFunc(bootKeys, func(boot string) bool { return slices.Contains(keys, boot) }) {
		return all
	}
	wanted := c.NextStart()
	for _, key := range slices.Sorted(maps.Keys(waiting)) {
		if isBootDevice(key, waiting) && !wanted.Has(key) && !slices.Contains(all, key) {
			all = append(all, key)
		}
	}
	return all
}
