package facts

import (
	"net/netip"
	"slices"
	"strings"

	"etcpve/agents/firewall"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/sdn"
)

// appliedSDN is what follows from the applied SDN configuration and its addresses.
type appliedSDN struct {
	running, addresses string // the texts from which it follows
	config             *sdn.Config
	sets               map[string][]firewall.Member
	openings           []firewall.Opening
	masqueraded        []netip.Prefix
	byMAC              map[string][]sdn.Address // in upper case
}

// parseSDN treats a damaged file as empty. Rules that name its sets then fail closed, which is
// better than a node without a firewall.
func parseSDN(running, addresses, node string) appliedSDN {
	a := appliedSDN{running: running, addresses: addresses, sets: map[string][]firewall.Member{}}
	var err error
	if a.config, err = sdn.ParseRunning(running); err != nil {
		a.config = sdn.NewConfig(nil)
	}
	var taken []sdn.Address
	if parsed, err := sdn.ParseAddresses(addresses); err == nil {
		taken = parsed.All()
	}
	for _, set := range firewall.SDNSets(a.config, taken) {
		a.sets[set.Name] = set.Members
	}
	a.byMAC = map[string][]sdn.Address{}
	for _, address := range taken {
		if mac := strings.ToUpper(address.MAC); mac != "" {
			a.byMAC[mac] = append(a.byMAC[mac], address)
		}
	}
	for _, s := range a.config.Subnets {
		if z, _ := a.config.Zone(s.Zone); s.SNAT && s.Prefix.IsValid() && z.IsOn(node) {
			a.masqueraded = append(a.masqueraded, s.Prefix.Masked())
		}
	}
	a.openings = firewall.SDNOpenings(a.config, node)
	return a
}

// withReserved returns a guest's NICs with the addresses that the IPAM has for them, from which
// ipfilter lets them send. The address of another guest with the same MAC address does not count.
func (a appliedSDN) withReserved(g firewall.Guest) []firewall.NIC {
	nics := slices.Clone(g.NICs)
	for i, n := range nics {
		for _, address := range a.byMAC[n.MAC] {
			subnet, _ := a.config.Section(sdn.SubnetsFile, sdn.SubnetID(address.Zone, address.Subnet))
			isOwn := address.VMID == 0 || address.VMID == g.VMID
			isListed := slices.ContainsFunc(n.Addresses, func(p netip.Prefix) bool { return p.Addr() == address.IP })
			if isOwn && !isListed && n.Bridge != "" && subnet.Get("vnet") == n.Bridge {
				nics[i].Addresses = append(slices.Clip(nics[i].Addresses), netip.PrefixFrom(address.IP, address.IP.BitLen()))
			}
		}
	}
	return nics
}

var sdnSetName = lazyregexp.New(`\+sdn/([\w-]+)`)

// addSDN completes the facts. Only the sets that a rule file mentions reach the kernel, because
// there is one for each guest of the cluster.
func (r *Reader) addSDN(f *Facts) {
	running, addresses := string(r.texts.Content[sdn.RunningFile]), string(r.texts.Content[sdn.AddressesFile])
	if r.sdn.config == nil || r.sdn.running != running || r.sdn.addresses != addresses {
		r.sdn = parseSDN(running, addresses, r.Node)
	}
	for i, v := range f.VNets {
		_, f.VNets[i].Applied = r.sdn.config.VNet(v.Name)
	}
	for i, g := range f.Guests {
		f.Guests[i].NICs = r.sdn.withReserved(g)
	}
	f.Input.Node.Openings, f.Input.Node.Masqueraded = r.sdn.openings, r.sdn.masqueraded
	var texts []string
	for _, file := range f.Files {
		texts = append(texts, file.Document.String())
	}
	if f.Vanished != nil { // a security group that has left the file
		texts = append(texts, f.Vanished.String())
	}
	for _, text := range texts {
		if !strings.Contains(text, "+sdn/") {
			continue
		}
		for _, m := range sdnSetName.FindAllStringSubmatch(text, -1) {
			if members, exists := r.sdn.sets[m[1]]; exists || firewall.IsGuestSet(m[1]) {
				if f.Input.Node.SDN == nil {
					f.Input.Node.SDN = map[string][]firewall.Member{}
				}
				f.Input.Node.SDN[m[1]] = members
			}
		}
	}
}
