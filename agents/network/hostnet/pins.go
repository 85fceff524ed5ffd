package hostnet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/netdump"
	"etcpve/agents/kit/tx"
	"etcpve/cfs/format/hostfiles"
	"etcpve/cfs/format/interfaces"
	"etcpve/cfs/format/view"
)

// A Link is an interface of the kernel.
type Link struct {
	interfaces.Link
	Name  string
	Index int
	MAC   string // the permanent address; "" for a link that may share its address with a card

	Addresses []netip.Prefix // without link-local ones
}

// ListLinks returns the kernel's interfaces in the order of their indexes.
func ListLinks() (all []Link, err error) {
	found, err := netdump.Retry(netdump.Tries, netlink.LinkList)
	addresses, e2 := netdump.Retry(netdump.Tries, func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_ALL) })
	byLink := map[int][]netip.Prefix{}
	for _, a := range addresses {
		if prefix, err := netip.ParsePrefix(a.IPNet.String()); err == nil && prefix.Addr().IsGlobalUnicast() {
			byLink[a.LinkIndex] = append(byLink[a.LinkIndex], prefix)
		}
	}
	for _, l := range found {
		a := l.Attrs()
		one := Link{Name: a.Name, Index: a.Index, Addresses: byLink[a.Index], Link: interfaces.Link{Hardware: l.Type() == "device" && a.EncapType == "ether", Names: a.AltNames, Active: a.Flags&net.FlagUp != 0}}
		if one.Hardware || l.Type() == "veth" && !strings.HasPrefix(a.Name, "veth") && !strings.HasPrefix(a.Name, "fw") { // the card of a node in a container
			one.MAC = cmp.Or(a.PermHWAddr.String(), a.HardwareAddr.String())
		}
		all = append(all, one)
	}
	slices.SortFunc(all, func(a, b Link) int { return a.Index - b.Index })
	return all, errors.Join(err, e2)
}

// kernelNames returns the kernel's present name for each pinned or alternative name. So a pinned
// name can be used at once, although udev renames the card only at the next boot.
func kernelNames(pins map[string]string, all []Link) map[string]string {
	names := map[string]string{}
	for _, l := range all {
		for _, other := range l.Names {
			names[other] = l.Name
		}
	}
	for name, mac := range pins {
		if n := slices.IndexFunc(all, func(l Link) bool { return l.MAC == mac }); n >= 0 && all[n].Name != name {
			names[name] = all[n].Name
		}
	}
	return names
}

// KnownLinks returns the kernel's interfaces for the parser, with the pinned names as alternative ones.
func (n Node) KnownLinks(all []Link) map[string]interfaces.Link {
	s, _ := n.load() // the agent reports a state that cannot be read
	known := map[string]interfaces.Link{}
	for _, l := range all {
		for name, mac := range s.withPins(Version{}).Pins {
			if mac == l.MAC {
				l.Names = append(slices.Clone(l.Names), name)
			}
		}
		known[l.Name] = l.Link
	}
	return known
}

// missingNICs warns of stanzas and pinned names for which the machine has no network card.
func missingNICs(f *interfaces.File, pins map[string]string, all []Link) (warnings []string) {
	exists := map[string]bool{}
	for _, l := range all {
		exists[l.Name], exists[l.MAC] = true, true
	}
	for _, name := range slices.Sorted(maps.Keys(pins)) {
		if !exists[pins[name]] {
			warnings = append(warnings, fmt.Sprintf("%s: this node has no network card with the MAC address %s", name, pins[name]))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(f.Interfaces)) {
		i := f.Interfaces[name]
		isCard := i.Type == interfaces.Ethernet || i.Type == interfaces.OVSPort || i.Type == interfaces.Unknown && i.Set["link-type"]+i.Set["slaves"] == "" && !i.HasOption("vrf-table")
		isMadeByCommand := i.Type == interfaces.Unknown && i.HasOption("pre-up")
		if isCard && !isMadeByCommand && !exists[name] && pins[name] == "" {
			warnings = append(warnings, name+": this node has no network card with that name")
		}
	}
	return warnings
}

const linkFileHeader = "# Written by pveagent from nic-names in /etc/pve.\n"

// writeLinkFiles has udev give the cards their names at the next boot. The files are named as those
// of Proxmox VE in /usr/local/lib, and so override them. The old names stay as alternative ones.
func (n Node) writeLinkFiles(pins map[string]string) error {
	dir := n.machine("etc/systemd/network")
	wanted := map[string]string{}
	for name, mac := range pins {
		wanted[filepath.Join(dir, "50-pmx-"+name+".link")] = fmt.Sprintf(
			"%s[Match]\nPermanentMACAddress=%s\nType=ether\n\n[Link]\nName=%s\nAlternativeNamesPolicy=database onboard slot path\n", linkFileHeader, mac, name)
	}
	var errs []error
	existing, _ := filepath.Glob(filepath.Join(dir, "50-pmx-*.link"))
	for _, path := range existing {
		switch content, err := os.ReadFile(path); {
		case err != nil:
			return err
		case string(content) == wanted[path]:
			delete(wanted, path)
		case strings.HasPrefix(string(content), linkFileHeader):
			errs = append(errs, os.Remove(path))
		case wanted[path] != "":
			if _, err := host.KeepCopy(path, content); err != nil {
				return err
			}
		}
	}
	for path, content := range wanted {
		errs = append(errs, host.MakeShared(dir), host.WriteShared(path, []byte(content)))
	}
	return errors.Join(errs...)
}

// A Pinning asks for names of network cards.
type Pinning struct {
	Interface string // "" for all cards that have no pinned name yet
	Name      string // "" for the prefix with the lowest free number
	Prefix    string
}

// A Pin is the new name of a card.
type Pin struct{ From, To, MAC string }

// Pin adds cards to nic-names and renames them in the node's interfaces, in one transaction.
func (n Node) Pin(ctx context.Context, p Pinning) ([]Pin, error) {
	tree, path := view.Of(n.Tree), hostfiles.Path(n.Name, hostfiles.NICNames)
	list, e1 := tree.Text(path)
	text, e2 := n.Current()
	all, e3 := ListLinks()
	if err := errors.Join(e1, e2, e3); err != nil {
		return nil, err
	}
	pins, _ := hostfiles.ParseNICNames(list)
	added, err := p.choose(pins, all)
	if err != nil || len(added) == 0 {
		return nil, err
	}
	renamed := map[string]string{}
	for _, pin := range added {
		list = hostfiles.Plain(list) + pin.To + " " + pin.MAC + "\n"
		renamed[pin.From] = pin.To
	}
	for other, name := range kernelNames(nil, all) {
		if renamed[name] != "" {
			renamed[other] = renamed[name]
		}
	}
	if refused, _ := hostfiles.CheckNICNames(list); len(refused) > 0 {
		return nil, errors.New(refused[0].Message)
	}
	if interfaces.IsEmpty(text) {
		return nil, fmt.Errorf("neither %s nor %s has an interface; pinned names are applied together with them", n.Path(), n.LocalFile())
	}
	if err := n.checkSourcedNames(text, added); err != nil {
		return nil, err
	}
	text = interfaces.Rename(WithMissingStanzas(text, n.sourcesOf(text), all), renamed)
	if err := Check(n.Path(), text); err != nil {
		return nil, err
	}
	_, err = tx.Commit(ctx, n.Tree, map[string][]byte{path: []byte(list), n.Path(): []byte(text)}, tx.Options{Message: "Pin the names of network cards"})
	return added, err
}

// checkSourcedNames refuses to rename a card that a sourced file starts under a name of the kernel, such
// as eth0. Unlike a predictable name, that does not stay as an alternative one after the next boot.
func (n Node) checkSourcedNames(text string, added []Pin) error {
	own, all := interfaces.Parse(text, nil), n.sourcesOf(text).Parse(text, nil)
	for _, pin := range added {
		i := all.Interfaces[pin.From]
		if i != nil && i.Autostart && own.Interfaces[pin.From] == nil && pin.From != pin.To && strings.HasPrefix(pin.From, "eth") {
			return fmt.Errorf("%s is configured in a sourced file, which would not find it after the next boot; move its stanza to %s first", pin.From, n.Path())
		}
	}
	return nil
}

// choose names the cards in the order of their indexes.
func (p Pinning) choose(pins map[string]string, all []Link) (added []Pin, err error) {
	taken, isPinned := map[string]bool{}, map[string]bool{}
	for name, mac := range pins {
		taken[name], isPinned[mac] = true, true
	}
	for _, l := range all {
		taken[l.Name] = true
	}
	for _, l := range all {
		isAsked := p.Interface == l.Name || slices.Contains(l.Names, p.Interface)
		_, err := os.Stat("/sys/class/net/" + l.Name + "/device/physfn") // a virtual function has no lasting address
		if l.MAC == "" || isPinned[l.MAC] || !isAsked && (p.Interface != "" || err == nil) {
			continue
		}
		name := p.Name
		if number, has := strings.CutPrefix(l.Name, p.Prefix); name == "" && has && number != "" && strings.Trim(number, "0123456789") == "" {
			name = l.Name // as after a change from Proxmox VE
		}
		if name != l.Name && taken[name] {
			return nil, fmt.Errorf("the name %s is already in use", name)
		}
		for number := 0; name == "" || name != l.Name && taken[name]; number++ {
			name = p.Prefix + strconv.Itoa(number)
		}
		taken[name], added = true, append(added, Pin{l.Name, name, l.MAC})
	}
	if p.Interface != "" && len(added) == 0 {
		return nil, fmt.Errorf("%s is not a network card of this node, or its name is already pinned", p.Interface)
	}
	return added, nil
}
