package live

import (
	"maps"
	"path"
	"slices"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// pathOf returns where the container has a mount point or device, and "" for all other settings.
func pathOf(key, value string) string {
	series, _, _ := guest.Series(key)
	option, isMount := map[string]string{"mp": "mp", "dev": "path"}[series]
	if !isMount || value == "" {
		return ""
	}
	s := guest.NewSection()
	s.Set(key, value)
	options, err := s.Values(layout.LXC, key)
	if err != nil {
		return "" // what is wrong is said when it is plugged
	}
	return path.Clean("/" + options[option])
}

// sharesPath reports whether a mount has the path of another one that stays, and so cannot be taken away by itself.
func sharesPath(key string, now, want map[string]string) bool {
	at := pathOf(key, now[key])
	for other, value := range now {
		if at != "" && other != key && want[other] != "" && pathOf(other, value) == at {
			return true
		}
	}
	return false
}

// Covered returns the key of a mount in effect that a new mount point or device would hide, or "".
func Covered(inEffect map[string]string, c Change) string {
	at := pathOf(c.Key, c.Value)
	switch {
	case c.Do != Plug || at == "":
		return ""
	case at == "/":
		return "rootfs"
	}
	for _, key := range slices.Sorted(maps.Keys(inEffect)) {
		if other := pathOf(key, inEffect[key]); other != "" && guest.Covers(at, other) {
			return key
		}
	}
	return ""
}

// inOrder puts removals first, innermost first, and new mounts last, outermost first. A mount that
// would still hide another one then has to wait.
func inOrder(now map[string]string, all []Change, pending []Pending) (changes []Change, _ []Pending) {
	rank := func(c Change) int {
		switch c.Do {
		case Unplug:
			return -1 - guest.PathDepth(pathOf(c.Key, now[c.Key]))
		case Plug:
			return guest.PathDepth(pathOf(c.Key, c.Value))
		}
		return 0
	}
	slices.SortStableFunc(all, func(a, b Change) int { return rank(a) - rank(b) })
	after := map[string]string{}
	maps.Copy(after, now)
	for _, c := range all {
		if covered := Covered(after, c); covered != "" {
			pending = append(pending, Pending{c.Key, restart + ", because it would hide " + covered})
			continue
		}
		changes, after[c.Key] = append(changes, c), c.Value
	}
	return changes, pending
}
