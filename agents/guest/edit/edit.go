// Package edit applies a set command to a guest's configuration in memory.
//
// It rejects invalid combinations, fills in derived values such as a NIC's MAC address, and reverts
// pending changes. Each guest type adds its Rules. It writes no file and allocates no volume.
package edit

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/identity"
	"etcpve/cfs/format/datacenter"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// A Refusal is a parameter that cannot be, in the words that users and scripts know.
type Refusal struct{ Key, Reason string }

func (r Refusal) Error() string {
	return "400 Parameter verification failed.\n" + r.Key + ": " + r.Reason
}

// Rules are what a kind of guest adds to every change. Only the kind is required.
type Rules struct {
	Kind layout.Kind
	// Check refuses a change that a guest with the settings before cannot take.
	Check func(ch Change, before, after *guest.Section) error
	// CheckValues refuses new values that cannot be meant, in a guest that has them.
	CheckValues func(ch Change, after *guest.Section) error
	// Complete gives new settings what nobody has to say.
	Complete func(set *guest.Section)
	// Follow changes what depends on the settings that are about to change.
	Follow func(ch Change, c *guest.Config)
}

// A Change is what is to become of the settings of a guest.
type Change struct {
	Set    *guest.Section // new values
	Delete []string       // keys
	Revert []string       // keys whose change waits
	Empty  []string       // those of Delete that were given an empty value; they need not be set
	rules  Rules
}

// Read returns the change that the parameters of a command ask for.
func Read(rules Rules, params map[string]string) (ch Change, err error) {
	ch.Set, ch.rules = guest.NewSection(), rules
	for _, key := range slices.Sorted(maps.Keys(params)) {
		if guest.Keys(rules.Kind)[key] == nil {
			continue
		}
		if params[key] == "" {
			if guestkit.IsBareVolume(key) {
				return ch, Refusal{key, "an empty value would remove the volume with its data: use 'delete' for that"}
			}
			ch.Empty = append(ch.Empty, key)
			continue
		}
		if err := guest.CheckValue(rules.Kind, key, params[key]); err != nil { // before a task makes volumes for it
			return ch, err
		}
		ch.Set.Set(key, params[key])
	}
	if ch.Revert, err = ch.keys("revert", params["revert"]); err != nil {
		return ch, err
	}
	if ch.Delete, err = ch.keys("delete", params["delete"]); err != nil {
		return ch, err
	}
	for _, key := range ch.Empty {
		if !slices.Contains(ch.Delete, key) {
			ch.Delete = append(ch.Delete, key)
		}
	}
	for _, key := range ch.Delete {
		if slices.Contains(ch.Revert, key) {
			return ch, Refusal{"revert", fmt.Sprintf("you can't use '-delete %s' and -revert %s' at the same time", key, key)}
		}
	}
	return ch, nil
}

// keys reads a list of settings that are not to be set as well.
func (ch Change) keys(option, list string) (keys []string, err error) {
	for _, key := range schema.SplitList(list) {
		switch {
		case guest.Keys(ch.rules.Kind)[key] == nil:
			return nil, Refusal{option, fmt.Sprintf("unknown option '%s'", key)}
		case ch.Set.Has(key):
			return nil, Refusal{"delete", fmt.Sprintf("you can't use '-%s' and -%s %s' at the same time", key, option, key)}
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// TakeBack turns what is to be reverted into what is in effect: the values of the
// settings that wait, empty for one that the running guest does not have. A key that is
// also set or deleted stays so. onDrive reads the settings of the cloud-init drive, which alone have the password.
func (ch *Change) TakeBack(waiting map[string]string, onDrive func() (map[string]string, error)) error {
	for _, key := range ch.Revert {
		switch value, waits := waiting[key]; {
		case !waits, ch.Set.Has(key), slices.Contains(ch.Delete, key):
		case value == "":
			ch.Delete = append(ch.Delete, key)
		case key == PasswordKey:
			settings, err := onDrive()
			if err != nil {
				return err
			}
			if settings[key] == "" {
				return Refusal{"revert", "the former cloud-init password is not recorded; set the password again"}
			}
			ch.Set.Set(key, settings[key])
		default:
			ch.Set.Set(key, value)
		}
	}
	return nil
}

// Check refuses a change that a configuration cannot take.
func (ch Change) Check(c *guest.Config) error {
	after := c.Main.Clone()
	for _, key := range ch.Delete {
		if c.Main.Inherits(key) && !ch.Set.Has(guest.Use) && !slices.Contains(ch.Delete, guest.Use) {
			return Refusal{"delete", fmt.Sprintf("'%s' comes from profile '%s': set another value, or change the profile", key, c.Main.Get(guest.Use))}
		}
		after.Delete(key)
	}
	for _, key := range ch.Set.Keys() {
		after.Set(key, ch.Set.Get(key))
	}
	if err := CheckProtection(ch.rules.Kind, c.Main, ch.Delete); err != nil {
		return err
	}
	if ch.rules.Check != nil {
		if err := ch.rules.Check(ch, c.Main, after); err != nil {
			return err
		}
	}
	return ch.CheckValues(after)
}

// CheckValues refuses new values that cannot be meant, in a guest that has them.
func (ch Change) CheckValues(after *guest.Section) error {
	if ch.rules.CheckValues == nil {
		return nil
	}
	return ch.rules.CheckValues(ch, after)
}

// CheckProtection refuses to remove the volumes of a guest whose "protection" is on.
func CheckProtection(kind layout.Kind, before *guest.Section, removed []string) error {
	if !before.Bool(kind, "protection") {
		return nil
	}
	for _, key := range removed {
		series, _, _ := guest.Series(key)
		switch {
		case !before.Has(key):
		case series == "unused":
			return fmt.Errorf("can't remove unused disk '%s' - protection mode enabled", guest.BareVolume(before.Get(key)))
		case guest.IsVolume(kind, key):
			return fmt.Errorf("can't remove drive '%s' - protection mode enabled", key)
		}
	}
	return nil
}

// Complete gives new settings what nobody has to say, by what is set for the
// whole cluster.
func (ch Change) Complete(cluster datacenter.Config) {
	identity.Address(ch.rules.Kind, ch.Set, cluster.Get("mac_prefix"), false)
	Canonicalize(ch.rules.Kind, ch.Set)
	if ch.rules.Complete != nil {
		ch.rules.Complete(ch.Set)
	}
	if tags := ch.Set.Get("tags"); tags != "" {
		ch.Set.Set("tags", strings.Join(uniqueTags(schema.SplitList(tags), cluster.Values("tag-style")), ";"))
	}
}

// Canonicalize prints volumes and NICs as Proxmox VE does, with the default key first. Like
// Proxmox VE, it keeps all other property strings as they were sent: clients compare the texts.
func Canonicalize(kind layout.Kind, s *guest.Section) {
	for _, v := range guest.Volumes(kind, s) {
		s.Set(v.Key, v.String())
	}
	for _, n := range guest.Nets(kind, s) {
		s.Set(n.Key, n.String())
	}
}

// Apply makes the change. Gone is told of each setting that had another value
// before; it may change the configuration further. The warnings are for the user.
func (ch Change) Apply(c *guest.Config, gone func(key, old string) error) (warnings []string, err error) {
	if ch.rules.Follow != nil {
		ch.rules.Follow(ch, c)
	}
	for _, key := range ch.Revert {
		c.Pending.Delete(key)
		c.Pending.DropDeletion(key)
	}
	replace := func(key string, change func()) error {
		old := c.Main.Get(key)
		change()
		c.Pending.Delete(key)
		c.Pending.DropDeletion(key)
		return gone(key, old)
	}
	for _, key := range ch.Delete {
		if !c.Main.Has(key) && !c.Pending.Has(key) {
			if !slices.Contains(ch.Empty, key) {
				warnings = append(warnings, fmt.Sprintf("cannot delete '%s' - not set in current configuration!", key))
			}
			continue
		}
		if err := replace(key, func() { c.Main.Delete(key) }); err != nil {
			return warnings, err
		}
	}
	for _, key := range append(ch.Set.Keys(), "description") {
		if !ch.Set.Has(key) {
			continue
		}
		if err := replace(key, func() { c.Main.Set(key, ch.Set.Get(key)) }); err != nil {
			return warnings, err
		}
	}
	return warnings, nil
}
