package guest

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"etcpve/cfs/format/lazyregexp"
)

// An IDMap maps a range of a container's user or group ids to the host's.
type IDMap struct {
	Kind      string // "u" for users, "g" for groups
	Container uint64
	Host      uint64
	Count     uint64
}

// String returns the map as a raw lxc.idmap setting holds it.
func (m IDMap) String() string {
	return fmt.Sprintf("%s %d %d %d", m.Kind, m.Container, m.Host, m.Count)
}

// What an unprivileged container gets that sets no maps itself.
const (
	firstHostID = 100000
	hostIDs     = 65536
)

var idMapForm = lazyregexp.New(`^([ug])\s+(\d{1,10})\s+(\d{1,10})\s+(\d{1,10})$`)

// IDMaps returns the maps of a container in the order written. A privileged
// container without maps has none.
func IDMaps(s *Section) ([]IDMap, error) {
	var maps []IDMap
	for _, raw := range s.Raw {
		if raw.Key != "lxc.idmap" {
			continue
		}
		m := idMapForm.FindStringSubmatch(raw.Value)
		if m == nil {
			return nil, fmt.Errorf("failed to parse idmap: %s", raw.Value)
		}
		maps = append(maps, IDMap{m[1], number(m[2]), number(m[3]), number(m[4])})
	}
	if len(maps) == 0 && s.Get("unprivileged") == "1" {
		maps = []IDMap{{"u", 0, firstHostID, hostIDs}, {"g", 0, firstHostID, hostIDs}}
	}
	return maps, nil
}

// number reads at most ten digits, which always fit.
func number(digits string) uint64 {
	n, _ := strconv.ParseUint(digits, 10, 64)
	return n
}

// HostID returns the host's id for the container's id 0 of a kind; without a
// map it is 0.
func HostID(maps []IDMap, kind string) uint64 {
	for _, m := range maps {
		if m.Kind == kind && m.Container == 0 {
			return m.Host
		}
	}
	return 0
}

// IsOfOtherMap reports whether the owner of a container's system files, as the host knows it, comes from
// another map than the one that starts at root. Some images give those files to an ordinary user.
func IsOfOtherMap(owner, root int) bool {
	isOrdinaryUser := owner > root && owner < root+hostIDs && owner != firstHostID
	return owner != root && !isOrdinaryUser
}

// CheckIDMaps refuses maps in which an id appears twice. Neighbours in the
// order of ids are compared, so it takes n log n steps.
func CheckIDMaps(maps []IDMap) error {
	sides := []struct {
		name  string
		first func(IDMap) uint64
	}{
		{"container", func(m IDMap) uint64 { return m.Container }},
		{"host", func(m IDMap) uint64 { return m.Host }},
	}
	for _, side := range sides {
		for _, kind := range []string{"u", "g"} {
			sorted := slices.DeleteFunc(slices.Clone(maps), func(m IDMap) bool { return m.Kind != kind })
			slices.SortStableFunc(sorted, func(a, b IDMap) int { return cmp.Compare(side.first(a), side.first(b)) })
			for i := 1; i < len(sorted); i++ {
				before, m := sorted[i-1], sorted[i]
				if first := side.first(m); first < side.first(before)+before.Count {
					return fmt.Errorf("invalid map entry '%s': %s %sid %d is also mapped by entry '%s'", m, side.name, kind, first, before)
				}
			}
		}
	}
	return nil
}

// DiskMaps says as whom a container with these maps sees the owners of a volume with an
// option "idmap": Container is the id on the disk, Host the one that it has on the node. An
// option "passthrough" leaves them as they are in the container; else it lists ids of the
// container with those of the disk, and all others are on the disk as they are on the node.
func DiskMaps(option string, maps []IDMap) (all []IDMap, err error) {
	if option == "passthrough" {
		return maps, nil
	}
	for entry := range strings.SplitSeq(option, ";") {
		f := strings.Split(entry, ":")
		if len(f) != 4 {
			return nil, fmt.Errorf("failed to parse idmap: %s", entry)
		}
		kind, container, disk, count := f[0], number(f[1]), number(f[2]), number(f[3])
		for _, m := range maps {
			first, end := max(container, m.Container), min(container+count, m.Container+m.Count)
			if m.Kind == kind && first < end {
				all = append(all, IDMap{kind, disk + first - container, m.Host + first - m.Container, end - first})
			}
		}
	}
	listed := slices.Clone(all)
	slices.SortFunc(listed, func(a, b IDMap) int { return cmp.Compare(a.Host, b.Host) })
	for _, m := range maps {
		next, end := m.Host, m.Host+m.Count
		for _, l := range append(listed, IDMap{m.Kind, 0, end, 0}) {
			if l.Kind != m.Kind || l.Host < m.Host || l.Host > end {
				continue
			}
			if l.Host > next {
				all = append(all, IDMap{m.Kind, next, next, l.Host - next})
			}
			next = max(next, l.Host+l.Count)
		}
	}
	return all, CheckIDMaps(all)
}

// VolumeMaps returns the DiskMaps of a volume. It has none without the option "idmap", or in a
// privileged container, whose users are the node's.
func VolumeMaps(v Volume, maps []IDMap) ([]IDMap, error) {
	if v.Options["idmap"] == "" || len(maps) == 0 {
		return nil, nil
	}
	all, err := DiskMaps(v.Options["idmap"], maps)
	if err != nil {
		return nil, fmt.Errorf("idmap: %w", err)
	}
	return all, nil
}

// RootOnDisk returns the id of a kind with which a volume stores the files of the container's root.
func RootOnDisk(maps, volumeMaps []IDMap, kind string) uint64 {
	id := HostID(maps, kind)
	for _, m := range volumeMaps {
		if m.Kind == kind && id >= m.Host && id < m.Host+m.Count {
			return m.Container + id - m.Host
		}
	}
	return id
}
