package facts

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"etcpve/agents/firewall"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/property"
	"etcpve/cfs/layout"
)

// A parsedGuest is a configuration and its NICs.
type parsedGuest struct {
	content []byte
	guest   firewall.Guest
}

// guestsOf returns the guests of the node, sorted by VMID. Configurations that
// are known are not parsed again.
func (r *Reader) guestsOf(f *Facts) (list []firewall.Guest, err error) {
	running, err := r.filteredGuests()
	guests := slices.Clone(r.texts.Guests)
	r.ruled = maps.Clone(r.texts.Ruled)
	for vmid, kind := range running { // whose rule file may have been removed
		g := layout.Guest{VMID: vmid, Node: r.Node, Kind: kind}
		if _, listed := r.texts.Content[g.Path()]; !listed {
			guests = append(guests, g)
		}
		r.ruled[vmid] = true
	}
	parsed := make(map[string]parsedGuest, len(guests))
	for _, g := range guests {
		content, e := r.content(g.Path())
		if e != nil {
			if !errors.Is(e, fs.ErrNotExist) { // else it has moved away
				err = errors.Join(err, e)
			}
			continue
		}
		p, known := r.guests[g.Path()]
		if !known || !bytes.Equal(p.content, content) {
			p = parsedGuest{content, guestOf(g, string(content))}
		}
		parsed[g.Path()], list = p, append(list, p.guest)
	}
	r.guests = parsed
	slices.SortFunc(list, byVMID)
	err = errors.Join(err, r.withRunning(f, list))
	list, e := r.withPlugged(list)
	return list, errors.Join(err, e)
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
			n.IsExempt = p.Value != "" && !n.Firewall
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
	n.HasNoBridge = n.Bridge == ""
	return n, true
}
