package virtual

import (
	"etcpve/cfs/format/report"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// withOldVMIDs adds to the status of a guest whose file was renamed what still refers to its old VMID.
func (d Documents) withOldVMIDs(path string, document []byte) []byte {
	g, isGuest := layout.GuestOf(path)
	if !isGuest {
		return document
	}
	if _, ok := d.Tree.Lookup(trash.DirOf(g.VMID)); !ok {
		return document
	}
	texts, err := trash.Bin{View: view.New(d.Tree.FS())}.Leftovers(g)
	if err != nil {
		texts = append(texts, err.Error())
	}
	var lines []report.Line
	for _, text := range texts {
		lines = append(lines, report.Line{Key: "warning", Value: text})
	}
	return report.Amend(document, lines...)
}
