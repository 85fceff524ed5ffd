package facts

import (
	"errors"
	"io/fs"

	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/datacenter"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// Texts are the files from which a node's rules follow.
type Texts struct {
	Content map[string][]byte // by path; nil for a file that does not exist
	VNets   []string          // the names of the rule files in sdn/firewall
	Ruled   map[uint32]bool   // the guests of the cluster that have a rule file
	Guests  []layout.Guest    // of the node
}

// ReadTexts reads them from a view. With onlyRuled, the configurations of guests that have no rule file
// are read only if a VNet has one.
func ReadTexts(v *view.View, node string, onlyRuled bool) (t Texts, err error) {
	t = Texts{Content: map[string][]byte{}, Ruled: map[uint32]bool{}}
	list := func(dir string) []string {
		names, e := v.List(dir)
		err = errors.Join(err, e)
		return names
	}
	paths := []string{layout.ClusterFirewall, layout.HostFirewallPath(node), corosync.File, sdn.RunningFile, sdn.AddressesFile, cephcluster.File, datacenter.File}
	paths = append(paths, inherited.File, inherited.RecordedFile) // so that the agent runs when they change
	for _, name := range list("sdn/firewall") {
		if networkFile.MatchString(name) {
			t.VNets, paths = append(t.VNets, name), append(paths, "sdn/firewall/"+name)
		}
	}
	for _, name := range list("firewall") {
		if vmid, ok := layout.FirewallOf("firewall/" + name); ok {
			t.Ruled[vmid] = true
		}
	}
	readsAll := !onlyRuled || len(t.VNets) > 0
	for _, kind := range []layout.Kind{layout.QEMU, layout.LXC} {
		dir := "nodes/" + node + "/" + kind.Dir()
		for _, name := range list(dir) {
			if g, ok := layout.GuestOf(dir + "/" + name); ok && (t.Ruled[g.VMID] || readsAll) {
				t.Guests, paths = append(t.Guests, g), append(paths, g.Path(), layout.FirewallPath(g.VMID))
			}
		}
	}
	for _, path := range paths {
		content, e := v.Read(path)
		if t.Content[path] = content; !errors.Is(e, fs.ErrNotExist) {
			err = errors.Join(err, e)
		}
	}
	return t, err
}

// content returns a file of the texts. The files of a guest that only the kernel shows to be
// filtered here are not among them, and are read from the tree.
func (r *Reader) content(path string) ([]byte, error) {
	content, known := r.texts.Content[path]
	switch {
	case !known:
		return r.Tree.ReadFile(path)
	case content == nil:
		return nil, fs.ErrNotExist
	}
	return content, nil
}
