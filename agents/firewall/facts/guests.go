package facts

import (
	"errors"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/firewall"
	book "etcpve/agents/guest"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/property"
	"etcpve/cfs/layout"
)

// guestsOf returns the guests of the node, sorted by VMID. Configurations that
// are known are not read again.
func (r *Reader) guestsOf() (list []firewall.Guest, err error) {
	if r.listed != nil {
		return r.listed, nil
	}
	if r.guests.Parse == nil {
		r.guests.Parse = func(path string, content []byte) firewall.Guest {
			g, _ := layout.GuestOf(strings.TrimPrefix(path, filepath.Clean(r.Tree)+"/"))
			return guestOf(g, string(content))
		}
	}
	list = []firewall.Guest{} // none are known, too
	ruled, err := book.Filed(filepath.Join(r.Tree, "firewall"), ".fw")
	r.ruled = map[uint32]bool{}
	for _, vmid := range ruled {
		r.ruled[vmid] = true
	}
	running, e := r.filteredGuests()
	err = errors.Join(err, e)
	for vmid := range running { // whose file may have been removed
		r.ruled[vmid] = true
	}
	for _, kind := range []layout.Kind{layout.QEMU, layout.LXC} {
		if r.Ruled && len(r.ruled) == 0 {
			break
		}
		dir := "nodes/" + r.Node + "/" + kind.Dir()
		entries, e := os.ReadDir(filepath.Join(r.Tree, dir))
		if e != nil && !errors.Is(e, fs.ErrNotExist) {
			err = errors.Join(err, e)
		}
		for _, entry := range entries {
			path := dir + "/" + entry.Name()
			if g, ok := layout.GuestOf(path); !ok || r.Ruled && !r.ruled[g.VMID] {
				continue
			}
			g, e := r.guests.Read(filepath.Join(r.Tree, path))
			if errors.Is(e, fs.ErrNotExist) {
				continue // moved away since the directory was read
			}
			if e != nil {
				err = errors.Join(err, e)
				continue
			}
			list = append(list, g)
		}
	}
	slices.SortFunc(list, byVMID)
	r.guests.Sweep()
	list, e = r.withPlugged(list)
	if err = errors.Join(err, e); err == nil {
		r.listed = list
	}
	return list, err
}

// guestOf reads a guest's NICs. What is wrong with its configuration is for
// others to tell; a NIC that cannot be read does not exist.
func guestOf(g layout.Guest, content string) firewall.Guest {
	out := firewall.Guest{VMID: g.VMID, Container: g.Kind == layout.LXC}
	config, _ := guest.Parse(g.Kind, g.VMID, content)
	nics := map[int]firewall.NIC{}
	// What is pending may be in effect already: it counts where it adds to what is filtered.
	for _, section := range []*guest.Section{config.Main, config.Pending} {
		for _, key := range section.Series("net") {
			_, number, _ := guest.Series(key)
			if n, ok := nicOf(number, section.Get(key)); ok && !nics[number].Firewall {
				nics[number] = n
			}
		}
	}
	out.NICs = slices.SortedFunc(maps.Values(nics), byNumber)
	return out
}

// nicOf reads a NIC's property string. A virtual machine's MAC address stands
// behind the name of the model.
func nicOf(number int, value string) (firewall.NIC, bool) {
	parts, err := property.Split(value)
	if err != nil {
		return firewall.NIC{}, false
	}
	n := firewall.NIC{Number: number}
	for _, p := range parts {
		switch p.Key {
		case "bridge":
			n.Bridge = p.Value
		case "firewall":
			n.Firewall = p.Value != "" && !slices.Contains([]string{"0", "no", "off", "false"}, strings.ToLower(p.Value))
		case "ip", "ip6":
			if a, err := netip.ParsePrefix(p.Value); err == nil {
				n.Addresses = append(n.Addresses, a)
			}
		default:
			// In the one form that the kernel's tools take.
			if mac, err := net.ParseMAC(p.Value); err == nil && len(mac) == 6 && n.MAC == "" {
				n.MAC = strings.ToUpper(mac.String())
			}
		}
	}
	return n, true
}
