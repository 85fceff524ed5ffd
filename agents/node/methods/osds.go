package methods

import (
	"context"
	"slices"

	"etcpve/agents/kit/method"
)

// An OSDPart is the data, the database or the write-ahead log of a Ceph OSD.
type OSDPart struct {
	Number    int
	Role      string // block, db or wal
	Encrypted bool
}

// osdParts returns the parts of OSDs on each disk and partition.
func (d domain) osdParts(ctx context.Context, disks []block) map[string][]OSDPart {
	if d.OSDs == nil {
		return nil
	}
	signatures := map[string]string{}
	for _, disk := range disks {
		for _, b := range append([]block{disk}, disk.Children...) {
			signatures[b.Path] = b.FSType
		}
	}
	return d.OSDs(ctx, signatures)
}

// addOSDs adds to the record of a device the OSDs on it and on its partitions.
func addOSDs(r method.Record, b block, all map[string][]OSDPart) {
	parts := slices.Clone(all[b.Path])
	for _, child := range b.Children {
		parts = append(parts, all[child.Path]...)
	}
	counts, numbers := map[string]int{}, []int{}
	for _, part := range parts {
		if part.Role != "block" {
			counts[part.Role]++
			r[part.Role] = counts[part.Role]
			continue
		}
		numbers = append(numbers, part.Number)
		r["osdid"], r["bluestore"], r["osdencrypted"] = slices.Min(numbers), 1, method.Flag(part.Encrypted)
	}
	r["osdid-list"] = slices.Compact(append([]int{}, slices.Sorted(slices.Values(numbers))...))
}

// holdsOnlyJournals reports whether a disk has databases or logs of OSDs, to which another can be added.
func holdsOnlyJournals(parts []OSDPart) bool {
	return len(parts) > 0 && !slices.ContainsFunc(parts, func(p OSDPart) bool { return p.Role == "block" })
}
