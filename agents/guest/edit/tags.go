package edit

import (
	"slices"
	"strings"

	"etcpve/cfs/format/schema"
)

// uniqueTags are tags without repetitions, in the order and the case that the
// cluster wants them in.
func uniqueTags(tags []string, style schema.Values) (unique []string) {
	if style["case-sensitive"] != "1" {
		for i := range tags {
			tags[i] = strings.ToLower(tags[i])
		}
	}
	if style["ordering"] != "config" {
		slices.Sort(tags)
	}
	seen := make(map[string]bool, len(tags))
	for _, tag := range tags {
		if !seen[tag] {
			seen[tag] = true
			unique = append(unique, tag)
		}
	}
	return unique
}
