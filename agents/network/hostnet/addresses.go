package hostnet

import (
	"context"
	"errors"
	"iter"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"

	"etcpve/agents/network/links"
	"etcpve/agents/network/links/spec"
	"etcpve/agents/network/reach"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/statefile"
)

// addressesFormat is the number of the format of addresses.json.
const addressesFormat = 1

// knownAddresses tell the boot, which has no tree to ask, whose addresses are whose.
type knownAddresses struct {
	Others reach.OtherMembers `json:",omitempty"`
	Edited []netip.Addr       `json:",omitempty"` // of a hand edit of the local file that is in effect
}

func (n Node) addressesPath() string { return filepath.Join(n.StateDir, "addresses.json") }

// loadAddresses returns none if the file cannot be read. New addresses are still probed then.
func (n Node) loadAddresses() knownAddresses {
	known, _, _ := statefile.LoadOrZero[knownAddresses](n.addressesPath(), addressesFormat)
	return known
}

// Track keeps the known addresses on the node's disk.
func (a *Agent) Track(_ string, w Wanted, _ Seen) {
	stored := a.loadAddresses()
	edited, err := a.editedAddresses()
	if err != nil || w.others == nil {
		return
	}
	if maps.Equal(w.others, stored.Others) && slices.Equal(edited, stored.Edited) {
		return
	}
	if err := statefile.Save(a.addressesPath(), addressesFormat, knownAddresses{w.others, edited}); err != nil {
		a.Log.Warn("cannot save the addresses of the other members", "path", a.addressesPath(), "err", err)
	}
}

// editedAddresses returns the addresses of the local file that the kernel has, if the file was edited.
func (n Node) editedAddresses() (edited []netip.Addr, _ error) {
	s, e1 := n.load()
	local, e2 := n.readLocal()
	if !s.hasDrift(local) {
		return nil, errors.Join(e1, e2)
	}
	t, e1 := n.targetOf(s.withPins(local))
	present, e2 := kernelAddresses()
	for _, a := range t.addresses() {
		if present[a] {
			edited = append(edited, a)
		}
	}
	return edited, errors.Join(e1, e2)
}

func kernelAddresses() (map[netip.Addr]bool, error) {
	present := map[netip.Addr]bool{}
	all, err := ListLinks()
	for _, l := range all {
		for _, a := range l.Addresses {
			present[a.Addr()] = true
		}
	}
	return present, err
}

// addsAddress matches the address in a command such as "ip addr add 192.0.2.1/24 dev eth0".
var addsAddress = lazyregexp.New(`\bip(?:\s+-\S+)*\s+a\w*\s+(?:add|replace)\s+(?:dev\s+\S+\s+)?(?:local\s+)?([0-9a-fA-F:.]+)`)

// addresses iterates over the links and global addresses of a version, including those that commands add.
func (t target) addresses() iter.Seq2[string, netip.Addr] {
	return func(yield func(string, netip.Addr) bool) {
		for _, name := range spec.InOrder(t.described.Links) {
			for _, a := range addressesOf(t.described.Links[name]) {
				if a.IsGlobalUnicast() && !yield(name, a) {
					return
				}
			}
		}
	}
}

func addressesOf(l *spec.Link) (all []netip.Addr) {
	for _, a := range l.Addresses {
		all = append(all, a.Prefix.Addr())
	}
	for _, c := range l.Commands {
		for _, m := range addsAddress.FindAllStringSubmatch(c.Text, -1) {
			if a, err := netip.ParseAddr(m[1]); err == nil && c.Phase.IsUp() {
				all = append(all, a)
			}
		}
	}
	return all
}

// An addressPolicy decides which addresses the node may take:
//
//	                 another member's   any other
//	new              refused            probed
//	the node's own   probed             taken
//
// An address is the node's own if the kernel or the good version has it, or a hand edit was in effect
// with it. Such a one may also be a member's, on a network that the two do not share.
type addressPolicy struct {
	members reach.MemberAddresses
	own     map[netip.Addr]bool
}

// readAddressPolicy asks the tree for the members if it is mounted. Good is nil if the node has no such version.
func (n Node) readAddressPolicy(ctx context.Context, good *Version) (addressPolicy, error) {
	known := n.loadAddresses()
	if others, err := reach.ReadOtherMembers(view.Of(n.Tree), n.Name); err == nil {
		known.Others = others
	}
	return n.newAddressPolicy(ctx, known, good)
}

func (n Node) newAddressPolicy(ctx context.Context, known knownAddresses, good *Version) (addressPolicy, error) {
	own, err := kernelAddresses()
	for _, a := range known.Edited {
		own[a] = true
	}
	p := addressPolicy{known.Others.Resolve(ctx), own}
	if good == nil {
		return p, err
	}
	confirmed, e2 := n.targetOf(*good)
	for _, a := range confirmed.addresses() {
		p.own[a] = true
	}
	return p, errors.Join(err, e2)
}

// refusal returns why a version is not applied at all, or "".
func (p addressPolicy) refusal(t target) string {
	for link, a := range t.addresses() {
		if reason := p.members.Refusal(link, a); reason != "" && !p.own[a] {
			return reason
		}
	}
	return ""
}

// probed returns the addresses of a version that a link gets only if no other host answers for them.
func (p addressPolicy) probed(t target) map[netip.Addr]bool {
	probed := map[netip.Addr]bool{}
	for _, a := range t.addresses() {
		probed[a] = !p.own[a] || p.members[a] != ""
	}
	return probed
}

// setConfirmed brings the kernel to a version from which there is no way back. An address that is in
// use is left out, and is among the problems.
func (n Node) setConfirmed(ctx context.Context, t target, p addressPolicy) ([]string, error) {
	t.engine.Probed = p.probed(t)
	var leftOut []string
	for {
		problems, err := t.set(ctx, n.Log, t.engine.Set)
		inUse, isInUse := errors.AsType[*links.AddressInUseError](err)
		if !isInUse {
			return append(leftOut, problems...), err
		}
		leftOut = append(leftOut, inUse.Error())
		for _, l := range t.config.Links {
			l.Addresses = slices.DeleteFunc(l.Addresses, func(a spec.Address) bool { return a.Prefix.Addr() == inUse.Address })
		}
	}
}
