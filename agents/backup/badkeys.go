package backup

import (
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// BadKeys names one unknown key, part or value of each section that has any, by the ID of the section.
func BadKeys(tree pvefs.Tree, file string, d *section.Definition) (map[string]string, error) {
	text, err := view.Of(tree).Text(file)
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
