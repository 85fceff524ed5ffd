package format

import (
	"errors"
	"strings"

	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/text"
)

// cephClusterFile returns the row of ceph/cluster.cfg. The sections of a node stay when the
// node is deleted, because they are needed to remove its monitor and OSDs.
func cephClusterFile() *File {
	f := withAgent(sectioned(cephcluster.File, cephcluster.Definition, "",
		key{name: sectionID, in: cephcluster.TypeNode, to: Node, need: Optional},
		key{name: "node", in: cephcluster.TypeOSD, to: Node, need: Optional}))
	f.reader = func(path string) reader { return &cephReader{Reader: section.NewReader(f.Sections, path)} }
	f.Group = &RuleGroup{Check: func(before, after Tree) ([]text.Error, error) {
		old, errOld := before.Text(cephcluster.File)
		now, errNow := after.Text(cephcluster.File)
		return cephcluster.CheckChange(old, now), errors.Join(errOld, errNow)
	}}
	return f
}

// A cephReader checks each value, then the values together, and then the change.
type cephReader struct {
	*section.Reader
	before  string
	content strings.Builder
}

// Line takes the next line.
func (r *cephReader) Line(l text.Line) {
	r.Reader.Line(l)
	r.content.WriteString(l.Raw())
}

// End returns everything that is wrong, and what is only doubtful.
func (r *cephReader) End() (refused, warnings []text.Error) {
	refused, warnings = r.Reader.End()
	refused = withRules(refused, func() []text.Error {
		wrong, doubtful := cephcluster.CheckValues(r.content.String())
		warnings = append(warnings, doubtful...)
		return append(wrong, cephcluster.CheckChange(r.before, r.content.String())...)
	})
	return refused, warnings
}
