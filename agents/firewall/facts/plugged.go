package facts

import (
	"cmp"
	"net"
	"slices"

	"etcpve/agents/firewall"
)

// withPlugged adds the filtered NICs that guests with rules have in the kernel and no longer in
// a configuration. A guest may keep a NIC until its restart, or refuse to give it up, and must not
// be rid of its rules by that. Such a NIC is what it was when it was last read, if it ever was.
func (r *Reader) withPlugged(list []firewall.Guest) ([]firewall.Guest, error) {
	if len(r.ruled) == 0 {
		return list, nil
	}
	links, err := r.links()
	for name := range links {
		g, n, ok := pluggedAt(name, links)
		if !ok || !r.ruled[g.VMID] {
			continue
		}
		i, found := slices.BinarySearchFunc(list, g, byVMID)
		if !found {
			list = slices.Insert(list, i, g)
		}
		at, found := slices.BinarySearchFunc(list[i].NICs, n, byNumber)
		if !found {
			list[i].NICs = slices.Insert(slices.Clone(list[i].NICs), at, r.before(g, n))
		}
	}
	r.last = list
	return list, err
}

// before returns a NIC with what was known of it.
func (r *Reader) before(g firewall.Guest, n firewall.NIC) firewall.NIC {
	if i, ok := slices.BinarySearchFunc(r.last, g, byVMID); ok {
		if at, ok := slices.BinarySearchFunc(r.last[i].NICs, n, byNumber); ok && r.last[i].NICs[at].Firewall {
			return r.last[i].NICs[at]
		}
	}
	return n
}

func byVMID(a, b firewall.Guest) int { return cmp.Compare(a.VMID, b.VMID) }
func byNumber(a, b firewall.NIC) int { return cmp.Compare(a.Number, b.Number) }

// links returns the names of the machine's network interfaces.
func (r *Reader) links() (map[string]bool, error) {
	if r.linked != nil {
		return r.linked, nil
	}
	list := r.Interfaces
	if list == nil {
		list = net.Interfaces
	}
	all, err := list()
	names := map[string]bool{}
	for _, i := range all {
		names[i.Name] = true
	}
	if err == nil {
		r.linked = names
	}
	return names, err
}
