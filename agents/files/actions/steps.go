package actions

import (
	"maps"
	"path"
	"slices"
	"strings"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/journal"
	"etcpve/cfs/layout"
)

// isListed reports whether an edit is part of the history for people.
func isListed(e journal.Edit) bool { return !e.Dir && !IsState(e.Path) }

// mayBeListed is isListed with the edits of the queue of HA, of which only the content tells.
func mayBeListed(e journal.Edit) bool { return isListed(e) || e.Path == OrdersFile }

// IsState reports whether a file or directory holds what nodes note by themselves, such as
// tasks, locks, the holders of guests and the trash.
func IsState(name string) bool {
	for _, dir := range []string{layout.LockDir, layout.ClusterID, layout.UsedVMIDs, "priv/requests-run", "priv/requests-guests", "priv/keys-of-cluster",
		"priv/backup-baselines", "priv/datastores", "priv/failed-backups", "priv/inventory", "priv/jobs", "priv/last-use", "priv/login-unlocks", "priv/logouts", "priv/quota", "priv/realm-findings", "priv/realm-identities", "priv/replication", "priv/gitops/state", "priv/gitops/paths", "priv/gitops/identities"} {
		if name == dir || strings.HasPrefix(name, dir+"/") {
			return true
		}
	}
	switch path.Base(name) {
	case "tasks", "lrm_status", "manager_status", "crm_commands", "authkey.pub", "authkey.pub.old", "authkey.key",
		"maintenance.json", "pve-root-ca.srl", "task-secrets.key", "mac-cache.json", "pve-ipam-state.json":
		return true
	}
	return layout.IsTask(name) || strings.Contains("/"+name, "/.")
}

// GuestOf returns the guest that a configuration, power or firewall file is about.
func GuestOf(name string) (vmid uint32, ok bool) {
	if g, ok := layout.GuestOf(name); ok {
		return g.VMID, true
	}
	if vmid, ok := layout.FirewallOf(name); ok {
		return vmid, true
	}
	return layout.PowerOf(name)
}

// withoutLock removes the lock from the main section of a guest's configuration.
func withoutLock(name string, content []byte) []byte {
	if _, isGuest := layout.GuestOf(name); !isGuest || content == nil {
		return content
	}
	kept, inMain := []byte{}, true
	for line := range strings.Lines(string(content)) {
		if inMain = inMain && !strings.HasPrefix(line, "["); !inMain || !strings.HasPrefix(line, "lock:") {
			kept = append(kept, line...)
		}
	}
	return kept
}

// A step says whether a save of a guest's configuration is one that agents make by themselves.
// Agents and root save under the same name, so only the content tells.
type step int

const (
	noStep   step = iota
	lockStep      // it only sets or clears the lock
	fillStep      // it completes what was saved before: volumes, MAC addresses, unused disks, pending changes
)

func stepOf(g layout.Guest, before, after string) step {
	if string(withoutLock(g.Path(), []byte(before))) == string(withoutLock(g.Path(), []byte(after))) {
		return lockStep
	}
	old, _ := guest.Parse(g.Kind, g.VMID, before)
	now, _ := guest.Parse(g.Kind, g.VMID, after)
	if old.Text() == now.Text() || !slices.Equal(slices.Sorted(maps.Keys(old.Snapshots)), slices.Sorted(maps.Keys(now.Snapshots))) {
		return noStep
	}
	for name, s := range old.Snapshots {
		if s.Get("description") != now.Snapshots[name].Get("description") {
			return noStep
		}
	}
	was, is := withPending(old), withPending(now)
	isProvisioned := was.SourceKey(g.Kind) != "" && is.SourceKey(g.Kind) == ""
	for _, key := range slices.Concat(was.Keys(), is.Keys(), []string{"description"}) {
		isFilled := !was.Has(key) && (isProvisioned || isAddedByAgents(g.Kind, key)) ||
			!is.Has(key) && (isProvisioned && guest.IsSource(g.Kind, key) || isReattached(is, key, was.Get(key))) ||
			was.Has(key) && is.Has(key) && completes(g.Kind, key, was, is)
		if key != "lock" && was.Get(key) != is.Get(key) && !isFilled {
			return noStep
		}
	}
	if !slices.Equal(old.Main.Raw, now.Main.Raw) && !isProvisioned {
		return noStep
	}
	return fillStep
}

// withPending returns the settings of a guest as they will be when its pending changes are applied.
func withPending(c *guest.Config) *guest.Section {
	s := c.Main.Clone()
	for _, key := range c.Pending.Keys() {
		s.Set(key, c.Pending.Get(key))
	}
	s.Delete(append(slices.Collect(maps.Keys(c.Pending.Deletions())), "delete")...)
	return s
}

func isAddedByAgents(kind layout.Kind, key string) bool {
	series, _, _ := guest.Series(key)
	return series == "unused" || key == "smbios1" || key == "vmgenid" || key == "meta" || kind == layout.LXC && (key == "arch" || key == "ostype")
}

// isReattached reports whether a key lists an unused volume that another key has.
func isReattached(s *guest.Section, key, volume string) bool {
	series, _, _ := guest.Series(key)
	return series == "unused" && slices.ContainsFunc(s.Keys(), func(other string) bool { return strings.Contains(s.Get(other)+",", volume+",") })
}

// completes reports whether a setting has only got a volume, a size or an identity that it lacked.
func completes(kind layout.Kind, key string, was, is *guest.Section) bool {
	if key == "vmgenid" {
		return was.Get(key) == "1"
	}
	old, e1 := was.Values(kind, key)
	now, e2 := is.Values(kind, key)
	if e1 != nil || e2 != nil || old == nil || now == nil {
		return false
	}
	drawn := []string{"size", "macaddr", "hwaddr", "type", "uuid"}
	for _, option := range []string{"file", "volume"} {
		if storage, _, isRequest := guest.NewVolume(old[option]); isRequest && strings.HasPrefix(now[option], storage+":") {
			_, _, isStillOne := guest.NewVolume(now[option])
			return !isStillOne
		}
	}
	maps.DeleteFunc(now, func(option, _ string) bool { return old[option] == "" && slices.Contains(drawn, option) })
	return maps.Equal(old, now)
}
