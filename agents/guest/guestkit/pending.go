package guestkit

import (
	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/format/guest"
	"maps"
	"slices"
)

// AsStarted is a configuration with the changes that wait for a start in effect.
func AsStarted(c *guest.Config) *guest.Config {
	out := c.Clone()
	out.Main, out.Pending = c.NextStart(), guest.NewSection()
	return out
}

// waiting are the settings that have another value waiting.
func waiting(c *guest.Config) (keys []string) {
	for _, key := range append(c.Pending.Keys(), "description") {
		if key != "delete" && c.Pending.Has(key) {
			keys = append(keys, key)
		}
	}
	return keys
}

// Postpone gives settings the values that are in effect, "" for none, and lets what they
// said wait for the next start.
func Postpone(c *guest.Config, inEffect map[string]string) {
	for key, value := range inEffect {
		_, goes := c.Pending.Deletions()[key]
		switch wanted, has := c.Main.Lookup(key); {
		case goes || c.Pending.Has(key):
		case has:
			c.Pending.Set(key, wanted)
		default:
			c.Pending.AddDeletion(key, false)
		}
		if c.Main.Set(key, value); value == "" {
			c.Main.Delete(key)
		}
	}
	c.CleanPending()
}

// Settle notes that a guest has started as read from its configuration: changes that
// waited then are in effect. What was said of a setting since goes on waiting. A volume
// that is replaced or removed becomes unused.
func Settle(c, read *guest.Config) {
	same := func(key string) bool {
		now, has := c.Main.Lookup(key)
		then, had := read.Main.Lookup(key)
		return now == then && has == had
	}
	before := guest.Volumes(c.Kind, c.Main)
	defer func() {
		for _, v := range before {
			if _, _, onStorage := v.Storage(); onStorage && !v.IsCDROM() && inventory.NamedAfter(v.Volume) == c.VMID && !inventory.Summarize(c).Volumes[v.Volume].Current {
				_ = AddUnused(c.Main, v.Volume) // with 256 unused volumes, a rescan finds it
			}
		}
	}()
	deletions := c.Pending.Deletions()
	for key := range read.Pending.Deletions() {
		if _, waits := deletions[key]; waits && same(key) {
			c.Main.Delete(key)
			c.Pending.DropDeletion(key)
		}
	}
	for _, key := range waiting(read) {
		value, waits := c.Pending.Lookup(key)
		if !waits || value != read.Pending.Get(key) || !same(key) {
			continue
		}
		c.Main.Set(key, value)
		c.Pending.Delete(key)
	}
}

// Deferred returns the settings that a running guest is to have: those of a start, but with the
// values in effect for the keys under [PENDING]. It also returns the keys that wait because of that.
func Deferred(c *guest.Config, started, inEffect map[string]string) (settings map[string]string, waits []string) {
	if c == nil || c.Pending.Len() == 0 {
		return started, nil
	}
	settings = maps.Clone(started)
	for _, key := range slices.Concat(waiting(c), slices.Sorted(maps.Keys(c.Pending.Deletions()))) {
		if settings[key] == inEffect[key] {
			continue
		}
		if settings[key] = inEffect[key]; settings[key] == "" {
			delete(settings, key)
		}
		waits = append(waits, key)
	}
	return settings, waits
}

// IsNewVolume reports whether a drive or mount point names a volume that a running guest does not have
// under that key. Another image in a CD-ROM drive that the guest has does not count.
func IsNewVolume(v guest.Volume, inEffect map[string]string) bool {
	if _, names := inventory.MentionOf(v); !names {
		return false
	}
	old, err := guest.ParseVolume(v.Kind, v.Key, inEffect[v.Key])
	if err != nil {
		return true
	}
	return old.Volume != v.Volume && !v.IsCDROM()
}
