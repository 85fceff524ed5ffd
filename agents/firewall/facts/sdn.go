package facts

import (
	"regexp"
	"strings"

	"etcpve/agents/firewall"
	"etcpve/cfs/format/sdn"
)

// appliedSDN is what follows from the applied SDN configuration and its addresses.
type appliedSDN struct {
	running, addresses string // the texts from which it follows
	config             *sdn.Config
	sets               map[string][]firewall.Member
	openings           []firewall.Opening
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
	a.openings = firewall.SDNOpenings(a.config, node)
	return a
}

var sdnSetName = regexp.MustCompile(`\+sdn/([\w-]+)`)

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
	f.Input.Node.Openings = r.sdn.openings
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
