package backup

import (
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
)

// keepAll is the retention of a job or storage with a bad key, which may have been meant to keep more backups.
const keepAll = "keep-all=1"

// BadKeys returns a key that is unknown or has an invalid value, or else an unknown part, for each section of a file that has one, by its ID.
func BadKeys(tree, file string, d *section.Definition) (map[string]string, error) {
	text, err := view.Dir(tree).Text(file)
	keys := map[string]string{}
	parsed := section.Parse(d, file, text, true)
	for _, s := range parsed.Sections {
		if s.Unknown != "" {
			keys[s.ID] = s.Unknown
		}
	}
	for _, r := range parsed.Rejected {
		keys[r.Section] = r.Key
	}
	return keys, err
}
