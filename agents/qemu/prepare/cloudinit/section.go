package cloudinit

import (
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/guest"
)

// This file reads and removes the section [special:cloudinit], which etcpve never writes. Proxmox VE keeps the
// old values of changed settings there, and lists new settings under "added". Release 2027.1.8 kept all values.
//
// The parameter noted is always what the agent has noted of the drive, or nil if it has no note.
const (
	sectionName = "cloudinit"
	addedKey    = "added"
)

// OnDrive returns the settings from which the drive of a VM was made, as far as they are known.
func OnDrive(c *guest.Config, noted map[string]string) map[string]string {
	section := c.Special[sectionName]
	if noted != nil || section == nil {
		return noted
	}
	values := map[string]string{}
	if len(RepeatedKeys(c)) == 0 { // the section is Proxmox VE's
		values = valuesIn(c.Main)
		for key := range strings.SplitSeq(section.Get(addedKey), ",") {
			delete(values, key)
		}
	}
	maps.Copy(values, valuesIn(section))
	return values
}

func valuesIn(s *guest.Section) map[string]string {
	values := map[string]string{}
	for _, key := range s.Keys() {
		if Is(key) {
			values[key] = s.Get(key)
		}
	}
	return values
}

// RepeatedKeys returns the keys of the section for which no change waits.
func RepeatedKeys(c *guest.Config) []string {
	return sectionKeys(c, func(key, value string) bool { return Is(key) && c.Main.Get(key) == value })
}

// RecordKeys returns the keys of the section that describe the drive. A user has written all others.
func RecordKeys(c *guest.Config, noted map[string]string) []string {
	onDrive, repeated := OnDrive(c, noted), RepeatedKeys(c)
	return sectionKeys(c, func(key, value string) bool {
		return key == addedKey || onDrive[key] == value || slices.Contains(repeated, key)
	})
}

// MisplacedKeys returns the keys that a user has written into the section, where they have no effect.
func MisplacedKeys(c *guest.Config, noted map[string]string) []string {
	record := RecordKeys(c, noted)
	return sectionKeys(c, func(key, _ string) bool { return !slices.Contains(record, key) })
}

func sectionKeys(c *guest.Config, matches func(key, value string) bool) []string {
	section := c.Special[sectionName]
	if section == nil {
		return nil
	}
	return slices.DeleteFunc(section.Keys(), func(key string) bool { return !matches(key, section.Get(key)) })
}

// RemoveKeys removes keys from the section, and the section if that leaves it empty.
func RemoveKeys(c *guest.Config, keys []string) {
	section := c.Special[sectionName]
	if section == nil {
		return
	}
	section.Delete(keys...)
	if section.Len() == 0 {
		delete(c.Special, sectionName)
	}
}
