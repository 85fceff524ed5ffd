package holding

import (
	"strings"

	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// Strays returns the guests that run on a node whose directory does not have their file, each with
// that node. It reads the nodes' markers, so its cost does not depend on the number of guests.
func Strays(v *view.View) (map[uint32]layout.Guest, error) {
	nodes, err := v.List("nodes")
	if err != nil {
		return nil, err
	}
	strays := map[uint32]layout.Guest{}
	for _, node := range nodes {
		for _, kind := range []layout.Kind{layout.QEMU, layout.LXC} {
			text, err := v.Text(MarkerPath(node, kind))
			if err != nil {
				return nil, err
			}
			for word := range strings.FieldsSeq(text) {
				vmid, _ := layout.ParseVMID(word)
				r, err := Read(v, vmid)
				if err != nil {
					return nil, err
				}
				if r.IsHeldBy(node) && r.Runs() {
					strays[vmid] = layout.Guest{VMID: vmid, Node: node, Kind: kind}
				}
			}
		}
	}
	return strays, nil
}
