package state

import "strconv"

// ReleaseName returns the name of a major version, such as reef, or its number if the name is not known.
func ReleaseName(major int) string {
	if i := major - 12; i >= 0 && i < len(releases) {
		return releases[i]
	}
	return strconv.Itoa(major)
}
