package treesync

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/maintenance"
	"etcpve/cfs/format/section"
)

// Drains and updates are operations, although they share maintenance.cfg with the policies. A copy of the
// tree does not get them, and ends one only by removing its own section from one version to the next.

func isOperation(s section.Section) bool {
	return s.Type == maintenance.DrainType || s.Type == maintenance.UpdateType
}

// WithoutOperations returns files without their drains and updates.
func WithoutOperations(files Files) Files {
	if files[maintenance.File] == nil {
		return files
	}
	files = maps.Clone(files)
	if rest := withoutSections(files[maintenance.File], isOperation); rest != "" {
		files[maintenance.File] = []byte(rest + "\n")
	} else {
		delete(files, maintenance.File)
	}
	return files
}

// withoutSections also trims the empty lines that are left at both ends.
func withoutSections(content []byte, match func(section.Section) bool) string {
	file := section.ParseDocument(string(content), "")
	file.RemoveAll(match)
	return strings.TrimSpace(file.String())
}

// keepOperations returns the new content for a change. Unless that is the result of a merge,
// it gets the operations that only the old content has. A new update replaces the last one.
func keepOperations(change Change, isMerged bool) (content []byte, err error) {
	if change.Path != maintenance.File || change.Old == nil {
		return change.New, nil
	}
	old, file := section.ParseDocument(string(change.Old), ""), section.ParseDocument(string(change.New), "")
	isIn := func(d *section.Document, s section.Section) bool {
		return slices.ContainsFunc(d.Sections, func(other section.Section) bool { return other.Type == s.Type && other.ID == s.ID })
	}
	hasNewUpdate := slices.ContainsFunc(file.Sections, func(s section.Section) bool { return s.Type == maintenance.UpdateType && !isIn(old, s) })
	isSuperseded := func(s section.Section) bool { return hasNewUpdate && s.Type == maintenance.UpdateType && isIn(old, s) }
	isKept := func(s section.Section) bool {
		return !isMerged && isOperation(s) && !isIn(file, s) && !isSuperseded(s)
	}
	if !hasNewUpdate && !slices.ContainsFunc(old.Sections, isKept) {
		return change.New, nil
	}
	if withoutSections(change.Old, isKept) == strings.TrimSpace(string(change.New)) {
		return change.Old, nil
	}
	file.RemoveAll(isSuperseded)
	for _, s := range old.Sections {
		if !isKept(s) {
			continue
		}
		err = cmp.Or(err, file.Append(s.Type, s.ID))
		for _, e := range s.Entries {
			err = cmp.Or(err, file.SetIn(file.Sections[len(file.Sections)-1], e.Key, e.Value))
		}
	}
	return []byte(file.String()), err
}
