package view

import (
	"slices"
	"strings"

	"etcpve/cfs/format/guest"
)

// rawKey is the name under which a container's agent reports all raw liblxc settings, joined by "; ".
const rawKey = "lxc"

func parseRaw(reported string) (all []guest.Raw) {
	for _, line := range strings.Split("; "+reported, "; lxc.")[1:] {
		key, value, _ := strings.Cut(line, ": ")
		all = append(all, guest.Raw{Key: "lxc." + key, Value: value})
	}
	return all
}

// withRawAsKeys returns two sections of a guest in which the environment is the setting env, and
// each other raw key that differs between them is a setting too.
func withRawAsKeys(now, next *guest.Section) (*guest.Section, *guest.Section) {
	if len(now.Raw)+len(next.Raw) == 0 {
		return now, next
	}
	now, next = now.Folded(), next.Folded()
	for _, r := range slices.Concat(now.Raw, next.Raw) {
		if rawValues(now, r.Key) == rawValues(next, r.Key) {
			continue
		}
		for _, s := range []*guest.Section{now, next} {
			if values := rawValues(s, r.Key); values != "" {
				s.Set(r.Key, values)
			}
		}
	}
	return now, next
}

func rawValues(s *guest.Section, key string) string {
	var values []string
	for _, r := range s.Raw {
		if r.Key == key {
			values = append(values, r.Value)
		}
	}
	return strings.Join(values, "; ")
}
